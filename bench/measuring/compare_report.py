"""Turns the runs of bench/compare into its JSON and its text."""

from collections.abc import Iterable
from statistics import median
from typing import Any

from .compare_ratios import SYSTEMS, Point, Ratio, Side
from .pairs import doubt
from .processes import spread
from .usage import Observed

Json = dict[str, Any]
# The figures of each round.
Runs = dict[Side, list[Json]]

# A thread of the generator that is busy for more of the time may have limited the rate.
BUSY_LIMIT = 0.9
# The text shows ZooKeeper's CPU time from this share of the servers'. Even an idle ZooKeeper uses some.
NOTABLE_SHARE = 0.05


def figures_of(seen: Observed, requests_each: int) -> Json:
    operations = seen.successes / requests_each
    return {
        "throughput": operations / seen.used.seconds,
        "latency_micros": {"count": seen.served.count, **seen.served.micros},
        "cpu_micros": 1e6 * seen.used.servers / operations,
        "coordination_cpu_micros": 1e6 * seen.used.zookeeper / operations,
        "generator_cpu_micros": 1e6 * seen.used.generator / operations,
        "generator_busy": seen.used.generator / seen.used.seconds / max(1, len(seen.served.pids)),
        "errors": seen.served.failed,
        "foreign": seen.used.foreign_share(),
    }


def summary(values: Iterable[float]) -> dict[str, float]:
    ordered = sorted(values)
    return {"median": median(ordered), "min": ordered[0], "max": ordered[-1]}


def ratio_row(ratio: Ratio, runs: Runs) -> Json:
    """Divides the runs of the same round, so that a longer disturbance affects both."""
    rounds, quantity = zip(runs[ratio.over], runs[ratio.under], strict=True), ratio.quantity
    if quantity == "disk":
        values = [over["disk_bytes"] / ratio.over[0].value_size for over, _ in rounds]
    elif quantity == "rate":
        values = [over["throughput"] / under["throughput"] for over, under in rounds]
    elif quantity == "cpu":
        values = [over["cpu_micros"] / under["cpu_micros"] for over, under in rounds]
    else:
        values = [over["latency_micros"][quantity] / under["latency_micros"][quantity] for over, under in rounds]
    return {"name": str(ratio), "quantity": quantity, "measured": summary(values), "headline": ratio.headline}


def system_row(system: str, runs: list[Json]) -> Json:
    return {
        "system": system,
        **{it: summary(run[it] for run in runs) for it in ("throughput", "cpu_micros", "coordination_cpu_micros")},
        **{f"{it}_millis": summary(run["latency_micros"][it] / 1000 for run in runs) for it in ("p50", "p99")},
        "errors": sum(run["errors"] for run in runs),
        "runs": runs,
    }


def results(ratios: list[Ratio], runs: Runs) -> Json:
    points: dict[Point, list[Json]] = {}
    for (point, system), rounds in runs.items():
        points.setdefault(point, []).append(system_row(system, rounds))
    return {
        "foreign_max": max(run["foreign"] for rounds in runs.values() for run in rounds),
        "ratios": [ratio_row(it, runs) for it in ratios],
        "points": [{"name": str(point), **point._asdict(), "systems": rows} for point, rows in points.items()],
    }


def progress_line(point: Point, system: str, run: Json) -> str:
    figures = f"{run['throughput']:>8.0f} /s{run['latency_micros']['p50'] / 1000:>9.2f} ms{run['cpu_micros']:>8.0f} µs"
    return f"{point!s:<46}{SYSTEMS[system]:<15}{figures}" + (f"  {run['errors']} errors" if run["errors"] else "")


def as_text(document: Json) -> str:
    columns = "{:<46}{:<15}{:>30}{:>9}{:>9}{:>11}{:>8}{:>16}".format
    lines = [columns("MEDIAN (MIN TO MAX)", "", "per second", "p50 ms", "p99 ms", "CPU µs", "errors", "generator")]
    busy: dict[str, float] = {}
    for point in document["points"]:
        for number, row in enumerate(point["systems"]):
            system, generator = SYSTEMS[row["system"]], ""
            if runs := [it for it in row["runs"] if "generator_busy" in it]:
                share = busy[f"{system} at {point['name']}"] = max(it["generator_busy"] for it in runs)
                generator = f"{median(it['generator_cpu_micros'] for it in runs):.0f} µs {100 * share:3.0f} %"
            own, zookeeper = row["cpu_micros"]["median"], row["coordination_cpu_micros"]["median"]
            cpu = f"{own:.0f}+{zookeeper:.0f}" if zookeeper > NOTABLE_SHARE * own else f"{own:.0f}"
            p50, p99 = (f"{row[it]['median']:.2f}" for it in ("p50_millis", "p99_millis"))
            name, rate = "" if number else point["name"], spread(row["throughput"].values())
            lines.append(columns(name, system, rate, p50, p99, cpu, row["errors"], generator))
    lines += ["", "CPU: microseconds per operation, all server processes together; + ZooKeeper's."]
    if busy:
        lines.append("Generator: its CPU time per operation, and how busy its threads were in the busiest round.")
        limited = [f"The generator MAY BE THE LIMIT of {name}." for name, share in busy.items() if share > BUSY_LIMIT]
        lines += limited or ["The generator had time to spare in each run, if the machine was otherwise idle."]
    lines += [f"Up to {100 * document['foreign_max']:.0f} % of the machine was used by others during a run.", ""]
    width = max(len(it["name"]) for it in document["ratios"])
    for row in document["ratios"]:
        measured = row["measured"].values()
        lines.append(f"{row['name']:<{width}}  {spread(measured, 2)} ×{doubt(measured)}")
    return "\n".join(lines)
