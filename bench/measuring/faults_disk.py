"""What clients notice in each second while the disk of one of three data nodes hangs, and is full.

The node's data directory is a file system of its own: ext4 in a file. `fsfreeze` lets the kernel block every write, as
a real disk does, so the process can't even be killed. A process that ends starts again, as under a service manager.
"""

import random
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from .clients import Sample, light_client
from .items import SHARDS, create, item_with, nth_key
from .processes import Binary, Cluster, progress
from .svg import LEFT, RIGHT, band, document, panel, text

TABLE, ITEMS, ITEM_BYTES = "items", 10_000, 1024
# Of each operation. A connection sends a request every two seconds, so that a slow answer seldom delays the next one.
RATE, CONNECTIONS = 200, 400
LOAD = f"{RATE} puts and {RATE} consistent gets a second"
WORKS, HANGS, FULL = "the disk works", "the disk hangs", "the disk is full"
# Each with the seconds at which it begins and ends.
PHASES = [(WORKS, 0, 15), (HANGS, 15, 55), (WORKS, 55, 75), (FULL, 75, 95), (WORKS, 95, 110)]
TOP, PANEL, GAP = 124, 135, 52
BOTTOM = TOP + 2 * PANEL + GAP

# The requests that were due in each second.
Seconds = list[list[Sample]]


def execute(*command: str | Path) -> None:
    if subprocess.run(["env", *command], check=False).returncode != 0:
        sys.exit(f"{command[0]} has failed; it needs root")


@contextmanager
def mounted(disk: Path) -> Iterator[None]:
    image = disk.with_suffix(".ext4")
    disk.mkdir()
    execute("truncate", "--size=2G", image)
    # No blocks are reserved for root, so that "full" means full.
    execute("mkfs.ext4", "-q", "-m", "0", image)
    execute("mount", "-o", "loop", image, disk)
    try:
        (disk / "lost+found").rmdir()
        yield
    finally:
        execute("umount", "--lazy", disk)


@contextmanager
def frozen(disk: Path) -> Iterator[None]:
    try:
        execute("fsfreeze", "--freeze", disk)
        yield
    finally:
        execute("fsfreeze", "--unfreeze", disk)


@contextmanager
def filled(disk: Path) -> Iterator[None]:
    file = disk / "something-else"
    # It ends with an error when the disk is full.
    subprocess.run(["dd", "if=/dev/zero", f"of={file}", "bs=1M"], stderr=subprocess.DEVNULL, check=False)
    yield
    file.unlink()


def keep_running(cluster: Cluster, end: float) -> None:
    while time.monotonic() < end:
        if cluster.running[0].poll() is not None:
            progress("the data node's process has ended, and starts again")
            time.sleep(1)
            cluster.start_again()
        time.sleep(0.1)


def members(operation: str) -> dict[str, object]:
    key = nth_key(random.randrange(ITEMS), ITEMS)
    return {"Item": item_with(key, ITEM_BYTES)} if operation == "PutItem" else {"Key": key, "ConsistentRead": True}


def measure_disk(binary: Binary) -> Seconds:
    with binary.empty_cluster() as cluster:
        disk = cluster.next_directory()
        cluster.processes.enter_context(mounted(disk))
        cluster.start_nodes_and_router()
        create(cluster.endpoints[0], TABLE, SHARDS)
        with light_client(TABLE, RATE, CONNECTIONS, members) as samples:
            begun = time.monotonic()
            for state, start, end in PHASES:
                progress(f"{state} for {end - start} s")
                if state == WORKS:
                    keep_running(cluster, begun + end)
                    continue
                with frozen(disk) if state == HANGS else filled(disk):
                    time.sleep(max(0, begun + end - time.monotonic()))
    return [[it for it in samples if second <= it.due - begun < second + 1] for second in range(PHASES[-1][2])]


def longest_wait(samples: list[Sample]) -> float:
    return max(it.millis for it in samples) / 1000


def as_text(seconds: Seconds) -> str:
    lines = [LOAD]
    for state, start, end in PHASES:
        samples = [it for second in seconds[start:end] for it in second]
        failed = sum(it.failed for it in samples)
        counts = f"{len(samples) - failed:>6} succeeded, {failed:>3} failed"
        lines.append(f"second {start:>3}  {state:<17}  {counts}, longest wait {longest_wait(samples):.2f} s")
        errors = Counter(it.error for it in samples if it.failed)
        lines += (f"  {count} × {error}" for error, count in errors.most_common(5))
    return "\n".join(lines)


def draw(seconds: Seconds) -> str:
    def x(second: float) -> float:
        return LEFT + (RIGHT - LEFT) * second / len(seconds)

    parts = [it for state, start, end in PHASES if state != WORKS for it in band(x(start), x(end), BOTTOM, [state])]
    succeeded = [(x(second + 0.5), float(sum(not it.failed for it in some))) for second, some in enumerate(seconds)]
    waits = [(x(second + 0.5), longest_wait(some)) for second, some in enumerate(seconds)]
    parts += panel(f"Requests of each second that succeeded, of {2 * RATE}", TOP, PANEL, succeeded)
    parts += panel("Longest wait for an answer, in seconds", TOP + PANEL + GAP, PANEL, waits)
    parts += (text(x(it), BOTTOM + 20, f"{it} s", anchor="middle") for it in range(0, len(seconds), 10))
    return document("One of three data nodes has trouble with its disk", LOAD, BOTTOM + 32, parts)
