"""Counts the rows of bench/counts on the servers of one binary."""

import re
import sys
import time
from collections.abc import Sequence
from itertools import islice
from pathlib import Path
from typing import NamedTuple

from .callgrind import Callgrind, Dump
from .command_line import write_result
from .compare_systems import start_secured
from .counts_calls import DIMENSIONS, INDEXED, VECTOR_INDEX, Call, Created, Effect
from .counts_clients import UnknownOperation, connected
from .counts_report import Cost, Counted
from .counts_rows import SERVERS, Row, Setup, Table
from .counts_shapes import Json, compact
from .items import create, fill, until_active
from .processes import progress
from .protocol import Endpoint, Refused

ATTEMPTS = 3
# The servers' periodic tasks repeat after 1 s or 2 s.
SETTLING_SECONDS, IDLE_SECONDS = 2, 4
# Callgrind slows the servers down, but not their clocks. With the usual times, heartbeats would be most of their work,
# and they would lose their leaders and sessions.
SLOW_RAFT = ("--heartbeat=3s", "--election-timeout=9s", "--max-silence=60s", "--max-lag=60s")
SLOW_SERVER = (*SLOW_RAFT, "--session-timeout=60s", "--exit-when-stuck=never")
STREAM = {"StreamEnabled": True, "StreamViewType": "NEW_IMAGE"}
VECTOR_INDEX_DEFINITION = {
    "IndexName": VECTOR_INDEX,
    "VectorAttribute": {"AttributeName": "v"},
    "Dimensions": DIMENSIONS,
    "DistanceFunction": "EUCLIDEAN",
    "Projection": {"ProjectionType": "KEYS_ONLY"},
}


class Effort(NamedTuple):
    rounds: int
    # A round is so many times as long as a quick one.
    length: int


def cost_of(dump: Dump) -> Cost:
    return Cost(dump.instructions(), dump.allocations())


class Side:
    """The servers of one binary."""

    def __init__(self, callgrind: Callgrind, profiles: Path | None) -> None:
        self.callgrind = callgrind
        self.cluster = callgrind.cluster
        self.profiles = profiles
        self.tables: dict[Table, Created] = {}
        # For a second, with the present tables. None until it is measured.
        self.idle: Cost | None = None

    @property
    def endpoint(self) -> Endpoint:
        return self.cluster.endpoints[0]

    def start(self, setup: Setup) -> None:
        progress(f"starting {setup.value} of {self.cluster.binary.path}")
        self.cluster.flags = SLOW_RAFT if setup is Setup.ONE_NODE else SLOW_SERVER
        match setup:
            case Setup.SERVERS:
                self.cluster.start_servers()
            case Setup.SECURED:
                start_secured(self.cluster, with_tls=True)
            case Setup.ONE_NODE:
                self.cluster.start_dev(1)

    def add_table(self, table: Table) -> None:
        """Each table adds idle work, so it is created only when a row needs it."""
        self.create(table)
        described = until_active(self.endpoint, table.name)
        iterator = self.first_iterator(described["LatestStreamArn"]) if table.has_index_and_stream else None
        self.tables[table] = Created(table.name, described["TableId"], iterator)
        self.store(table, table.first_items())
        self.idle = None

    def create(self, table: Table) -> None:
        if table.has_plain_values:
            self.cluster.binary.run("create-table", table.name, str(table.shards))
        elif table.has_index_and_stream:
            create(self.endpoint, table.name, table.shards, [INDEXED], StreamSpecification=STREAM)
        elif table.has_vector_index:
            create(self.endpoint, table.name, table.shards, VectorIndexes=[VECTOR_INDEX_DEFINITION])
        else:
            create(self.endpoint, table.name, table.shards)

    def first_iterator(self, stream: str) -> str:
        shard = self.endpoint.call("DescribeStream", StreamArn=stream)["StreamDescription"]["Shards"][0]
        request = {"StreamArn": stream, "ShardId": shard["ShardId"], "ShardIteratorType": "TRIM_HORIZON"}
        return str(self.endpoint.call("GetShardIterator", **request)["ShardIterator"])

    def store(self, table: Table, items: Sequence[Json]) -> None:
        if items:
            fill(self.cluster.endpoints, table.name, len(items), lambda number: items[number])

    def idle_cost(self, row: Row) -> Cost:
        if self.idle is None:
            time.sleep(SETTLING_SECONDS)
            self.callgrind.begin_period()
            time.sleep(IDLE_SECONDS)
            dump = self.callgrind.dump()
            self.idle = cost_of(dump).divided_by(dump.seconds)
            progress(f"  idle work: {self.idle.instructions:,.0f} instructions a second")
            self.keep_profile(f"idle before {row.name}", "idle work", dump)
        return self.idle

    def check(self, table: Table, effect: Effect) -> None:
        found = self.endpoint.call("GetItem", TableName=table.name, Key=effect.key, ConsistentRead=True).get("Item")
        if found != effect.item:
            sys.exit(f"the writes have left a WRONG item for {compact(effect.key)}: {compact(found)[:500]}")

    def count(self, row: Row, effort: Effort) -> Counted | None:
        """Returns None if the binary lacks the row's operation.

        Callgrind stalls a server while it translates code that has not run yet. On a busy machine, that can outlast
        the server's fixed timeouts. The next attempt finds the code translated.
        """
        if row.table not in self.tables:
            self.add_table(row.table)
        for attempt in range(ATTEMPTS):
            try:
                return self.count_once(row, effort, attempt)
            except Refused as failure:
                progress(f"  {row.name}: an attempt with {self.cluster.binary.path} has failed: {failure}")
        raise self.cluster.running[0].failure(f"has failed {ATTEMPTS} attempts at `{row.name}`")

    def count_once(self, row: Row, effort: Effort, attempt: int) -> Counted | None:
        table = self.tables[row.table]
        round_waves = SERVERS * row.cycles * effort.length
        waves = [row.wave(table, attempt, number) for number in range(SERVERS + effort.rounds * round_waves)]
        self.store(row.table, needed_items(waves))
        unsent = iter(waves)
        dumps = []
        with connected(self.cluster, waves[0][0].operation, row.clients) as clients:
            self.callgrind.start_counting()
            try:
                # One cycle fills the caches, and lets replicas and indexes catch up.
                for wave in islice(unsent, SERVERS):
                    clients.send(wave, may_be_stale=True)
            except UnknownOperation:
                return None
            idle = self.idle_cost(row)
            earlier_repeats = clients.repeats
            self.callgrind.begin_period()
            for _ in range(effort.rounds):
                for wave in islice(unsent, round_waves):
                    clients.send(wave)
                dumps.append(self.callgrind.dump())
        if effect := waves[-1][0].effect:
            self.check(row.table, effect)
        units = round_waves * row.clients * row.items
        rounds = [cost_of(it).without(idle, it.seconds).divided_by(units) for it in dumps]
        middle = sorted(dumps, key=Dump.instructions)[(len(dumps) - 1) // 2]
        self.keep_profile(row.name, f"{row.name}, {units} times, with the idle work", middle)
        return Counted(rounds, clients.repeats - earlier_repeats)

    def keep_profile(self, name: str, description: str, dump: Dump) -> None:
        if self.profiles:
            path = self.profiles / re.sub(r"\W+", "-", name)
            write_result(path, dump.joined(f"{description} of {dump.seconds:.1f} s"))


def needed_items(waves: Sequence[Sequence[Call]]) -> list[Json]:
    by_text = {compact(item): item for wave in waves for call in wave for item in call.needs}
    return list(by_text.values())
