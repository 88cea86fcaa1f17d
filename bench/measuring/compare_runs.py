"""Gives the systems of a scenario their data, and loads them in turn."""

import random
import sys
import time
from argparse import Namespace
from collections.abc import Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from itertools import groupby
from typing import Any

from .clients import Flood, Served, flooding, signed_flood
from .compare_ratios import DELETES, FEW_ITEMS, GET, LARGE_BYTES, PUT, SYSTEMS, TRANSACT, UPDATES, Point, Side
from .compare_report import Runs, figures_of, progress_line
from .compare_systems import etcd_leader, running
from .items import (
    ITEM_BYTES,
    PARTITION_ITEMS,
    SHARDS,
    TEXT,
    create,
    fill,
    in_batches,
    item_with,
    key,
    nth_key,
    write_batch,
)
from .machine import CORES
from .native_clients import Etcd, Redis, Writers
from .pairs import in_order
from .processes import Cluster, progress
from .protocol import Connection
from .usage import io_counters, observing, wait_for_rest

TABLE = "items"
# These scenarios have no peer, and take long to prepare. The first two only read.
PREPARED_ONCE = ("queue", "counter", "growth")
# Under its first transactions, ZooKeeper's compiler takes a fifth of the machine.
ZOOKEEPER_WARMUP_SECONDS = 45
# Puts of large items run so many times as long, so that they cause flushes and compactions.
LARGE_PUTS_FACTOR = 3
MOST_SIGNED_REQUESTS = 100_000
# wrk opens all connections at once. Linux tries those beyond a server's backlog again after a second.
BACKLOG, CONNECT_SECONDS = 128, 1.2


