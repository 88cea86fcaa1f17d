"""Shows where a job hangs: the stacks of all threads of its processes, from gdb."""

import contextlib
import os
import re
import subprocess
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

# gdb waits for ever for a thread that hangs in the kernel. On a busy machine, it needs over 30 s for our symbols.
MAX_SECONDS_EACH = 120
MAX_SECONDS_IN_ALL = 600
GDB = ["gdb", "--batch", "--nx", "-iex", "set auto-load off", "-ex", "thread apply all -c backtrace 100"]


@dataclass(frozen=True)
class Process:
    id: int
    name: str
    parent: int
    group: int


def all_processes() -> list[Process]:
    found = []
    for folder in Path("/proc").glob("[0-9]*"):
        # A process can end at any moment.
        with contextlib.suppress(OSError, ValueError):
            head, _, tail = (folder / "stat").read_text(errors="replace").rpartition(")")
            _state, parent, group, *_ = tail.split()
            found.append(Process(int(folder.name), head.partition("(")[2], int(parent), int(group)))
    return found


def processes_of(leader: int) -> list[Process]:
    """The members of a job's group and their descendants, because a test may put its servers into other groups."""
    processes = all_processes()
    found = []
    generation = [it for it in processes if it.group == leader]
    while generation:
        found += generation
        parents = {it.id for it in generation}
        generation = [it for it in processes if it.parent in parents and it not in found]
    # The time may not suffice for all, so the test and our servers come first.
    return sorted(found, key=lambda it: (it.id != leader, it.name != "minidynamo", it.id))


def command_of(process: Process) -> str:
    with contextlib.suppress(OSError):
        words = Path(f"/proc/{process.id}/cmdline").read_text(errors="replace")
        return words.replace("\0", " ").strip()[:500] or process.name
    return process.name


def stacks_of(process: Process, max_seconds: float) -> str:
    """Returns the stacks, or else says why they are missing."""
    if max_seconds <= 0:
        return "No stacks: the other processes have used up the time."
    # gdb would download symbols from these servers.
    variables = os.environ | {"DEBUGINFOD_URLS": ""}
    command = [*GDB, f"--pid={process.id}"]
    # A pipe would stay open if gdb left a child behind.
    with tempfile.TemporaryFile() as file:
        remark = ""
        try:
            subprocess.run(
                command, env=variables, stdin=subprocess.DEVNULL, stdout=file, stderr=file, timeout=max_seconds
            )
        except OSError as error:
            return f"No stacks: gdb does not start ({error.strerror}). Install it."
        except subprocess.TimeoutExpired:
            remark = f"Stacks are missing: gdb did not finish in {max_seconds:.0f} s."
        file.seek(0)
        output = re.sub(r"(?m)^\[New LWP \d+]\n", "", file.read().decode(errors="replace"))
    if not remark and not re.search(r"(?m)^#0 ", output):
        remark = "No stacks: gdb can't attach. It needs a live process without a tracer, and the permission for ptrace."
    return output + remark


def of_job(leader: int) -> str:
    """`leader` is the job's first process, which leads its group."""
    deadline = time.monotonic() + MAX_SECONDS_IN_ALL
    text = ""
    for process in processes_of(leader):
        max_seconds = min(MAX_SECONDS_EACH, deadline - time.monotonic())
        text += f"\n---- Process {process.id}: {command_of(process)}\n{stacks_of(process, max_seconds)}\n"
    return text or "\nNo stacks: /proc lists no process of this test.\n"
