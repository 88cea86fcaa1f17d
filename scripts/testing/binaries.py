"""Selects test binaries, builds them and lists their tests."""

import json
import shutil
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from .shared_build import PRODUCT, TIDY, SharedBuild

# The programs that tests run lie in the checkout, where scripts find them after a run.
PROGRAMS = Path("target/tested")


@dataclass(frozen=True, order=True)
class Target:
    """What cargo builds a test binary from. A crate has the name of its folder."""

    folder: Path
    kind: str
    name: str

    @staticmethod
    def of(manifest: str, target: dict[str, Any]) -> "Target":
        kind = target["kind"][0]
        return Target(Path(manifest).parent, "lib" if kind == "proc-macro" else kind, target["name"])

    def __str__(self) -> str:
        """Such as `raft/lib` or `minidynamo/e2e`."""
        return f"{self.folder.name}/{'lib' if self.kind == 'lib' else self.name}"

    @property
    def stage(self) -> str:
        return {"tidy/tidy": "tidy", "minidynamo/e2e": "e2e", "sim/command": "simulation"}.get(str(self), "unit")


@dataclass(frozen=True)
class Build:
    """Paths of binaries."""

    # By the name of the target, such as `raft/lib`.
    tests: dict[str, str]
    # Those that tests run, by their names: `minidynamo` and `sim`.
    programs: dict[str, str]

    def variables(self, target: Target) -> dict[str, str]:
        """What cargo tells a test about its checkout."""
        programs = {f"CARGO_BIN_EXE_{name}": path for name, path in self.programs.items()}
        return programs | {"CARGO_MANIFEST_DIR": str(target.folder)}


def cargo(*arguments: str, folder: Path = Path(), variables: dict[str, str] | None = None) -> list[Any]:
    """Returns the lines of JSON that cargo prints. Exits if it fails."""
    command = ["cargo", *arguments, "--locked"]
    ended = subprocess.run(command, cwd=folder, env=variables, stdout=subprocess.PIPE, text=True)
    if ended.returncode != 0:
        sys.exit(ended.returncode)
    return [json.loads(line) for line in ended.stdout.splitlines()]


def all_targets() -> list[Target]:
    [workspace] = cargo("metadata", "--no-deps", "--format-version=1")
    crates = workspace["packages"]
    return sorted(Target.of(crate["manifest_path"], it) for crate in crates for it in crate["targets"] if it["test"])


def flags_for(targets: list[Target]) -> list[str]:
    flags = {f"--package={it.folder.name}" for it in targets}
    flags |= {"--lib" if it.kind == "lib" else f"--{it.kind}={it.name}" for it in targets}
    return sorted(flags)


def build(targets: list[Target], is_optimised: bool) -> Build:
    messages = []
    if tidy := [it for it in targets if it.stage == "tidy"]:
        messages += compile_tests(TIDY, flags_for(tidy), is_optimised)
    if others := [it for it in targets if it.stage != "tidy"]:
        # With this crate, each selection gets the features of the whole workspace: see its manifest.
        messages += compile_tests(PRODUCT, [*flags_for(others), "--package=features"], is_optimised)

    built = Build(tests={}, programs={})
    for message in (it for it in messages if it.get("executable")):
        target = Target.of(message["manifest_path"], message["target"])
        if message["profile"]["test"]:
            built.tests[str(target)] = message["executable"]
        else:
            built.programs[target.name] = copy_into(PROGRAMS, message["executable"])
    return built


def compile_tests(shared: SharedBuild, flags: list[str], is_optimised: bool) -> list[Any]:
    """Returns cargo's messages."""
    shared.enter()
    variables = shared.variables(is_incremental=not is_optimised, is_optimised=is_optimised)
    arguments = ["test", "--no-run", "--message-format=json-render-diagnostics", *flags]
    return cargo(*arguments, folder=shared.source, variables=variables)


def copy_into(folder: Path, binary: str) -> str:
    """Returns the path of the copy. A process that runs an earlier copy keeps it."""
    copy = folder.absolute() / Path(binary).name
    folder.mkdir(parents=True, exist_ok=True)
    Path(shutil.copy(binary, copy.with_suffix(".new"))).replace(copy)
    return str(copy)


def tests_of(binary: str, options: list[str]) -> list[str]:
    """The names of the tests that these options select. Exits if the binary refuses them."""
    listed = subprocess.run([binary, *["--list"] * ("--list" not in options), *options], stdout=subprocess.PIPE)
    if listed.returncode != 0:
        sys.exit(listed.returncode)
    return [line.removesuffix(": test") for line in listed.stdout.decode().splitlines() if line.endswith(": test")]
