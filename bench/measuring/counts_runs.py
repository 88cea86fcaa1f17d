"""Counts the rows of bench/counts on the servers of one binary."""

import re
import time
from functools import partial
from itertools import islice
from pathlib import Path
from typing import NamedTuple

from .callgrind import Callgrind, Dump
from .command_line import write_result
from .compare_systems import start_secured
from .counts_clients import UnknownOperation, connected
from .counts_report import Cost, Counted
from .counts_rows import SERVERS, Row, Setup
from .counts_tables import Tables, needed_items
from .processes import progress

# The servers' periodic tasks repeat after 1 s or 2 s.
SETTLING_SECONDS, IDLE_SECONDS = 2, 4
# Callgrind slows the servers down, but not their clocks. With the usual times, heartbeats would be most of their work,
# and they would lose their leaders and sessions.
SLOW_RAFT = ("--heartbeat=3s", "--election-timeout=9s", "--max-silence=60s", "--max-lag=60s")
SLOW_SERVER = (*SLOW_RAFT, "--session-timeout=60s", "--exit-when-stuck=never")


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
        self.tables = Tables(self.cluster)
        # For a second, with the present tables. None until it is measured.
        self.idle: Cost | None = None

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

    def count(self, row: Row, effort: Effort) -> Counted | None:
        """Returns None if the binary lacks the row's operation.

        Callgrind stalls a server while it translates code that has not run yet. On a busy machine, that can outlast
        the server's fixed timeouts. The next attempt finds the code translated.
        """
        # Each table adds idle work, so it is created only when a row needs it.
        if row.table not in self.tables.created:
            self.tables.add(row.table)
            self.idle = None
        return self.tables.with_attempts(row, partial(self.count_once, row, effort))

    def count_once(self, row: Row, effort: Effort, attempt: int) -> Counted | None:
        table = self.tables.created[row.table]
        round_waves = SERVERS * row.cycles * effort.length
        waves = [row.wave(table, attempt, number) for number in range(SERVERS + effort.rounds * round_waves)]
        self.tables.store(row.table, needed_items(waves))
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
            self.tables.check(row.table, effect)
        units = round_waves * row.clients * row.items
        rounds = [cost_of(it).without(idle, it.seconds).divided_by(units) for it in dumps]
        middle = sorted(dumps, key=Dump.instructions)[(len(dumps) - 1) // 2]
        self.keep_profile(row.name, f"{row.name}, {units} times, with the idle work", middle)
        return Counted(rounds, clients.repeats - earlier_repeats)

    def keep_profile(self, name: str, description: str, dump: Dump) -> None:
        if self.profiles:
            path = self.profiles / re.sub(r"\W+", "-", name)
            write_result(path, dump.joined(f"{description} of {dump.seconds:.1f} s"))
