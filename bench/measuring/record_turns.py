"""Measures the rows at a real size on two systems in turns.

A turn ends when its system is at rest again, so that neither pays for the other's merges or replay.
"""

import os
import random
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import NamedTuple

from .compare_report import BUSY_LIMIT
from .items import BATCH_ITEMS
from .pairs import RESTING_SECONDS, RESTING_SHARE, in_turns, pair_text
from .processes import progress, report, wait_until
from .record_servers import MiniDynamo, Servers
from .records import ITEM_BYTES, SCANNED_ITEMS, Kind, Request, Sent, key_of, send_all
from .usage import drop_from_page_cache

LOADERS, CLIENTS, SERVERS = 24, 63, 3
LOAD_ROUNDS, ROUNDS = 5, 5
PACED_PER_SECOND = 1000
LONGEST_REST_SECONDS = 1800
# The servers get so many batches between two looks at their merges.
BATCHES_PER_LOOK = 400


class Used(NamedTuple):
    cpu_seconds: float
    written_bytes: int


def used_so_far(servers: Servers) -> Used:
    """The counters of a process include those of its children that have ended."""
    while True:
        pids, ticks, written = servers.pids(), 0, 0
        with suppress(FileNotFoundError, ProcessLookupError):
            for pid in pids:
                ticks += sum(map(int, Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:15]))
                written += number_in(f"/proc/{pid}/io", "write_bytes:")
            return Used(ticks / os.sysconf("SC_CLK_TCK"), written)


def number_in(path: str, name: str) -> int:
    return next((int(it.split()[1]) for it in Path(path).read_text().splitlines() if it.startswith(name)), 0)


def megabytes_of_a_server(servers: Servers) -> float:
    """Memory that processes share counts once."""
    kibibytes = 0
    for pid in servers.pids():
        with suppress(FileNotFoundError, ProcessLookupError):
            kibibytes += number_in(f"/proc/{pid}/smaps_rollup", "Pss:")
    return kibibytes * 1024 / 1e6 / SERVERS


class Turn(NamedTuple):
    sent: Sent
    # Items for batches, and otherwise requests.
    units: int
    # These include the work that went on after the last response.
    seconds: float
    used: Used


class Work(NamedTuple):
    label: str
    kind: Kind
    is_new: bool = False
    per_second: float = 0
    clients: int = CLIENTS
    # The last of each so many requests is a put instead.
    put_every: int | None = None


LOAD = Work("load", Kind.BATCH, is_new=True, clients=LOADERS)
GETS, NEW_PUTS = Work("gets", Kind.GET), Work("puts of new items", Kind.PUT, is_new=True)
CONSISTENT_GETS, OVERWRITES = Work("consistent gets", Kind.CONSISTENT_GET), Work("puts of existing items", Kind.PUT)
# The writes come last, because they change the table.
REQUESTS = [
    GETS,
    CONSISTENT_GETS,
    Work("queries of one item", Kind.QUERY),
    Work(f"scans of {SCANNED_ITEMS} items", Kind.SCAN),
    OVERWRITES,
    NEW_PUTS,
    Work(f"{PACED_PER_SECOND:,} puts of new items a second", Kind.PUT, is_new=True, per_second=PACED_PER_SECOND),
]
# Two binaries also have rows that PostgreSQL does not get.
REQUESTS_OF_BINARIES = [
    *REQUESTS,
    Work("updates", Kind.UPDATE),
    Work("consistent gets beside writes", Kind.CONSISTENT_GET, put_every=5),
]


class Side:
    """One of the two systems, with the keys that it has."""

    def __init__(self, servers: Servers) -> None:
        self.servers, self.items, self.random = servers, 0, random.Random(2)

    def keys(self, work: Work) -> list[bytes]:
        count = BATCH_ITEMS if work.kind is Kind.BATCH else 1
        if not work.is_new:
            return [key_of(int(self.random.random() * self.items)) for _ in range(count)]
        self.items += count
        return [key_of(it) for it in range(self.items - count, self.items)]

    def requests(self, work: Work, goes_on: Callable[[int], bool]) -> Iterator[Request]:
        judges = {kind: partial(self.servers.judge, kind) for kind in Kind}
        count = 0
        while count == 0 or goes_on(count):
            count += 1
            kind = Kind.PUT if work.put_every and count % work.put_every == 0 else work.kind
            yield Request(self.servers.request(kind, self.keys(work)), judges[kind])

    def send(self, work: Work, goes_on: Callable[[int], bool]) -> Sent:
        """`goes_on` gets the number of requests so far."""
        with self.servers.connected(work.kind, work.clients) as streams:
            return send_all(streams, self.requests(work, goes_on), work.per_second)

    def send_for(self, work: Work, seconds: float) -> Sent:
        end = time.monotonic() + seconds
        return self.send(work, lambda _: time.monotonic() < end)

    def rest(self) -> tuple[float, Used]:
        """Returns the time at which the servers came to rest, and what they had used by then."""

        def at_rest() -> tuple[float, Used] | None:
            begun, used = time.monotonic(), used_so_far(self.servers)
            time.sleep(RESTING_SECONDS)
            is_busy = used_so_far(self.servers).cpu_seconds - used.cpu_seconds > RESTING_SHARE * RESTING_SECONDS
            return None if is_busy or self.servers.is_behind() else (begun, used)

        rested = wait_until(f"{self.servers.name} to rest", at_rest, LONGEST_REST_SECONDS, pause=0)
        # PostgreSQL leaves most of its writes to the kernel.
        os.sync()
        return rested

    def turn(self, work: Work, send: Callable[["Side"], Sent], rests: bool = True) -> Turn:
        before = used_so_far(self.servers)
        sent = send(self)
        last_response = time.monotonic()
        end, after = self.rest() if rests else (last_response, used_so_far(self.servers))
        used = Used(after.cpu_seconds - before.cpu_seconds, after.written_bytes - before.written_bytes)
        units = sent.requests * (BATCH_ITEMS if work.kind is Kind.BATCH else 1)
        return Turn(sent, units, sent.seconds + end - last_response, used)


