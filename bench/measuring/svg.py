"""The elements of all pictures, for light and dark pages."""

import math
from html import escape

WIDTH = 900
LEFT, RIGHT = 70, 884
STYLE = """
svg { font: 13px Helvetica, Arial, sans-serif }
text { fill: #1f2328 } .page { fill: #fff } .note { fill: #59636e } .bold { font-weight: bold }
.title { font-size: 17px; font-weight: bold } .small { font-size: 10px }
.flood { fill: #e08a2c; opacity: .16 } .grid { stroke: #888; opacity: .3 }
polyline { fill: none; stroke-width: 2; stroke-linejoin: round }
.p99 { stroke: #2563a8 } .p50 { stroke: #7d8590; stroke-dasharray: 5 3 } .range { stroke: #7d8590 }
@media (prefers-color-scheme: dark) {
  text { fill: #e6edf3 } .page { fill: #0d1117 } .note { fill: #9198a1 } .p99 { stroke: #58a6ff }
}
"""


def document(title: str, conditions: str, height: float, parts: list[str]) -> str:
    head = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height}" width="{WIDTH}" height="{height}">',
        f"<title>{title}</title><style>{STYLE}</style>",
        f'<rect class="page" width="{WIDTH}" height="{height}"/>',
        text(16, 26, title, "title"),
        text(16, 46, conditions),
    ]
    return "\n".join([*head, *parts, "</svg>\n"])


def text(x: float, y: float, content: str, style: str = "note", anchor: str = "start") -> str:
    return f'<text x="{x:.1f}" y="{y:.1f}" class="{style}" text-anchor="{anchor}">{escape(content, False)}</text>'


def line(style: str, *points: tuple[float, float]) -> str:
    pairs = " ".join(f"{x:.1f},{y:.1f}" for x, y in points)
    return f'<polyline class="{style}" points="{pairs}"/>'


def rectangle(x: float, y: float, width: float, height: float, fill: str) -> str:
    return f'<rect x="{x:.1f}" y="{y:.1f}" width="{width:.1f}" height="{height:.1f}" fill="{fill}"/>'


def band(left: float, right: float, bottom: float, label: list[str]) -> list[str]:
    """Marks a period across all panels."""
    middle = (left + right) / 2
    words = (text(middle, 80 + 16 * row, it, "note" if row else "bold", "middle") for row, it in enumerate(label))
    return [f'<path class="flood" d="M{left:.1f} 62H{right:.1f}V{bottom}H{left:.1f}Z"/>', *words]


def ticks(highest: float, most_steps: int) -> list[float]:
    """Round numbers from 0 to at least `highest`."""
    steps = (it * 10.0**power for power in range(-3, 9) for it in (1, 2, 5))
    step = next(it for it in steps if most_steps * it >= highest)
    return [number * step for number in range(max(1, math.ceil(highest / step)) + 1)]


class Axis:
    """A vertical scale from 0 to at least `highest`."""

    def __init__(self, highest: float, top: float, height: float) -> None:
        self.marks, self.top, self.height = ticks(highest, 4), top, height

    def y(self, value: float) -> float:
        return self.top + self.height * (1 - value / self.marks[-1])

    def grid(self, title: str, unit: str = "", left: float = LEFT, right: float = RIGHT) -> list[str]:
        parts = [text(left - 54, self.top - 16, title, "bold")]
        for mark in self.marks:
            parts.append(f'<path class="grid" d="M{left} {self.y(mark):.1f}H{right}"/>')
            parts.append(text(left - 6, self.y(mark) + 4, f"{mark:,.10g}{unit}", anchor="end"))
        return parts


def panel(title: str, top: float, height: float, curve: list[tuple[float, float]]) -> list[str]:
    """`curve` has places on the x axis, and their values."""
    axis = Axis(max(value for _, value in curve), top, height)
    return [*axis.grid(title), line("p99", *((x, axis.y(value)) for x, value in curve))]
