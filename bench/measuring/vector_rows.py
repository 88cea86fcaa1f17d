"""Measures vector search, and prints each figure with its aim. Run it on an idle machine.

rows:
  fashion   one node against pgvector and faiss, on Fashion-MNIST
  texts     the same on WordNet's definitions, embedded with all-MiniLM-L6-v2
  dynoxide  one node against Dynoxide, on 3,000 of the texts, because it loads slowly
  three     three servers on the texts, and a light client beside a flood of searches
  million   one node on ten noisy copies of the texts, against the texts
  node      one node on both sets, without peers

A run with fashion and texts at their full size also draws the picture.
With --other, there are only these two rows, and the other binary takes the place of the peers.
"""

import argparse
import os
import shutil
import subprocess
import time
from collections import defaultdict
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import cache
from pathlib import Path
from statistics import mean, median
from typing import NamedTuple

from .clients import OPERATIONS, Flood, flooding, light_client, percentile
from .command_line import BINARY_HELP, BUILT, ROOT, program
from .dynoxide import add_dynoxide_option, installed_dynoxide
from .pairs import RESTING_SECONDS, RESTING_SHARE, in_turns, pair_text, ratio_text
from .processes import (
    DYNAMODB,
    DYNAMODB_OF_SERVERS,
    Binary,
    free_address,
    megabytes,
    report,
    share_of_a_core,
    spread,
    wait_until,
)
from .vector_data import FILTERS, QUERIES, TEXTS, Data, fashion, nearest, tenfold, texts
from .vector_plot import Curves, draw
from .vector_systems import TABLE, Connect, Table, code_bytes, dynoxide, flat_index, one_node, postgres, search_body

CLIENTS, ROUNDS, PAIRED_ROUNDS = 8, 3, 5
RECALL = 0.99
EF_SEARCH = (10, 14, 20, 28, 40, 56, 80, 112, 160, 224, 320, 450, 640, 1000)
# Against pgvector, by filter. The picture has these filters.
AIMS = {None: 1, "hundredth": 3}

