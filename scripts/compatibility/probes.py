"""Runs a scenario's commands in one output format, and records what they print."""

import json
import ssl
import urllib.request
from collections.abc import Callable
from functools import partial
from typing import Any

from . import outputs
from .entries import Entry, Unknown
from .program import TIMEOUT_SECONDS, Output, Program, until

Condition = Callable[[Any], object]

# The default for items is too short for a busy machine.
COMMAND_TIMEOUT = "60s"
# These keys show that something was slow at that moment, so one run has them and the next does not.
PASSING_KEYS = (".zookeeper_distance_millis", ".nodes[].trouble", ".routers[].trouble")


def demand(document: Any, condition: Condition) -> bool:
    if not condition(document):
        raise Unknown(f"it shows {json.dumps(document)}")
    return True


def has_checked_files(status: Any) -> bool:
    """`status` has one more table once a node has checked its files, which it does soon after its start."""
    return any(node.get("file_checks", {}).get("checked_at_millis") for node in status["nodes"])


def get(url: str, tls: ssl.SSLContext | None = None) -> str:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=tls))
    try:
        with opener.open(url, timeout=TIMEOUT_SECONDS) as response:
            return str(response.read().decode())
    except OSError as error:
        raise Unknown(f"{url}: {error}") from None


class Probes:
    def __init__(self, program: Program, commands: list[str], output_format: str) -> None:
        self.program = program
        self.commands = commands
        self.format = output_format
        # The flags that lead a command to the cluster.
        self.connection = ""
        # Names the kind of cluster in the entries of tables, because a table's columns can depend on it.
        self.situation = ""
        self.entries: set[Entry] = set()
        self.probed: set[str] = set()
        self.declared_metrics: set[str] = set()

    def command_of(self, line: str) -> str:
        return max((it for it in self.commands if f"{line} ".startswith(f"{it} ")), key=len)

    def execute(self, line: str, code: int = 0) -> Output:
        return self.program.expect(f"{self.connection} --timeout {COMMAND_TIMEOUT} {line}", code)

    def run(self, line: str, code: int = 0) -> Output:
        return self.execute(f"--output {self.format} {line}", code)

    def add(self, line: str, done: Output) -> None:
        command = self.command_of(line)
        if self.format == "text":
            flags = [word for word in line.split() if word.startswith("--")]
            self.entries |= outputs.of_tables(" ".join([command, *flags, self.situation]).strip(), done.stdout)
        else:
            # Remarks for people are on stderr too.
            documents = "\n".join(it for it in done.stderr.splitlines() if it.startswith("{"))
            found = outputs.of_json(command, done.stdout) | outputs.of_json(f"{command} (stderr)", documents)
            if not found:
                raise Unknown(f"`{line}` prints no JSON")
            self.entries |= {it for it in found if not it.detail.endswith(PASSING_KEYS)}
        if done.returncode == 0:
            self.probed.add(command)

    def record(self, line: str, code: int = 0, *, is_silent: bool = False) -> None:
        """Runs a command once. With `is_silent`, it may print nothing in the format `text`."""
        done = self.run(line, code)
        if not (done.stdout or done.stderr or is_silent):
            raise Unknown(f"`{line}` prints nothing")
        self.add(line, done)

    def record_once_accepted(self, line: str) -> None:
        """For a command that the cluster refuses until it has noticed a change."""
        self.add(line, until(f"`{line}` succeeds", lambda: self.run(line)))

    def record_while(self, line: str, condition: Condition) -> None:
        """Repeats a command until its JSON meets the condition. Text counts if that holds before and after it."""

        def attempt() -> Output:
            if self.format == "json":
                done = self.run(line)
                demand(json.loads(done.stdout), condition)
                return done
            demand(self.ask(line), condition)
            done = self.run(line)
            demand(self.ask(line), condition)
            return done

        self.add(line, until(f"`{line}` shows the expected state", attempt))

    def wait_until(self, line: str, condition: Condition) -> None:
        until(f"`{line}` shows the expected state", lambda: demand(self.ask(line), condition))

    def prepare(self, line: str) -> str:
        """Runs a command without recording it, and returns its stdout."""
        return self.execute(line).stdout

    def ask(self, line: str) -> Any:
        """Returns a command's JSON, without recording it."""
        return json.loads(self.prepare(f"--output json {line}"))

    def record_metrics(self, url: str, *awaited: str, tls: ssl.SSLContext | None = None) -> None:
        """Waits until the `awaited` metrics have samples."""

        def attempt() -> bool:
            text = get(f"{url}/metrics", tls)
            found = outputs.of_metrics(text)
            sampled = {it.owner for it in found}
            if lacking := {f"minidynamo_{name}" for name in awaited} - sampled:
                raise Unknown(f"there is no sample of {', '.join(sorted(lacking))}")
            self.entries |= found
            self.declared_metrics.update(outputs.types_of_metrics(text))
            return bool(found)

        until(f"{url} has its metrics", attempt)

    def record_health(self, url: str) -> None:
        for check in ("ready", "serving", "caught-up"):
            path = f"/health/{check}"
            self.entries |= outputs.of_json(path, until(f"{path} passes", partial(get, url + path)))