def report_turns(work: Work, turns: Sequence[Sequence[Turn]]) -> None:
    def line(what: str, figure: Callable[[Turn], float], digits: int = 0) -> None:
        own, other = ([figure(it) for it in rounds] for rounds in turns)
        report(f"{work.label}: {what}: {pair_text(own, other, digits)}")

    unit = "an item" if work.kind is Kind.BATCH else "a request"
    if not work.per_second:
        line("items a second" if work.kind is Kind.BATCH else "a second", lambda it: it.units / it.sent.seconds)
    line("p99 in ms", lambda it: it.sent.p99_millis, 1)
    line(f"µs of CPU for {unit}", lambda it: 1e6 * it.used.cpu_seconds / it.units)
    generators = (1e6 * sum(it.sent.generator_seconds for it in each) / sum(it.units for it in each) for each in turns)
    repeats = (sum(it.sent.repeats for it in each) for each in turns)
    report(
        f"{work.label}: the generator needs {' and '.join(f'{it:.0f}' for it in generators)} µs for {unit}, "
        f"and repeats {' and '.join(map(str, repeats))} requests"
    )
    if any(it.sent.generator_seconds > BUSY_LIMIT * it.sent.seconds for each in turns for it in each):
        report(f"{work.label}: the generator MAY BE THE LIMIT")


class Pair:
    def __init__(self, own: Servers, other: Servers, window: float, rounds: int = ROUNDS) -> None:
        self.sides, self.window = [Side(own), Side(other)], window
        self.rounds = rounds
        report(f"{own.name} against {other.name}")

    def load(self, items: int) -> None:
        """Both tables have the same size in each round. Some rounds have a large merge, so the totals count."""
        batches = max(1, items // BATCH_ITEMS // LOAD_ROUNDS)

        def part(side: Side) -> Turn:
            turn = side.turn(LOAD, lambda it: it.send(LOAD, lambda count: count < batches))
            progress(f"  {side.servers.name} has {side.items:,} items, after {turn.seconds:.0f} s more")
            return turn

        turns = in_turns(self.sides, LOAD_ROUNDS, part)
        report_turns(LOAD, turns)
        totals: dict[str, Callable[[Turn], float]] = {
            "seconds until the last response": lambda it: it.sent.seconds,
            "seconds until the servers rest": lambda it: it.seconds,
            "seconds of CPU": lambda it: it.used.cpu_seconds,
            "MB to a server's disk": lambda it: it.used.written_bytes / SERVERS / 1e6,
        }
        for what, figure in totals.items():
            own, other = (sum(map(figure, each)) for each in turns)
            whole = f"all {self.sides[0].items * ITEM_BYTES / 1e6:,.0f} MB"
            report(f"load: {what}, for {whole}: {own:,.1f} against {other:,.1f} = {own / max(other, 0.01):.2f} x")
        self.report_memory("load")

    def report_memory(self, after: str) -> None:
        own, other = (megabytes_of_a_server(it.servers) for it in self.sides)
        report(f"memory of a server after the {after}: {own:.0f} MB against {other:.0f} MB")

    def measure(self, work: Work, prepare: Callable[[Side], object] = lambda _: None) -> None:
        def one(side: Side) -> Turn:
            prepare(side)
            return side.turn(work, lambda it: it.send_for(work, self.window))

        # The first round warms the caches up.
        report_turns(work, [each[1:] for each in in_turns(self.sides, 1 + self.rounds, one)])

    def requests(self, works: Sequence[Work]) -> None:
        for work in works:
            self.measure(work)
        self.report_memory("requests")

    def cold_gets(self) -> None:
        work = GETS._replace(label="gets with an emptied page cache")
        self.measure(work, lambda side: drop_from_page_cache(side.servers.directory))

    def puts_during_a_merge(self) -> None:
        """A merge lasts for many windows, so each system has all its rounds at once."""
        work = NEW_PUTS._replace(label="puts of new items during a large merge")
        turns = []
        for side in self.sides:
            servers = ours(side)
            while not all(servers.merge_backlogs()):
                side.send(LOAD, lambda count: count < BATCHES_PER_LOOK)
            rounds: list[Turn] = []
            while len(rounds) < self.rounds and (not rounds or all(servers.merge_backlogs())):
                rounds.append(side.turn(work, lambda it: it.send_for(work, self.window), rests=False))
            turns.append(rounds)
            side.rest()
        report_turns(work, [each[: min(map(len, turns))] for each in turns])

    def restarts(self) -> None:
        def restart(side: Side) -> float:
            side.send_for(LOAD, self.window)
            seconds = ours(side).restart_seconds()
            side.rest()
            return seconds

        own, other = in_turns(self.sides, self.rounds, restart)
        report(f"seconds until all shards answer after a kill: {pair_text(own, other, 2)}")


def ours(side: Side) -> MiniDynamo:
    if not isinstance(side.servers, MiniDynamo):
        raise TypeError(f"{side.servers.name} has no such row")
    return side.servers
