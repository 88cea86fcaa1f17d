"""Runs the binary as a user would, in a folder and an environment of its own."""

import os
import re
import shlex
import socket
import subprocess
import time
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import TypeVar

from .entries import Unknown

T = TypeVar("T")
Output = subprocess.CompletedProcess[str]

# Only a run that fails uses this time up.
TIMEOUT_SECONDS = 90
POLL_SECONDS = 0.1
ANY_PORT = "127.0.0.1:0"


def until(what: str, attempt: Callable[[], T | None]) -> T:
    """Returns the first true result. An attempt may raise `Unknown` to say why it has none."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    cause = "it did not happen"
    while time.monotonic() < deadline:
        try:
            if result := attempt():
                return result
        except Unknown as error:
            cause = str(error)
        time.sleep(POLL_SECONDS)
    raise TimeoutError(f"waited in vain until {what}: {cause}")


@dataclass(frozen=True)
class Process:
    """A command that runs in the background. `log` has its stdout and its stderr."""

    child: subprocess.Popen[bytes]
    log: Path

    def read(self) -> str:
        return self.log.read_text(errors="replace")

    def check_runs(self) -> None:
        if self.child.poll() is not None:
            raise ChildProcessError(f"{self.log.stem} has ended: {self.read()[-2000:]}")

    def wait_for(self, pattern: str) -> str:
        """Returns the first group of the first match in the log."""

        def search() -> re.Match[str] | None:
            self.check_runs()
            whole_lines, _, _ = self.read().rpartition("\n")
            return re.search(pattern, whole_lines)

        return until(f"{self.log.stem} prints {pattern}", search)[1]

    def stop(self) -> None:
        """Unlike after `kill`, a server's session in ZooKeeper ends at once."""
        self.child.terminate()
        self.child.wait(TIMEOUT_SECONDS)

    def kill(self) -> None:
        self.child.kill()
        self.child.wait()


class Program:
    """The binary. `cleanup` kills the processes that it has started."""

    def __init__(self, binary: Path, folder: Path, cleanup: ExitStack) -> None:
        folder.mkdir(parents=True)
        self.binary = binary
        self.folder = folder
        self.cleanup = cleanup
        self.variables = {
            "HOME": str(folder),
            "TMPDIR": str(folder),
            "AWS_ACCESS_KEY_ID": "unused",
            "AWS_SECRET_ACCESS_KEY": "unused",
            "AWS_EC2_METADATA_DISABLED": "true",
            # Servers end even if this process is killed.
            "MINIDYNAMO_PARENT_PID": str(os.getpid()),
        }

    def run(self, line: str) -> Output:
        """Splits `line` like a shell."""
        return subprocess.run(
            [self.binary, *shlex.split(line)],
            cwd=self.folder,
            env=self.variables,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            errors="replace",
            timeout=TIMEOUT_SECONDS,
        )

    def expect(self, line: str, code: int = 0) -> Output:
        done = self.run(line)
        if done.returncode != code:
            raise Unknown(f"`{line}` has ended with {done.returncode}, not with {code}: {done.stderr.strip()}")
        return done

    def refusing_url(self) -> str:
        """The URL of a port that this process holds, but does not listen on."""
        held = self.cleanup.enter_context(socket.socket())
        held.bind(("127.0.0.1", 0))
        return f"http://127.0.0.1:{held.getsockname()[1]}"

    def start(self, name: str, line: str) -> Process:
        return self.spawn(name, [str(self.binary), *shlex.split(line)], self.variables)

    def start_other(self, name: str, command: list[str]) -> Process:
        """Starts another program than the binary, with the caller's environment."""
        return self.spawn(name, command, dict(os.environ))

    def spawn(self, name: str, command: list[str], variables: dict[str, str]) -> Process:
        log = self.folder / f"{name}.log"
        with log.open("wb") as output:
            child = subprocess.Popen(
                command, cwd=self.folder, env=variables, stdin=subprocess.DEVNULL, stdout=output, stderr=output
            )
        process = Process(child, log)
        self.cleanup.callback(process.kill)
        return process
