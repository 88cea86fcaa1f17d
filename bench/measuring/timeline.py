"""Draws the light client's latency over time as SVG, for light and dark pages."""

from typing import NamedTuple

from .clients import OPERATIONS, Sample, percentile
from .svg import LEFT, RIGHT, Axis, band, document, line, text

HEIGHT = 472
TOP, PANEL, GAP = 124, 135, 48
BOTTOM = TOP + 2 * PANEL + GAP


class Period(NamedTuple):
    """The time of one flood, and the lines of its label."""

    begin: float
    end: float
    label: list[str]


def panel(operation: str, top: float, seconds: dict[float, list[Sample]]) -> list[str]:
    """`seconds` has the samples of each second, by its place on the x axis."""
    curves = {it: {x: percentile(some, operation, it) for x, some in seconds.items()} for it in (50, 99)}
    axis = Axis(max(curves[99].values()), top, PANEL)
    parts = axis.grid(operation, " ms")
    for percent, curve in curves.items():
        parts.append(line(f"p{percent}", *((x, axis.y(millis)) for x, millis in curve.items())))
    return parts


def draw(samples: list[Sample], periods: list[Period], conditions: str) -> str:
    begin = min(sample.due for sample in samples)
    duration = max(sample.due for sample in samples) - begin

    def x(second: float) -> float:
        return LEFT + (RIGHT - LEFT) * second / duration

    parts = []
    for left, style, name in ((RIGHT - 250, "p99", "p99 of each second"), (RIGHT - 76, "p50", "median")):
        parts += [line(style, (left, 22), (left + 22, 22)), text(left + 28, 26, name)]
    for period in periods:
        parts += band(x(period.begin - begin), x(period.end - begin), BOTTOM, period.label)
    seconds = {x(it + 0.5): [one for one in samples if int(one.due - begin) == it] for it in range(round(duration))}
    for number, operation in enumerate(OPERATIONS):
        parts += panel(operation, TOP + number * (PANEL + GAP), seconds)
    parts += (text(x(it), BOTTOM + 20, f"{it} s", anchor="middle") for it in range(0, int(duration), 10))
    return document("A light client's latency while others flood the cluster", conditions, HEIGHT, parts)
