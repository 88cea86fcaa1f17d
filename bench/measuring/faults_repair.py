"""What clients notice while a fourth data node gets its share of a large table, and while a lost node is replaced.

Each client writes small items of its own, and reads them back with consistent gets.
"""

import json
import random
import subprocess
import threading
import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any

from .items import REPLICAS, SHARDS, create, fill, item_with, key
from .processes import Binary, Cluster, megabytes, progress, report, wait_until
from .protocol import Refused

TABLE, LARGE_BYTES, SMALL_BYTES, CLIENTS = "items", 100_000, 100, 8
CALM_SECONDS, PHASE_TIMEOUT_SECONDS = 20, 3600


@dataclass
class Phase:
    puts: int = 0
    longest_put: float = 0
    failed: int = 0
    # Gets that did not return the client's last put.
    stale: int = 0
    # The most that a data node has used.
    megabytes: float = 0


def is_spread(table: Any, nodes: int) -> bool:
    """Whether all replicas run, on so many nodes with about the same number each."""
    held = Counter(replica["node"] for shard in table["shards"] for replica in shard["replicas"])
    is_whole = table["under_replicated_shards"] == 0 and held.total() == REPLICAS * len(table["shards"])
    return is_whole and len(held) == nodes and min(held.values()) + 1 >= held.total() // nodes


class Bench:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.router = cluster, cluster.running[-1]
        self.phase, self.lock, self.stopped = Phase(), threading.Lock(), threading.Event()

    def write_and_read(self, client: int) -> None:
        with self.cluster.endpoints[0].connect() as connection:
            while not self.stopped.is_set():
                own = key(f"small-{client}-{random.randrange(1000)}")
                item, begun, written, read = item_with(own, SMALL_BYTES), time.monotonic(), None, None
                try:
                    connection.call("PutItem", TableName=TABLE, Item=item)
                    written = time.monotonic()
                    read = connection.call("GetItem", TableName=TABLE, Key=own, ConsistentRead=True)
                except Refused as error:
                    progress(f"a request has failed: {error}")
                with self.lock:
                    self.phase.longest_put = max(self.phase.longest_put, (written or time.monotonic()) - begun)
                    if read is None:
                        self.phase.failed += 1
                    else:
                        self.phase.puts += 1
                        self.phase.stale += read.get("Item") != item

    def is_on(self, nodes: int) -> bool:
        done = subprocess.run([*self.cluster.binary.command, "describe-table", TABLE], capture_output=True, check=False)
        return done.returncode == 0 and is_spread(json.loads(done.stdout), nodes)

    def run_phase(self, name: str, is_over: Callable[[float], bool]) -> None:
        """`is_over` gets the seconds since the phase began."""
        with self.lock:
            self.phase = phase = Phase()
        begun, cpu = time.monotonic(), time.process_time()

        def has_ended() -> bool:
            self.cluster.check_running()
            memory = (megabytes(pid, "VmRSS") for pid in self.cluster.servers if pid != self.router.pid)
            phase.megabytes = max(phase.megabytes, *memory)
            return is_over(time.monotonic() - begun)

        wait_until(f"the end of the phase `{name}`", has_ended, PHASE_TIMEOUT_SECONDS, pause=1)
        seconds = time.monotonic() - begun
        report(
            f"{name:<32} {seconds:>4.0f} s, {phase.puts / seconds:>5.0f} puts/s, "
            f"longest put {phase.longest_put:.2f} s, {phase.failed} failed, {phase.stale} stale, "
            f"{phase.megabytes:.0f} MB; the clients used {(time.process_time() - cpu) / seconds:.2f} of their one core"
        )

    def run_phases(self) -> None:
        # The first one includes the compaction of what was just written.
        for name in ("warming up", "before"):
            self.run_phase(name, lambda seconds: seconds >= CALM_SECONDS)
        self.cluster.add_node()
        self.run_phase("the fourth node gets its share", lambda _: self.is_on(4))
        # Its files stay, because removing them would keep the disk of the other nodes busy.
        lost = self.cluster.running.pop(0)
        del self.cluster.servers[lost.pid]
        lost.kill()
        self.run_phase("a node is destroyed", lambda seconds: seconds >= 5)
        self.run_phase("a lost node is replaced", lambda _: self.is_on(3))


def measure_repair(binary: Binary, table_megabytes: int) -> None:
    # The nodes share one disk, so the default would be too large.
    with binary.empty_cluster("--min-free-space", "1GiB") as cluster:
        cluster.start_nodes_and_router("--replace-after", "10s")
        create(cluster.endpoints[0], TABLE, SHARDS)
        progress(f"writing {table_megabytes} MB")
        count = table_megabytes * 10**6 // LARGE_BYTES
        fill(cluster.endpoints, TABLE, count, lambda number: item_with(key(f"large-{number}"), LARGE_BYTES))
        bench = Bench(cluster)
        with ThreadPoolExecutor(CLIENTS) as threads:
            try:
                clients = threads.map(bench.write_and_read, range(CLIENTS))
                bench.run_phases()
            finally:
                bench.stopped.set()
        list(clients)
        # It fails if the replicas differ.
        binary.run("--timeout", "10m", "describe-table", TABLE, "--verify")
