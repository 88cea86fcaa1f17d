"""Draws the rate and the p99 of writes over a table's size as SVG, for light and dark pages."""

from typing import NamedTuple

from .svg import LEFT, RIGHT, document, panel, text, ticks

TOP, PANEL, GAP = 92, 150, 52
BOTTOM = TOP + 2 * PANEL + GAP
HEIGHT = BOTTOM + 52


class Point(NamedTuple):
    gigabytes: float
    items_per_second: float
    p99_millis: float


def draw(points: list[Point], conditions: str) -> str:
    largest = max(points[-1].gigabytes, 0.001)

    def x(gigabytes: float) -> float:
        return float(LEFT + (RIGHT - LEFT) * gigabytes / largest)

    parts = [
        *panel("Items per second", TOP, PANEL, [(x(it.gigabytes), it.items_per_second) for it in points]),
        *panel("p99 of a batch, in ms", TOP + PANEL + GAP, PANEL, [(x(it.gigabytes), it.p99_millis) for it in points]),
        *(text(x(it), BOTTOM + 20, f"{it:g}", anchor="middle") for it in ticks(largest, 8) if it <= largest),
        text((LEFT + RIGHT) / 2, BOTTOM + 40, "size of the items, in GB", anchor="middle"),
    ]
    return document("Writes while a table grows", conditions, HEIGHT, parts)
