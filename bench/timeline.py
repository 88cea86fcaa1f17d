"""Draws the light client's latency over time as SVG, for light and dark pages."""

import math
from typing import NamedTuple

from clients import OPERATIONS, Sample, percentile

WIDTH, HEIGHT = 900, 472
LEFT, RIGHT = 70, 884
TOP, PANEL, GAP = 124, 135, 48
BOTTOM = TOP + 2 * PANEL + GAP
STYLE = """
svg { font: 13px Helvetica, Arial, sans-serif }
text { fill: #1f2328 } .page { fill: #fff } .note { fill: #59636e } .bold { font-weight: bold }
.title { font-size: 17px; font-weight: bold }
.flood { fill: #e08a2c; opacity: .16 } .grid { stroke: #888; opacity: .3 }
polyline { fill: none; stroke-width: 2; stroke-linejoin: round }
.p99 { stroke: #2563a8 } .p50 { stroke: #7d8590; stroke-dasharray: 5 3 }
@media (prefers-color-scheme: dark) {
  text { fill: #e6edf3 } .page { fill: #0d1117 } .note { fill: #9198a1 } .p99 { stroke: #58a6ff }
}
"""


class Period(NamedTuple):
    """The time of one flood, and the lines of its label."""

    begin: float
    end: float
    label: list[str]


def text(x: float, y: float, content: str, style: str = "note", anchor: str = "start") -> str:
    return f'<text x="{x:.1f}" y="{y:.1f}" class="{style}" text-anchor="{anchor}">{content}</text>'


def line(style: str, *points: tuple[float, float]) -> str:
    pairs = " ".join(f"{x:.1f},{y:.1f}" for x, y in points)
    return f'<polyline class="{style}" points="{pairs}"/>'


def panel(operation: str, top: float, seconds: dict[float, list[Sample]]) -> list[str]:
    """`seconds` has the samples of each second, by its place on the x axis."""
    curves = {it: {x: percentile(some, operation, it) for x, some in seconds.items()} for it in (50, 99)}
    highest = max(curves[99].values())
    step = next(it * 10**power for power in range(6) for it in (1, 2, 5) if 4 * it * 10**power >= highest)
    steps = math.ceil(highest / step)

    def y(millis: float) -> float:
        return float(top + PANEL * (1 - millis / (steps * step)))

    parts = [text(16, top - 14, operation, "bold")]
    for millis in range(0, steps * step + 1, step):
        parts.append(f'<path class="grid" d="M{LEFT} {y(millis):.1f}H{RIGHT}"/>')
        parts.append(text(LEFT - 6, y(millis) + 4, f"{millis} ms", anchor="end"))
    for percent, curve in curves.items():
        parts.append(line(f"p{percent}", *((x, y(millis)) for x, millis in curve.items())))
    return parts


def draw(samples: list[Sample], periods: list[Period], conditions: str) -> str:
    begin = min(sample.due for sample in samples)
    duration = max(sample.due for sample in samples) - begin

    def x(second: float) -> float:
        return LEFT + (RIGHT - LEFT) * second / duration

    title = "A light client's latency while others flood the cluster"
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {HEIGHT}" width="{WIDTH}" height="{HEIGHT}">',
        f"<title>{title}</title><style>{STYLE}</style>",
        f'<rect class="page" width="{WIDTH}" height="{HEIGHT}"/>',
        text(16, 26, title, "title"),
        text(16, 46, conditions),
    ]
    for left, style, name in ((RIGHT - 250, "p99", "p99 of each second"), (RIGHT - 76, "p50", "median")):
        parts += [line(style, (left, 22), (left + 22, 22)), text(left + 28, 26, name)]
    for period in periods:
        start, end = x(period.begin - begin), x(period.end - begin)
        parts.append(f'<path class="flood" d="M{start:.1f} 62H{end:.1f}V{BOTTOM}H{start:.1f}Z"/>')
        for row, words in enumerate(period.label):
            parts.append(text((start + end) / 2, 80 + 16 * row, words, "note" if row else "bold", "middle"))
    seconds = {x(it + 0.5): [one for one in samples if int(one.due - begin) == it] for it in range(round(duration))}
    for number, operation in enumerate(OPERATIONS):
        parts += panel(operation, TOP + number * (PANEL + GAP), seconds)
    parts += (text(x(it), BOTTOM + 20, f"{it} s", anchor="middle") for it in range(0, int(duration), 10))
    return "\n".join([*parts, "</svg>\n"])
