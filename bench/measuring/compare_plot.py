"""Draws the JSON of bench/compare: rates and CPU time as bars with their spread, and below them the main ratios."""

import math

from .compare_ratios import MAIN_WORKS, SYSTEMS, WORKS, Point
from .compare_report import Json
from .svg import LEFT, WIDTH, Axis, document, line, rectangle, text

# The colour and the label of each system.
Legend = dict[str, tuple[str, str]]

TOP, PANEL_HEIGHT, PANEL_WIDTH, BAR = 124, 230, 364, 28
BOTTOM = TOP + PANEL_HEIGHT
DARK, LIGHT = "#2f6fba", "#8fb4dc"
LEGEND = {
    "servers": (DARK, "Mini-DynamoDB, 3 replicas on disk"),
    "emulator": ("#b9bec6", "{dynoxide}, 1 copy in memory"),
    "etcd": ("#e08a2c", "etcd, 3 replicas on disk"),
}
PANELS = {
    "throughput": "Operations per second (more is better)",
    "cpu_micros": "µs of the servers' CPU time per operation (less is better)",
}
# The bars of ratios begin at 1. Their scale is logarithmic, and ends after three doublings.
ROW, ONE, DOUBLING, DOUBLINGS = 20, 730, 34, 3


def short(value: float) -> str:
    """Such as 7.5, 850, 1.5k and 41k."""
    if value >= 1000:
        return short(value / 1000) + "k"
    return f"{round(value, 1 if value < 10 else 0):g}"


def legend(systems: Legend, dynoxide: str) -> list[str]:
    """`dynoxide` is what that program prints for --version."""
    parts = []
    for number, (colour, template) in enumerate(systems.values()):
        label = template.format(dynoxide=dynoxide.capitalize())
        parts += [rectangle(16 + 260 * number, 64, 12, 12, colour), text(34 + 260 * number, 75, label)]
    return parts


def bars(groups: dict[str, list[Json]], quantity: str, left: float, width: float, systems: Legend) -> list[str]:
    axis = Axis(max(row[quantity]["max"] for rows in groups.values() for row in rows), TOP, PANEL_HEIGHT)
    parts = axis.grid(PANELS[quantity], left=left, right=left + width)
    for number, (work, rows) in enumerate(groups.items()):
        middle = left + width * (number + 0.5) / len(groups)
        parts.append(text(middle, BOTTOM + 18, work, "small", "middle"))
        for place, row in enumerate(rows):
            x = middle + BAR * (place - (len(rows) - 1) / 2)
            top, low, high = (axis.y(row[quantity][it]) for it in ("median", "min", "max"))
            parts.append(rectangle(x - BAR / 2 + 1, top, BAR - 2, BOTTOM - top, systems[row["system"]][0]))
            parts.append(line("range", (x, low), (x, high)))
            parts.append(text(x, high - 5, short(row[quantity]["median"]), "small", "middle"))
    return parts


def ratio_bars(rows: list[Json], top: float, many_items: int) -> list[str]:
    title = "Ratios: more is better"
    if any(it["quantity"] != "rate" for it in rows):
        title += " for rates (dark), less for the others (light)"
    if any(SYSTEMS["grown"] in it["name"] for it in rows):
        title += f". Many items are {many_items:,}"
    parts = [text(16, top, title, "bold"), line("range", (ONE, top + ROW / 2), (ONE, top + ROW * (len(rows) + 0.5)))]
    for number, row in enumerate(rows, 1):
        y, ratio = top + ROW * number, row["measured"]["median"]
        end = ONE + DOUBLING * math.log2(min(max(ratio, 2**-DOUBLINGS), 2**DOUBLINGS))
        parts.append(rectangle(min(end, ONE), y - 7, abs(end - ONE), 14, DARK if row["quantity"] == "rate" else LIGHT))
        parts += [text(16, y + 4, row["name"]), text(max(end, ONE) + 6, y + 4, f"{ratio:.2f} ×")]
    return parts


def draw(result: Json) -> str:
    conditions, measured = result["conditions"], {it["name"]: it["systems"] for it in result["points"]}
    shown = {work: [it for it in measured.get(str(Point(work)), []) if it["system"] in LEGEND] for work in MAIN_WORKS}
    parts, height, dynoxide = [], 80, result["versions"]["emulator"]
    if groups := {WORKS[work]: rows for work, rows in shown.items() if rows}:
        parts += legend(LEGEND, dynoxide)
        for number, quantity in enumerate(PANELS):
            parts += bars(groups, quantity, LEFT + number * WIDTH / 2, PANEL_WIDTH, LEGEND)
        height = BOTTOM + 56
    if headlines := [it for it in result["ratios"] if it["headline"]]:
        parts += ratio_bars(headlines, height, conditions["many_items"])
        height += ROW * (len(headlines) + 1)
    runs = f"{conditions['rounds']} runs of {conditions['seconds']:g} s in turn, {result['machine']['cores']} cores"
    title = f"Mini-DynamoDB beside {dynoxide.capitalize()} and other peers"
    return document(title, f"64 clients, 300 B, {runs}: median and spread", height, parts)
