"""The ratios of bench/compare, in scenarios.

Each scenario starts its own servers. So the compactions after one kind of load neither slow down another one, nor
remove the dead versions that it is about.
"""

import sys
from typing import NamedTuple

from .items import ITEM_BYTES

LARGE_BYTES, FEW_ITEMS, DELETES, UPDATES = 100_000, 100_000, 300_000, 15_000
# These three give the name in reports for each name in JSON.
QUANTITIES = {"rate": "rate", "p50": "p50", "p99": "p99", "cpu": "CPU time", "disk": "bytes to disk"}
SYSTEMS = {
    "servers": "3 servers",
    "other": "other binary",
    "dev": "dev",
    "local": "local",
    "single": f"{FEW_ITEMS:,} items",
    "grown": "many items",
    "plain": "no security",
    "keys": "keys",
    "certs": "TLS and keys",
    "emulator": "Dynoxide",
    "nginx": "nginx",
    "redis": "synced SET",
    "etcd": "etcd",
}
WORKS = {
    "get_item": "GetItem",
    "consistent_get_item": "consistent GetItem",
    "put_item": "PutItem",
    "add_to_item": "UpdateItem",
    "add_to_one_item": "UpdateItem, one item",
    "query": "Query of 10",
    "transact_write_items": "TransactWriteItems",
    "put_and_delete": "PutItem and DeleteItem",
    "used_head": f"Query after {DELETES:,} deletes",
    "fresh_head": "a fresh queue",
    "updated_partition": f"Query after {UPDATES:,} updates",
    "fresh_partition": "a fresh partition",
}
GET, QUERY, PUT, TRANSACT = MAIN_WORKS = "get_item", "query", "put_item", "transact_write_items"


class Point(NamedTuple):
    """The load of a run."""

    work: str
    clients: int = 64
    value_size: int = ITEM_BYTES

    def __str__(self) -> str:
        return f"{WORKS[self.work]}, {self.clients} client{'s' * (self.clients > 1)}, {self.value_size} B"


# A system under a load.
Side = tuple[Point, str]


class Ratio(NamedTuple):
    quantity: str
    over: Side
    under: Side
    # Whether the picture shows it.
    headline: bool

    def __str__(self) -> str:
        (point, system), (other_point, other) = self.over, self.under
        divisor = WORKS[other_point.work] if system == other else SYSTEMS[other]
        if self.quantity == "disk":
            divisor = "bytes of items, on each replica"
        return f"{point}: {QUANTITIES[self.quantity]} of {SYSTEMS[system]} against {divisor}"


def ratio(quantity: str, point: Point, over: str, under: str = "emulator", *, headline: bool = False) -> Ratio:
    return Ratio(quantity, (point, over), (point, under), headline)


def everyday(quick: bool) -> list[Ratio]:
    headlines = [
        ratio("rate", Point(GET), "servers", "nginx"),
        ratio("rate", Point(PUT), "servers", "redis"),
        ratio("rate", Point(PUT, 256), "servers", "etcd"),
        *(ratio("rate", Point(work), "servers") for work in MAIN_WORKS),
        *(ratio("p50", Point(work, 1), "local") for work in (GET, PUT, QUERY, TRANSACT)),
        ratio("p50", Point(PUT, 1), "dev", "redis"),
        ratio("p50", Point(TRANSACT, 1), "dev"),
    ]
    other_works = ("consistent_get_item", "add_to_item", "add_to_one_item")
    ratios = [it._replace(headline=True) for it in headlines] + [ratio("rate", Point(PUT), "servers", "etcd")]
    ratios += (ratio("rate", Point(work), "servers") for work in other_works)
    if not quick:
        ratios += (ratio("p50", Point(work, 1), "servers") for work in MAIN_WORKS + other_works)
        ratios += (ratio("rate", Point(work, 256), "servers") for work in MAIN_WORKS)
        ratios += (ratio("rate", Point(work), system) for work in MAIN_WORKS for system in ("dev", "local"))
    return ratios


def pairs(quick: bool) -> list[Ratio]:
    """A delete makes a store flush an old memtable. Among the everyday runs, the pairs would pay for all of them."""
    ratios = [ratio("rate", Point("put_and_delete"), "servers")]
    if not quick:
        ratios.append(ratio("p50", Point("put_and_delete", 1), "servers"))
    return ratios


def scenarios(quick: bool) -> dict[str, list[Ratio]]:
    both, large_put = (Point(GET), Point(PUT)), Point(PUT, 16, LARGE_BYTES)
    secured = (("certs", "plain"), ("keys", "plain"), ("certs", "keys"))
    return {
        "everyday": everyday(quick),
        "pairs": pairs(quick),
        "security": [ratio("rate", point, *it, headline=it == secured[0]) for point in both for it in secured],
        "large": [
            ratio("rate", Point(GET, 16, LARGE_BYTES), "servers"),
            ratio("rate", large_put, "servers"),
            ratio("disk", large_put, "servers", "servers", headline=True),
        ],
        "queue": [Ratio("p50", (Point("used_head", 1), "dev"), (Point("fresh_head", 1), "dev"), True)],
        "counter": [Ratio("p50", (Point("updated_partition", 1), "dev"), (Point("fresh_partition", 1), "dev"), True)],
        "growth": [ratio(it, point, "grown", "single", headline=True) for point in both for it in ("rate", "p99")],
    }


def scenarios_in_turns(quick: bool) -> dict[str, list[Ratio]]:
    """Three servers against three of another binary, under each load that they have in the plain table."""
    paired = {}
    for name, ratios in (("everyday", everyday(quick)), ("pairs", pairs(quick))):
        points = dict.fromkeys(point for point, system in sides(ratios) if system == "servers")
        paired[name] = [ratio(it, point, "servers", "other") for point in points for it in ("rate", "p99", "cpu")]
    return paired


def chosen(quick: bool, only: list[str], has_other: bool = False) -> dict[str, list[Ratio]]:
    available = scenarios_in_turns if has_other else scenarios
    if not only:
        return available(quick)
    every = available(quick=False)
    names = [str(it) for ratios in every.values() for it in ratios]
    for text in only:
        if not any(text in name for name in names):
            sys.exit("\n".join([f"no name contains `{text}`; there are:", *names]))
    kept = {name: [it for it in ratios if any(text in str(it) for text in only)] for name, ratios in every.items()}
    return {name: ratios for name, ratios in kept.items() if ratios}


def sides(ratios: list[Ratio]) -> list[Side]:
    """The runs of a round. Those with the same load follow each other."""
    needed = dict.fromkeys(side for it in ratios for side in (it.over, it.under))
    points = [point for point, _ in needed]
    return sorted(needed, key=lambda side: points.index(side[0]))
