"""Turns the rounds of bench/application into the manual's tables and the README's picture."""

import math
from collections.abc import Callable, Iterable

from .compare_plot import BOTTOM, DARK, LEGEND, LIGHT, bars, legend
from .compare_report import summary
from .orders import BATCH, GET, PLAIN_PUT, PUT, READS, TRANSACTION
from .svg import LEFT, RIGHT, document

# The figures of each round, by system and request.
Rounds = dict[str, dict[str, list[dict[str, float]]]]
# Gives the value of each round for a request.
Column = Callable[[str], list[float]]

WORKS = [*READS, PUT, TRANSACTION]
HEADLINES = [it for it in WORKS if it != BATCH]
SYSTEMS = {
    "large": (DARK, "3 servers, ten times the cache"),
    "servers": (LIGHT, "3 servers, the table fits the cache"),
    "emulator": LEGEND["emulator"],
}


def rounded(value: float) -> str:
    """Two significant digits, and at most two decimals."""
    decimals = 1 - math.floor(math.log10(max(float(f"{value:.2g}"), 0.1)))
    return f"{round(value, decimals):,.{max(0, decimals)}f}"


def table(title: str, works: Iterable[str], columns: dict[str, Column]) -> str:
    def cell(values: list[float]) -> str:
        return "{} ({} to {})".format(*map(rounded, summary(values).values()))

    rows = [[title, *columns], *([work, *(cell(it(work)) for it in columns.values())] for work in works)]
    head, *body = (f"| {' | '.join(row)} |" for row in rows)
    return "\n".join([head, "|---" * len(rows[0]) + "|", *body])


def as_markdown(rounds: Rounds) -> str:
    """The first table is the README's."""

    def of(system: str, figure: str) -> Column:
        return lambda work: [it[figure] for it in rounds[system][work]]

    def ratio(over: Column, under: Column) -> Column:
        return lambda work: [a / b for a, b in zip(over(work), under(work), strict=True)]

    def costs(system: str) -> dict[str, Column]:
        titles = {"throughput": "a second", "p99_millis": "p99 in ms", "cpu_micros": "CPU in µs"}
        return {title: of(system, figure) for figure, title in titles.items()}

    cpu, peer = of("servers", "cpu_micros"), ratio(of("servers", "throughput"), of("emulator", "throughput"))
    headlines = {
        "a second, at ten times the cache": of("large", "throughput"),
        "p99 in ms": of("large", "p99_millis"),
        "in memory: × Dynoxide's rate": peer,
    }
    relative = ratio(cpu, lambda work: cpu(GET if work in READS else PLAIN_PUT))
    in_memory = {"CPU in gets or plain puts": relative, "× Dynoxide's rate": peer}
    writes = {
        f"{title}, {size}": of(system, figure)
        for figure, title in (("lag_seconds", "lag in s"), ("failed_percent", "% refused"))
        for system, size in (("servers", "in memory"), ("large", "large"))
    }
    return "\n\n".join([
        table("request", HEADLINES, headlines),
        table("at ten times the cache", WORKS, costs("large") | {"reads": of("large", "reads")}),
        table("in memory", WORKS, costs("servers") | in_memory),
        table("write", [PUT, TRANSACTION], writes),
    ])


def draw(rounds: Rounds, conditions: str, dynoxide: str) -> str:
    groups = {
        work: [{"system": it, "throughput": summary(run["throughput"] for run in rounds[it][work])} for it in SYSTEMS]
        for work in HEADLINES
    }
    parts = legend(SYSTEMS, dynoxide) + bars(groups, "throughput", LEFT, RIGHT - LEFT, SYSTEMS)
    return document("A table with two global indexes and a stream", conditions, BOTTOM + 32, parts)
