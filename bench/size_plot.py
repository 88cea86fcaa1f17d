"""Draws the rate and the p99 of writes over a table's size as SVG, for light and dark pages."""

import math
from typing import NamedTuple

from timeline import LEFT, RIGHT, STYLE, WIDTH, line, text

TOP, PANEL, GAP = 92, 150, 52
BOTTOM = TOP + 2 * PANEL + GAP
HEIGHT = BOTTOM + 52


class Point(NamedTuple):
    gigabytes: float
    items_per_second: float
    p99_millis: float


def ticks(highest: float, most_steps: int) -> list[float]:
    """Round numbers from 0 to at least `highest`."""
    steps = (it * 10.0**power for power in range(-3, 9) for it in (1, 2, 5))
    step = next(it for it in steps if most_steps * it >= highest)
    return [number * step for number in range(max(1, math.ceil(highest / step)) + 1)]


def panel(title: str, top: float, curve: list[tuple[float, float]]) -> list[str]:
    """`curve` has places on the x axis, and their values."""
    marks = ticks(max(value for _, value in curve), 4)

    def y(value: float) -> float:
        return float(top + PANEL * (1 - value / marks[-1]))

    parts = [text(16, top - 16, title, "bold")]
    for mark in marks:
        parts.append(f'<path class="grid" d="M{LEFT} {y(mark):.1f}H{RIGHT}"/>')
        parts.append(text(LEFT - 6, y(mark) + 4, f"{mark:,g}", anchor="end"))
    return [*parts, line("p99", *((x, y(value)) for x, value in curve))]


def draw(points: list[Point], conditions: str) -> str:
    largest = max(points[-1].gigabytes, 0.001)

    def x(gigabytes: float) -> float:
        return float(LEFT + (RIGHT - LEFT) * gigabytes / largest)

    title = "Writes while a table grows"
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {HEIGHT}" width="{WIDTH}" height="{HEIGHT}">',
        f"<title>{title}</title><style>{STYLE}</style>",
        f'<rect class="page" width="{WIDTH}" height="{HEIGHT}"/>',
        text(16, 26, title, "title"),
        text(16, 46, conditions),
        *panel("Items per second", TOP, [(x(it.gigabytes), it.items_per_second) for it in points]),
        *panel("p99 of a batch, in ms", TOP + PANEL + GAP, [(x(it.gigabytes), it.p99_millis) for it in points]),
        *(text(x(it), BOTTOM + 20, f"{it:g}", anchor="middle") for it in ticks(largest, 8) if it <= largest),
        text((LEFT + RIGHT) / 2, BOTTOM + 40, "size of the items, in GB", anchor="middle"),
    ]
    return "\n".join([*parts, "</svg>\n"])