parser = argparse.ArgumentParser("bench/vectors", description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
parser.add_argument("--binary", default=BUILT, metavar="FILE", help=BINARY_HELP)
parser.add_argument("--other", type=program, metavar="FILE", help="the binary to compare with, in turns")
add_dynoxide_option(parser)
parser.add_argument(
    "--only", action="extend", type=lambda rows: rows.split(","), metavar="ROWS", help="with commas (default: all)"
)
parser.add_argument("--window", type=float, default=1, help="seconds of one round (default: 1)")
parser.add_argument("--vectors", type=int, default=TEXTS, help="use at most so many vectors of each set")
parser.add_argument("--picture", type=Path, default=ROOT / "bench/results/vectors.svg", help="the file to write")
ARGUMENTS = parser.parse_args()
WINDOW: float = ARGUMENTS.window
PANELS: dict[str, Curves] = defaultdict(lambda: defaultdict(list))


class Point(NamedTuple):
    """What one client sees."""

    recall: float
    # Searches per second, and the p50 in milliseconds, of each round.
    rates: list[float]
    p50s: list[float]

    @property
    def per_second(self) -> float:
        return median(self.rates)

    def __str__(self) -> str:
        return f"recall {self.recall:.4f}, p50 {spread(self.p50s, 2)} ms, {spread(self.rates, 1)} per second"


class Ours(NamedTuple):
    load_seconds: float
    # Both by filter.
    points: dict[str | None, Point]
    rates: dict[str | None, list[float]]


def filter_name(by: str | None) -> str:
    return f"filter of {100 / FILTERS[by]:g} %" if by else "no filter"


def one_client(data: Data, by: str | None, connect: Connect, drawn_as: str | None) -> Point:
    """Asks each query once. A slow system gets only the first ones."""
    recalls, seconds, answers = [], [], nearest(data, by)
    with connect(0) as search:
        # A new process of PostgreSQL is slow until it has mapped the shared buffers.
        deadline = time.monotonic() + WINDOW / 4
        for number in reversed(range(len(answers))):
            if time.monotonic() < deadline:
                search(number)
        deadline = time.monotonic() + 2 * WINDOW
        for number, right in enumerate(answers):
            begun = time.monotonic()
            if begun > deadline and number >= 5:
                break
            found = search(number)
            seconds.append(time.monotonic() - begun)
            recalls.append(len(right.intersection(found)) / len(right))
    rounds = [seconds[len(seconds) * it // ROUNDS : len(seconds) * (it + 1) // ROUNDS] for it in range(ROUNDS)]
    point = Point(mean(recalls), [1 / mean(it) for it in rounds], [1000 * median(it) for it in rounds])
    if drawn_as and by in AIMS:
        PANELS[f"{data}, {filter_name(by)}"][drawn_as].append((point.recall, point.per_second))
    return point


def rate(data: Data, connect: Connect, rounds: int = ROUNDS) -> list[float]:
    """Searches per second of several clients in each round, after one that warms up."""

    def ask(client: int) -> int:
        count, queries = 0, len(data.queries)
        while time.monotonic() < begun + WINDOW:
            searches[client]((client * queries // CLIENTS + count) % queries)
            count += 1
        return count

    with ExitStack() as connections, ThreadPoolExecutor(CLIENTS) as threads:
        searches = [connections.enter_context(connect(it)) for it in range(CLIENTS)]
        rates = []
        for _ in range(1 + rounds):
            begun = time.monotonic()
            rates.append(sum(threads.map(ask, range(CLIENTS))) / (time.monotonic() - begun))
        return rates[1:]


def load_and_search(data: Data, system: str, addresses: list[str]) -> Ours:
    # The requests for a million vectors would take 8 GB.
    table, is_small = Table(data, addresses), len(data.vectors) <= TEXTS
    ours = Ours(table.load(ahead=is_small), {}, {})
    report(f"{data}, {system}: all can be searched after {ours.load_seconds:.1f} s")
    # Lets each replica build its codes, and the stores finish their compactions.
    for _ in addresses:
        rate(data, table.searches(None), 1)
    for by in (None, *FILTERS):
        connect = table.searches(by)
        ours.rates[by] = rate(data, connect)
        ours.points[by] = one_client(data, by, connect, "Mini-DynamoDB" if is_small and len(addresses) == 1 else None)
        figures = f"{ours.points[by]}; {spread(ours.rates[by])} with {CLIENTS} clients"
        report(f"{data.name}, {filter_name(by)}, {system}: {figures} (aim: recall {RECALL})")
    return ours


@cache
def node(data: Data) -> Ours:
    with one_node(ARGUMENTS.binary) as pid:
        ours = load_and_search(data, "one node", [DYNAMODB])
        each = code_bytes() / len(data.vectors)
        codes = f"codes take {each:.0f} bytes a vector = {each / data.dimensions / 4:.2f} x f32 (aim: at most 0.3)"
        process = f"the process with its caches has {megabytes(pid, 'VmRSS'):.0f} MB"
        report(f"{data.name}, one node: {codes if each else 'it has NO CODES'}; {process}")
    return ours


def against_plans(data: Data, by: str | None, plans: dict[str, tuple[Point, Connect]]) -> None:
    """Takes pgvector's quickest plan with the recall of the aim, and the quickest with ours, or else with its best."""
    ours, best = node(data), max(point.recall for point, _ in plans.values())
    chosen = defaultdict(list)
    for label, recall in ((f"recall {RECALL}", RECALL), ("our recall", ours.points[by].recall)):
        enough = (name for name, (point, _) in plans.items() if point.recall >= min(recall, best))
        chosen[max(enough, key=lambda it: plans[it][0].per_second)].append(label)
    for name, labels in chosen.items():
        point, connect = plans[name]
        row, together = f"{data.name}, {filter_name(by)}, pgvector for {' and '.join(labels)}", rate(data, connect)
        report(f"{row}: {name}, {point}; {spread(together)} with {CLIENTS} clients")
        ratios = f"{ratio_text(ours.points[by].rates, point.rates)}; {ratio_text(ours.rates[by], together)}"
        report(f"{row}: one node has {ratios} with {CLIENTS} clients" + (f" (aim: {AIMS[by]})" if by in AIMS else ""))


def against_peers(data: Data) -> None:
    ours, flat = node(data), one_client(data, None, flat_index(data), "faiss, flat")
    report(f"{data.name}, faiss: {flat}; one node has {ratio_text(ours.points[None].rates, flat.rates)} (aim: 5)")
    with postgres(data) as server:
        seconds = server.load()
        ratio = f"one node takes {ours.load_seconds / seconds:.2f} x (aim: at most 0.5)"
        report(f"{data.name}, pgvector: all can be searched after {seconds:.1f} s; {ratio}")
        for by in (None, *FILTERS):
            plans = {}
            if by:
                connect = server.searches(by, None)
                plans["B-tree"] = one_client(data, by, connect, "pgvector, B-tree"), connect
            # An iterative scan goes on by itself, so small steps change little.
            for ef_search in EF_SEARCH[:: 2 if by else 1]:
                connect = server.searches(by, ef_search)
                point = one_client(data, by, connect, "pgvector, HNSW")
                plans[f"ef_search {ef_search}"] = point, connect
                is_beaten = by and point.per_second < plans["B-tree"][0].per_second
                if is_beaten or point.recall >= max(RECALL, ours.points[by].recall):
                    break
            against_plans(data, by, plans)


def searches_in_turns(data: Data, tables: list[Table], by: str | None) -> None:
    row, connects = f"{data.name}, {filter_name(by)}", [table.searches(by) for table in tables]
    own_rates, other_rates = in_turns(connects, PAIRED_ROUNDS, lambda it: rate(data, it, 1)[0])
    report(f"{row}: searches a second with {CLIENTS} clients: {pair_text(own_rates, other_rates)}")
    own, other = in_turns(connects, PAIRED_ROUNDS, lambda it: one_client(data, by, it, None))
    rates = pair_text([it.per_second for it in own], [it.per_second for it in other])
    report(f"{row}: searches a second with one client: {rates}")
    report(f"{row}: recall {mean(it.recall for it in own):.4f} against {mean(it.recall for it in other):.4f}")


def against_other(data: Data) -> None:
    """Each round of the load has a new node. Those of the last round stay for the searches."""
    binaries, tables = [ARGUMENTS.binary, ARGUMENTS.other], dict[int, Table]()
    with ExitStack() as own_node, ExitStack() as other_node:

        def load(side: int) -> float:
            running, address = (own_node, other_node)[side], free_address()
            running.close()
            pid = running.enter_context(one_node(binaries[side], address, free_address()))
            tables[side] = Table(data, [address])
            seconds = tables[side].load()
            wait_until("the node to rest", lambda: share_of_a_core([pid], 0, RESTING_SECONDS) < RESTING_SHARE)
            return seconds

        own, other = in_turns(range(len(binaries)), ROUNDS, load)
        report(f"{data}: seconds until all can be searched: {pair_text(own, other, 1)}")
        for by in (None, *FILTERS):
            searches_in_turns(data, [tables[0], tables[1]], by)


def against_dynoxide(data: Data) -> None:
    ours, version = node(data), subprocess.check_output([ARGUMENTS.dynoxide, "--version"], text=True).strip()
    with dynoxide(ARGUMENTS.dynoxide) as address:
        table = Table(data, [address])
        # It indexes an item while it writes it.
        report(f"{data}, {version}: all can be searched after {table.load(probes=1):.1f} s")
        for by in AIMS:
            point = one_client(data, by, table.searches(by), None)
            ratio = ratio_text(ours.points[by].rates, point.rates)
            report(f"{data.name}, {filter_name(by)}, {version}: {point}; one node has {ratio}")


def beside_flood(flood: Flood) -> None:
    # The first round wakes the shards and writes the light client's items.
    for seconds in (WINDOW, 4 * WINDOW):
        with light_client("light") as alone:
            time.sleep(seconds)
    with flooding(flood) as undisturbed:
        time.sleep(3 * WINDOW)
    with light_client("light") as samples, flooding(flood) as served:
        connected = time.monotonic() + WINDOW
        time.sleep((1 + 5 * ROUNDS) * WINDOW)
    rounds = [[it for it in samples if (it.due - connected) // (5 * WINDOW) == number] for number in range(ROUNDS)]
    for operation in OPERATIONS:
        p50, p99 = ([percentile(it, operation, percent) for it in rounds] for percent in (50, 99))
        usual = percentile(alone, operation, 99)
        figures = f"{spread(p99, 1)} ms = {median(p99) / usual:.1f} x (median {median(p50):.1f})"
        report(f"{flood}: p99 of a light client's {operation} {figures} (aim: 4 x)")
    failed = f"{served.failed} searches and {sum(it.failed for it in samples)} light requests fail"
    report(f"{flood}: the flood keeps {served.per_second:.0f} of {undisturbed.per_second:.0f} per second; {failed}")


def three(data: Data) -> None:
    binary = Binary(ARGUMENTS.binary)
    with binary.cluster() as cluster:
        binary.run("create-table", "light", "--key", "id:S")
        load_and_search(data, "three servers", DYNAMODB_OF_SERVERS)
        bodies = cluster.directory / "searches"
        bodies.write_bytes(b"\n".join(map(search_body, data.queries)))
        beside_flood(Flood("searches", 48, TABLE, str(bodies)))


def million(data: Data) -> None:
    few, many = (node(it).points[None].p50s for it in (data, tenfold(data)))
    report(f"million: p50 is {ratio_text(many, few)} that of {len(data.vectors):,} vectors (aim: at most 5)")


def main() -> None:
    steps: list[tuple[str, Callable[[Data], object], Callable[[int], Data]]] = [
        ("node", node, fashion),
        ("node", node, texts),
        ("fashion", against_peers, fashion),
        ("texts", against_peers, texts),
        ("dynoxide", against_dynoxide, lambda most: texts(min(most, 3000))),
        ("three", three, texts),
        ("million", million, texts),
    ]
    if ARGUMENTS.other:
        steps = [("fashion", against_other, fashion), ("texts", against_other, texts)]
    rows = dict.fromkeys(row for row, _, _ in steps)
    wanted = set(ARGUMENTS.only or rows)
    if unknown := wanted - set(rows):
        parser.error(f"no row is named {min(unknown)!r}: choose from {', '.join(rows)}")
    if WINDOW < 0.1 or ARGUMENTS.vectors < QUERIES:
        parser.error(f"--window must be at least 0.1, and --vectors at least {QUERIES}")
    if not shutil.which(ARGUMENTS.binary):
        parser.error(f"{ARGUMENTS.binary} is missing: run `cargo build --profile dist`, or give --binary")
    if "dynoxide" in wanted:
        ARGUMENTS.dynoxide = ARGUMENTS.dynoxide or installed_dynoxide()
    is_drawn = {"fashion", "texts"} <= wanted and ARGUMENTS.vectors >= TEXTS and not ARGUMENTS.other
    conditions = f"One client asks one node. Both share {len(os.sched_getaffinity(0))} cores. Up and right is better."
    for row, measure, data in steps:
        if row in wanted:
            measure(data(ARGUMENTS.vectors))
            if is_drawn and row == "texts":
                ARGUMENTS.picture.write_text(draw(PANELS, conditions))
                report(f"picture: {ARGUMENTS.picture}")


if __name__ == "__main__":
    main()
