"""Runs commands from one queue, a few at a time."""

import contextlib
import math
import os
import signal
import subprocess
import tempfile
import time
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from . import stacks

CLEANUP_SECONDS = 5


@dataclass(frozen=True)
class Job:
    name: str
    command: list[str]
    folder: Path = Path()
    variables: dict[str, str] = field(default_factory=dict)
    runs_alone: bool = False
    max_seconds: float = math.inf


@dataclass(frozen=True)
class Result:
    name: str
    has_passed: bool
    seconds: float
    # Without the processes that the job did not wait for.
    cpu_seconds: float
    output: str


class Running:
    """A job's processes."""

    def __init__(self, job: Job) -> None:
        self.job, self.begun = job, time.monotonic()
        self.output = tempfile.TemporaryFile()  # noqa: SIM115 (`read` closes it)
        # The crate `locks` reports a cycle here, also from a server whose death the test would survive.
        self.lock_report = tempfile.NamedTemporaryFile()  # noqa: SIM115 (likewise)
        # A group, not a session: Linux compares priorities only within a session.
        self.process = subprocess.Popen(
            job.command,
            cwd=job.folder,
            env=os.environ | job.variables | {"TEST_LOCK_REPORT": self.lock_report.name},
            stdout=self.output,
            stderr=self.output,
            process_group=0,
        )

    def send(self, number: int) -> bool:
        """Returns whether a process was left to get the signal."""
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.killpg(self.process.pid, number)
            return True
        return False

    def result(self) -> Result | None:
        """None while it runs. After its time, takes its stacks and stops it. Kills what it leaves behind."""
        seconds = time.monotonic() - self.begun
        has_ended, status, usage = os.wait4(self.process.pid, os.WNOHANG)
        if has_ended:
            code = self.process.returncode = os.waitstatus_to_exitcode(status)
            self.send(signal.SIGKILL)
            remark = f"\nGot signal {-code}.\n" if code < 0 else ""
            has_passed = code == 0 and os.path.getsize(self.lock_report.name) == 0
            return Result(self.job.name, has_passed, seconds, usage.ru_utime + usage.ru_stime, self.read() + remark)
        if seconds > self.job.max_seconds:
            where = stacks.of_job(self.process.pid)
            stop([self])
            return Result(self.job.name, False, seconds, 0, f"{self.read()}{where}\nEnded, because it hangs.\n")
        return None

    def read(self) -> str:
        with self.output, self.lock_report:
            self.output.seek(0)
            return (self.output.read() + self.lock_report.read()).decode(errors="replace")


def stop(jobs: list[Running]) -> None:
    """Interrupts them first, because only a test itself can stop the servers that it has put into other groups."""
    deadline = time.monotonic() + CLEANUP_SECONDS
    for job in jobs:
        job.send(signal.SIGINT)
    try:
        while time.monotonic() < deadline and any(job.process.poll() is None or job.send(0) for job in jobs):
            time.sleep(0.05)
    finally:
        for job in jobs:
            job.send(signal.SIGKILL)
            job.process.wait()


class Queue:
    """Jobs that start in their order."""

    def __init__(self, jobs: list[Job], places: int) -> None:
        self.waiting, self.places = deque(jobs), places
        self.running: list[Running] = []

    def has_place_for(self, job: Job) -> bool:
        is_exclusive = job.runs_alone or any(it.job.runs_alone for it in self.running)
        return len(self.running) < (1 if is_exclusive else self.places)

    def step(self) -> list[Result]:
        """Starts the jobs that have a place. Returns the results of those that have ended."""
        ended = {it: result for it in self.running if (result := it.result())}
        self.running = [it for it in self.running if it not in ended]
        while self.waiting and self.has_place_for(self.waiting[0]):
            self.running.append(Running(self.waiting.popleft()))
        return list(ended.values())


def run(queues: list[Queue], show: Callable[[Result], None]) -> list[Result]:
    """Works through the queues side by side. An exception, such as that of a signal, stops all jobs."""
    results = []
    try:
        while any(queue.waiting or queue.running for queue in queues):
            for result in (result for queue in queues for result in queue.step()):
                show(result)
                results.append(result)
            time.sleep(0.01)
    finally:
        stop([it for queue in queues for it in queue.running])
    return results
