"""Measures what a flood costs the servers, by the counters of Linux."""

import os
import time
from collections import Counter
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from clients import Flood, flooding
from processes import Cluster, cpu_seconds, report


class Run(NamedTuple):
    """One flood. The servers' figures are sums over all servers."""

    requests: int
    failed: int
    per_second: float
    p99_millis: float
    seconds: float
    cpu_seconds: float
    written_bytes: int
    # System calls, also those that the operating system answers from its cache, and some on sockets.
    read_calls: int
    write_calls: int
    # Operations of the device, for all programs. None if the file system has no single device.
    disk_reads: int | None
    disk_writes: int | None
    disk_flushes: int | None


def io_counters(cluster: Cluster) -> Counter[str]:
    cluster.check_running()
    counters: Counter[str] = Counter()
    for pid in cluster.servers:
        for line in Path(f"/proc/{pid}/io").read_text().splitlines():
            name, value = line.split(":")
            counters[name] += int(value)
    device = cluster.directory.stat().st_dev
    for fields in map(str.split, Path("/proc/diskstats").read_text().splitlines()):
        if fields[:2] == [str(os.major(device)), str(os.minor(device))] and len(fields) > 18:
            counters.update(disk_reads=int(fields[3]), disk_writes=int(fields[7]), disk_flushes=int(fields[18]))
    return counters


def measure(cluster: Cluster, flood: Flood, seconds: float) -> Run:
    pids = list(cluster.servers)
    used, cpu, begun = io_counters(cluster), cpu_seconds(pids), time.monotonic()
    with flooding(flood) as served:
        time.sleep(seconds)
    more = {name: value - used[name] for name, value in io_counters(cluster).items()}
    return Run(
        requests=served.count,
        failed=served.failed,
        per_second=round(served.per_second, 1),
        p99_millis=served.p99_millis,
        seconds=round(time.monotonic() - begun, 2),
        cpu_seconds=round(cpu_seconds(pids) - cpu, 2),
        written_bytes=more["write_bytes"],
        read_calls=more["syscr"],
        write_calls=more["syscw"],
        disk_reads=more.get("disk_reads"),
        disk_writes=more.get("disk_writes"),
        disk_flushes=more.get("disk_flushes"),
    )


def wait_for_rest(cluster: Cluster, window: float) -> int:
    """Waits until the servers write less than 1 MiB a second for a whole window. Returns the bytes that they wrote."""
    begun, written = time.monotonic(), [io_counters(cluster)["write_bytes"]]
    while time.monotonic() - begun < 180 * window:
        time.sleep(window)
        written.append(io_counters(cluster)["write_bytes"])
        report(f"  waiting for merges: {(written[-1] - written[-2]) / 1e6:.0f} MB written in {window:g} s")
        if written[-1] - written[-2] < window * 2**20:
            break
    else:
        report(f"  the servers do NOT REST within {180 * window:.0f} s, so the next figures are not of a steady state")
    return written[-1] - written[0]


def stores(cluster: Cluster) -> list[Path]:
    return [store for data in cluster.servers.values() for store in (*data.glob("store"), *data.glob("*/store"))]


def drop_from_page_cache(directory: Path) -> None:
    for path in directory.rglob("*"):
        with suppress(FileNotFoundError, IsADirectoryError), path.open("rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
