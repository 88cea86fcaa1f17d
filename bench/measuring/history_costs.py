"""Measures what a single read costs a server, and compares such costs."""

import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from statistics import median

from .processes import Process

# No read waits for these threads.
BACKGROUND_THREADS = ("state-flush", "state-merge", "state-upkeep", "state-check", "state-filter")
# Linux adds to a thread's time when the thread goes to sleep.
SETTLE_SECONDS = 0.002


@dataclass
class Cost:
    micros: float = 0


def foreground_threads(server: Process) -> list[Path]:
    threads = []
    for thread in Path(f"/proc/{server.pid}/task").iterdir():
        with suppress(FileNotFoundError, ProcessLookupError):
            if not (thread / "comm").read_text().startswith(BACKGROUND_THREADS):
                threads.append(thread)
    return threads


def cpu_nanos(threads: list[Path]) -> dict[Path, int]:
    """The process's own counter has steps of 10 ms, which is too coarse for one read."""
    nanos = {}
    for thread in threads:
        with suppress(FileNotFoundError, ProcessLookupError):
            nanos[thread] = int((thread / "schedstat").read_bytes().split()[0])
    return nanos


@contextmanager
def costing(server: Process) -> Iterator[Cost]:
    """Measures the block. The result is complete afterwards."""
    cost = Cost()
    threads = foreground_threads(server)
    time.sleep(SETTLE_SECONDS)
    before = cpu_nanos(threads)
    yield cost
    time.sleep(SETTLE_SECONDS)
    after = cpu_nanos(threads)
    after |= cpu_nanos([it for it in foreground_threads(server) if it not in before])
    cost.micros = sum(nanos - before.get(thread, 0) for thread, nanos in after.items()) / 1000


def comparison(used: Sequence[Cost], new: Sequence[Cost]) -> str:
    """Of the reads of a used table with those of a new one."""
    used_micros = median(it.micros for it in used)
    new_micros = median(it.micros for it in new)
    if not used_micros or not new_micros:
        return "NO FIGURE, because Linux has counted no time for the threads"
    text = f"{used_micros / new_micros:.1f} x a new table, {used_micros:,.0f} against {new_micros:,.0f} µs"
    text += f" (at most {max(it.micros for it in used):,.0f})"
    return text