class System:
    """A running system in a scenario."""

    def __init__(self, name: str, scenario: str, cluster: Cluster, options: Namespace) -> None:
        self.name, self.scenario, self.cluster, self.options = name, scenario, cluster, options
        growth = options.many_items if name == "grown" else FEW_ITEMS
        counts = {"large": 500 if options.quick else 5000, "queue": 1000, "counter": 1000, "growth": growth}
        self.items: int = counts.get(scenario, options.keys)
        self.text = cluster.directory / "text"
        self.text.write_text(TEXT)

    def prepare(self) -> None:
        if self.name in ("nginx", "redis"):
            return
        progress(f"{self.scenario}: writing {self.items:,} items to {SYSTEMS[self.name]}")
        if self.name == "etcd":
            writers = self.native_writers(256)
            writers.write(iter(range(self.items)))
            if writers.failed:
                sys.exit(f"etcd has refused {writers.failed} of the items")
            return
        endpoints, size = self.cluster.endpoints, LARGE_BYTES if self.scenario == "large" else ITEM_BYTES
        # `local` keeps its default, as in its users' tests.
        create(endpoints[0], TABLE, None if self.name == "local" else SHARDS)
        fill(endpoints, TABLE, self.items, lambda number: item_with(nth_key(number, self.items), size))
        {"queue": self.use_queue, "counter": self.use_counter}.get(self.scenario, self.rest)()

    def use_queue(self) -> None:
        """Puts and deletes the items of a queue, and leaves one item behind them."""

        def put_and_delete(connection: Connection, numbers: range) -> None:
            keys = [key("used-queue", at) for at in numbers]
            write_batch(connection, TABLE, [item_with(it) for it in keys])
            write_batch(connection, TABLE, deletes=keys)

        progress(f"putting and deleting {DELETES:,} items")
        in_batches(self.cluster.endpoints, DELETES, put_and_delete)
        with self.cluster.endpoints[0].connect() as connection:
            write_batch(connection, TABLE, [item_with(key(it, DELETES)) for it in ("used-queue", "fresh-queue")])

    def use_counter(self) -> None:
        """A single client updates, because a batch of concurrent updates would leave only one version."""
        progress(f"updating an item {UPDATES:,} times")
        add = {"UpdateExpression": "ADD visits :one", "ExpressionAttributeValues": {":one": {"N": "1"}}}
        with self.cluster.endpoints[0].connect() as connection:
            for partition in ("used-counter", "fresh-counter"):
                write_batch(connection, TABLE, [item_with(key(partition, at)) for at in range(PARTITION_ITEMS)])
            for _ in range(UPDATES):
                connection.call("UpdateItem", TableName=TABLE, Key=key("used-counter"), **add)

    def rest(self) -> int:
        """Returns the bytes that the servers have written, without those deleted before they reached the disk."""
        wait_for_rest(self.cluster, 0.5, quiet=True)
        counters = io_counters(self.cluster)
        return counters["write_bytes"] - counters["cancelled_write_bytes"]

    def native_writers(self, clients: int) -> Writers:
        if self.name == "etcd":
            return Writers(etcd_leader(self.cluster), [Etcd() for _ in range(self.options.connections)], clients)
        return Writers(self.cluster.endpoints[0].address, [Redis() for _ in range(clients)], clients)

    def load(self, point: Point) -> AbstractContextManager[Served]:
        if self.name in ("etcd", "redis"):
            return self.native_writers(point.clients).flooding(self.items)
        if self.scenario == "security":
            numbers = random.sample(range(self.items), min(self.items, MOST_SIGNED_REQUESTS))
            keys = (nth_key(it, self.items) for it in numbers)
            members = ({"Key": it} if point.work == GET else {"Item": item_with(it)} for it in keys)
            operation = "GetItem" if point.work == GET else "PutItem"
            flood = signed_flood(self.cluster.directory, point.clients, TABLE, operation, members)
        else:
            flood = Flood(f"item {point.work}", point.clients, TABLE, str(self.text), items=self.items)
        # The fixed answer of nginx needs no check, and with one, wrk would be the slower of the two.
        flood = flood._replace(item_bytes=0 if self.name == "nginx" else point.value_size)
        # A process of wrk has one thread, and the generator may need half of the cores.
        endpoints = self.cluster.endpoints
        return flooding(flood, endpoints * max(1, CORES // 2 // len(endpoints)))

    def run(self, point: Point, seconds: float) -> dict[str, Any]:
        counts_disk = (self.name, point.work, point.value_size) == ("servers", PUT, LARGE_BYTES)
        written = self.rest() if counts_disk else 0
        connects_slowly = point.clients > BACKLOG or self.scenario == "security"
        warmup = max(seconds / 4, CONNECT_SECONDS if connects_slowly else 0)
        with observing(self.cluster, self.load(point), warmup) as seen:
            time.sleep(seconds * (LARGE_PUTS_FACTOR if counts_disk else 1))
        figures = figures_of(seen, requests_each=2 if point.work == "put_and_delete" else 1)
        if counts_disk:
            figures["disk_bytes"] = (self.rest() - written) / len(self.cluster.servers) / seen.served.count
        if (self.name, point.work) == ("grown", PUT):
            # Its compactions would slow down the run that it is compared with.
            self.rest()
        return figures


@contextmanager
def prepared(scenario: str, sides: list[Side], options: Namespace) -> Iterator[dict[str, System]]:
    with ExitStack() as clusters:
        systems = {}
        names = list(dict.fromkeys(name for _, name in sides))
        if scenario == "pairs":
            # The servers start last, so that their memtables don't grow old while the peer gets its items.
            names.sort(key=lambda name: name == "servers")
        for name in names:
            systems[name] = System(name, scenario, clusters.enter_context(running(name, options)), options)
            systems[name].prepare()
        for name in {name for point, name in sides if point.work == TRANSACT} & {"servers", "other"}:
            progress("warming ZooKeeper up")
            with systems[name].load(Point(TRANSACT)):
                time.sleep(ZOOKEEPER_WARMUP_SECONDS / (3 if options.quick else 1))
        yield systems


def run_scenario(scenario: str, sides: list[Side], options: Namespace) -> Runs:
    """A round gets new servers with new tables, because a system may slow down with the writes of earlier rounds."""
    runs: Runs = {side: [] for side in sides}
    with ExitStack() as clusters:
        for number in range(1, options.rounds + 1):
            if number == 1 or scenario not in PREPARED_ONCE:
                clusters.close()
                systems = clusters.enter_context(prepared(scenario, sides, options))
            for _, same_load in groupby(sides, key=lambda side: side[0]):
                for point, name in in_order(list(same_load), number - 1):
                    runs[point, name].append(systems[name].run(point, options.seconds))
                    progress(f"{number}/{options.rounds}  {progress_line(point, name, runs[point, name][-1])}")
    return runs
