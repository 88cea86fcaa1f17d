"""Prints results, and keeps the times by which the queue is ordered."""

import re
from collections import Counter, defaultdict
from pathlib import Path

from .jobs import Result

# Shorter tests run in any order.
LONG_SECONDS = 10
# The summary shows parts of this length from the output of a failed test.
PART_CHARACTERS = 1500


def known_times() -> dict[str, int]:
    lines = re.findall(r"^(\d+) (.+)$", Path(__file__).with_name("times").read_text(), re.M)
    return {name: int(seconds) for seconds, name in lines}


def write_times(results: list[Result], path: Path) -> None:
    long = sorted((it for it in results if it.seconds >= LONG_SECONDS and is_test(it)), key=lambda it: it.name)
    head = f"# The seconds of long tests, which start first. A run of all tests writes this list to {path}.\n"
    path.parent.mkdir(exist_ok=True)
    path.write_text(head + "".join(f"{it.seconds:.0f} {it.name}\n" for it in long))


def is_test(result: Result) -> bool:
    """Otherwise it is a command with many tests, such as the simulation."""
    return "/" in result.name


def skipped_in(result: Result) -> list[tuple[str, str]]:
    """Names and reasons. An example in a comment has spaces in its name."""
    ignored = re.findall(r"^test (\S.*?) \.\.\. ignored(?:, (.*))?$", result.output, re.M)
    return ignored + re.findall(r"^SKIPPED: (\S+): (.*)$", result.output, re.M)


def show(result: Result) -> None:
    times = f"{result.seconds:.1f} s, {result.cpu_seconds:.1f} s of CPU"
    if is_test(result):
        binary, name = result.name.split()
        verdict = "FAILED" if not result.has_passed else "ignored" if skipped_in(result) else "ok"
        print(f"test {name} ... {verdict} ({binary}, {times})", flush=True)
    else:
        print(f"Ran {result.name} ({times})")
    if not (is_test(result) and result.has_passed):
        print(result.output, flush=True)


def show_times(results: list[Result]) -> None:
    parts: dict[str, float] = defaultdict(float)
    for result in results:
        parts[result.name.split()[0] if is_test(result) else result.name] += result.cpu_seconds
    tests = {it.name: it.seconds for it in results if is_test(it)}
    for title, times in ("The parts with the most CPU time:", parts), ("The slowest tests:", tests):
        print(title)
        for name, seconds in sorted(times.items(), key=lambda it: -it[1])[:10]:
            print(f"{seconds:6.0f} s  {name}")


def show_unprovided(unprovided: dict[str, str]) -> None:
    """`unprovided` has what each test lacks. Tests are listed by their modules."""
    modules: dict[str, Counter[str]] = defaultdict(Counter)
    for test, lack in sorted(unprovided.items()):
        modules[lack][test.split("::")[0]] += 1
    for lack, counts in modules.items():
        print(f"Skipped for lack of {lack}:")
        for module, count in counts.items():
            print(f"{count:6}  {module}")
    if unprovided:
        print(f"This machine can't run {len(unprovided)} tests. As root on Debian, the script installs what they need.")


def excerpt(output: str) -> str:
    """The start and the end of a long output. The logs of a test's servers follow its panic, so that is kept too."""
    if len(output) < 2 * PART_CHARACTERS:
        return output
    parts = [output[:PART_CHARACTERS], output[-PART_CHARACTERS:]]
    if panic := re.search(r"^thread .* panicked at ", output, re.M):
        start = max(panic.start() - PART_CHARACTERS // 3, 0)
        parts.append(f"Around the first panic:\n{output[start : start + PART_CHARACTERS]}")
    return "\n…\n".join(parts)


def summarise(results: list[Result], allows_skips: bool) -> list[str]:
    """Prints which tests did not run, and why tests failed. Returns the failures."""
    skipped = sorted(it for result in results for it in skipped_in(result))
    for name, reason in dict.fromkeys(skipped):
        print(f"Skipped {name}: {reason}")
    failed = [it for it in results if not it.has_passed]
    runs = Counter(it.name for it in results)
    failures = Counter(it.name for it in failed)
    # A log that is cut short keeps its end. A repeated test shows its last failure there.
    for name, it in {it.name: it for it in failed}.items():
        share = f" failed in {failures[name]} of {runs[name]} runs" if runs[name] > 1 else ""
        print(f"==== {name}{share}")
        print(excerpt(it.output))
    passed = sum(is_test(it) and it.has_passed and not skipped_in(it) for it in results)
    print(f"{passed} passed, {len(failed)} failed, {len(skipped)} skipped", flush=True)
    listed = re.findall(r"^([^#\s]\S*): \S", (Path(__file__).parents[1] / "skipped-tests").read_text(), re.M)
    unlisted = [name for name, _ in skipped if name not in listed and not allows_skips]
    return list(failures) + [f"{name} (skipped, and not in scripts/skipped-tests)" for name in unlisted]
