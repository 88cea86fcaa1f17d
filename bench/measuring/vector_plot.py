"""Draws recall against speed as SVG, for light and dark pages."""

import math

from .svg import WIDTH, document, line, text

# For each system, its points: recall, and searches per second.
Curves = dict[str, list[tuple[float, float]]]

TOP, ROW = 124, 270
PANEL_WIDTH, PANEL_HEIGHT = 350, 190
LOWEST_RECALL = 0.9
COLOURS = {
    "Mini-DynamoDB": "#2f81f7",
    "pgvector, HNSW": "#d9822b",
    "pgvector, B-tree": "#b565d8",
    "faiss, flat": "#2da44e",
}


def dot(x: float, y: float, system: str) -> str:
    radius = 6 if system == "Mini-DynamoDB" else 3.5
    return f'<circle cx="{x:.1f}" cy="{y:.1f}" r="{radius}" fill="{COLOURS[system]}"/>'


def panel(title: str, curves: Curves, left: float, top: float) -> list[str]:
    powers = [math.log10(rate) for points in curves.values() for _, rate in points]
    low, high = math.floor(min(powers)), math.floor(max(powers)) + 1

    def x(recall: float) -> float:
        return left + PANEL_WIDTH * (recall - LOWEST_RECALL) / (1 - LOWEST_RECALL)

    def y(rate: float) -> float:
        return top + PANEL_HEIGHT * (high - math.log10(rate)) / (high - low)

    parts = [text(left, top - 14, title, "bold")]
    for rate in (10**it for it in range(low, high + 1)):
        parts.append(f'<path class="grid" d="M{left} {y(rate):.1f}h{PANEL_WIDTH}"/>')
        parts.append(text(left - 6, y(rate) + 4, f"{rate:,}", anchor="end"))
    for recall in (LOWEST_RECALL + (1 - LOWEST_RECALL) * it / 5 for it in range(6)):
        parts.append(f'<path class="grid" d="M{x(recall):.1f} {top}v{PANEL_HEIGHT}"/>')
        parts.append(text(x(recall), top + PANEL_HEIGHT + 18, f"{recall:.2f}", anchor="middle"))
    parts.append(text(left + PANEL_WIDTH / 2, top + PANEL_HEIGHT + 36, "recall@10", anchor="middle"))
    for system, points in curves.items():
        places = [(x(recall), y(rate)) for recall, rate in points if recall >= LOWEST_RECALL]
        parts.append(f'<g stroke="{COLOURS[system]}">{line("curve", *places)}</g>')
        parts += (dot(*it, system) for it in places)
    return parts


def draw(panels: dict[str, Curves], conditions: str) -> str:
    title, height = "Vector searches per second against recall", TOP + ROW * math.ceil(len(panels) / 2) - 30
    parts = []
    for number, system in enumerate(it for it in COLOURS if any(it in curves for curves in panels.values())):
        parts += [dot(22 + 150 * number, 72, system), text(34 + 150 * number, 76, system)]
    for number, (name, curves) in enumerate(panels.items()):
        parts += panel(name, curves, 70 + WIDTH / 2 * (number % 2), TOP + ROW * (number // 2))
    return document(title, conditions, height, parts)
