"""Runs servers under callgrind, and reads its files.

Callgrind counts each instruction outside the kernel. A *dump* writes the counts since the last one to a file, which
lists each function with its own cost and its calls. Here `parse` calls `mi_malloc` 12 times:

    fn=parse
    0 4100
    cfn=mi_malloc
    calls=12 0
    0 300
"""

import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from typing import NamedTuple

from .processes import Binary, Cluster, new_addresses, wait_until

PACKAGES = {"valgrind": "valgrind", "vgdb": "valgrind", "cc": "gcc"}
# glibc copies and fills large blocks with one repeated instruction, which callgrind would count once for each byte.
NO_REPEATED_INSTRUCTIONS = "GLIBC_TUNABLES=" + ":".join(
    f"glibc.cpu.x86_rep_{instruction}_threshold={1 << 30}" for instruction in ("movsb", "stosb")
)
FLAGS = [
    "--tool=callgrind",
    "--quiet",
    # Valgrind runs one thread at a time. By default, a busy one could starve the others until a timeout ends.
    "--fair-sched=yes",
    # A server starts much sooner if nothing is counted yet.
    "--instr-atstart=no",
    # Each line then stands for itself, so files can be searched and joined.
    "--compress-strings=no",
    "--compress-pos=no",
    # So often a server looks for commands of vgdb, in blocks of instructions. An idle one runs few.
    "--vgdb-poll=500",
]
# The optimiser may inline Rust's functions that allocate, but not those of mimalloc, which is C.
ALLOCATING_CALL = re.compile(r"\ncfn=mi_(?:w?malloc|w?zalloc|realloc|rezalloc).*\ncalls=(\d+)")
ALLOCATOR_PREFIXES = ("mi_", "_mi_")
HEADER_END, TOTALS = "\nsummary: ", "\ntotals: "


class Dump(NamedTuple):
    """The work of all servers in a period."""

    # The text of each server's file.
    files: list[str]
    seconds: float

    def instructions(self) -> int:
        return sum(int(it.rpartition(TOTALS)[2]) for it in self.files)

    def allocations(self) -> int:
        """The calls that enter mimalloc for a block, or for another size of one."""
        count = 0
        for text in self.files:
            for call in ALLOCATING_CALL.finditer(text):
                caller = text.rindex("\nfn=", 0, call.start()) + len("\nfn=")
                if not text.startswith(ALLOCATOR_PREFIXES, caller):
                    count += int(call[1])
        return count

    def joined(self, description: str) -> str:
        """One file for all servers, because `callgrind_annotate` takes only one."""
        bodies = (it.partition(HEADER_END)[2].partition("\n")[2].rpartition(TOTALS)[0] for it in self.files)
        header = f"# callgrind format\ndesc: {description}\npositions: line\nevents: Ir"
        return f"{header}{HEADER_END}{self.instructions()}\n{''.join(bodies)}{TOTALS}{self.instructions()}\n"


class Callgrind:
    """Controls callgrind in each server of a cluster. The servers may start later."""

    def __init__(self, cluster: Cluster, directory: Path) -> None:
        self.cluster = cluster
        self.directory = directory
        self.is_counting = False
        self.period_begun = time.monotonic()

    def start_counting(self) -> None:
        """The servers are much slower from the first call on."""
        if not self.is_counting:
            self.command("instrumentation", "on")
            self.is_counting = True

    def begin_period(self) -> None:
        self.period_begun = time.monotonic()
        self.command("zero")

    def dump(self) -> Dump:
        """Ends the period, and begins the next one."""
        now = time.monotonic()
        seconds = now - self.period_begun
        self.period_begun = now
        self.command("dump")
        files = []
        for pid in self.cluster.servers:
            (path,) = self.directory.glob(f"dump.{pid}.*")
            files.append(path.read_text(errors="replace"))
            path.unlink()
        return Dump(files, seconds)

    def command(self, *words: str) -> None:
        """Returns when all servers have executed it."""
        self.cluster.check_running()
        # The servers' timers wake them often enough, so vgdb needs no ptrace to interrupt them.
        vgdb = ["vgdb", pipes_flag(self.directory), "--max-invoke-ms=0"]
        with ExitStack() as running:
            processes = []
            for pid in self.cluster.servers:
                command = [*vgdb, f"--pid={pid}", *words]
                process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
                processes.append(running.enter_context(process))
                running.callback(process.kill)
            for process in processes:
                # With its own timeout, vgdb would take a second for each command.
                wait_until(f"callgrind's `{words[0]}`", partial(has_ended, process), pause=0.005)
                output = process.communicate()[0]
                if process.returncode != 0:
                    self.cluster.check_running()
                    sys.exit(f"callgrind has not executed `{' '.join(words)}`: {output.strip()}")


def has_ended(process: subprocess.Popen[str]) -> bool:
    return process.poll() is not None


def pipes_flag(directory: Path) -> str:
    """A server that is killed leaves its pipes behind, so they are in a temporary directory."""
    return f"--vgdb-prefix={directory}/pipe"


def check_programs() -> None:
    for program, package in PACKAGES.items():
        if not shutil.which(program):
            sys.exit(f"{program} is missing: apt-get install {package}")


def launcher(directory: Path) -> Sequence[str]:
    program = directory / "without_auxv"
    built = subprocess.run(["cc", "-o", program, Path(__file__).with_name("without_auxv.c")], check=False)
    if built.returncode != 0:
        sys.exit("can't compile without_auxv.c: apt-get install libc6-dev")
    return [str(program), "valgrind", *FLAGS, pipes_flag(directory), f"--callgrind-out-file={directory}/dump.%p"]


@contextmanager
def under_callgrind(path: str) -> Iterator[Callgrind]:
    """Its cluster has no server yet."""
    with tempfile.TemporaryDirectory(prefix="minidynamo-bench-") as name:
        directory = Path(name)
        binary = Binary(path, NO_REPEATED_INSTRUCTIONS, addresses=new_addresses(), launcher=launcher(directory))
        with binary.empty_cluster() as cluster:
            yield Callgrind(cluster, directory)
