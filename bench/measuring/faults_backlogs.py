"""The backlogs of a busy cluster over time: whether each returns to its level, and their picture."""

from dataclasses import dataclass, field
from typing import NamedTuple

from .processes import report
from .svg import LEFT, RIGHT, band, document, panel, text, ticks

TOP, PANEL, GAP = 124, 64, 44
# A backlog has returned once so many samples in a row are at its level.
STEADY_SAMPLES = 5

TITLES = {
    "puts": "Successful puts per second",
    "entries": "Log entries that the slowest follower lacks",
    "replicas": "Replicas that are missing or behind",
    "index": "Lag of the index, in seconds",
    "trigger": "Lag of the trigger, in seconds",
    "archive": "Age of the newest restorable time, in seconds",
    "expired": "Expired items, in percent of the table",
    "overdue": "How overdue the search for expired items is, in seconds",
}
# These are at their level up to their highest value before the faults, plus this margin.
MARGINS = {"entries": 50, "index": 2, "trigger": 5, "archive": 5}
# These have a fixed level. A search for expired items may take longer than the time before the faults.
LIMITS = {"replicas": 0.0, "expired": 20.0}


class Sample(NamedTuple):
    second: float
    # By the keys of `TITLES`.
    values: dict[str, float]


class Fault(NamedTuple):
    name: str
    begin: float
    end: float
    # When the wait for the backlogs ended.
    watched_until: float


@dataclass
class Run:
    conditions: str = ""
    samples: list[Sample] = field(default_factory=list)
    faults: list[Fault] = field(default_factory=list)
    levels: dict[str, float] = field(default_factory=dict)

    def between(self, begin: float, end: float) -> list[Sample]:
        return [it for it in self.samples if begin <= it.second <= end]

    def set_levels(self) -> None:
        """From the later half of the samples so far, because the load has just begun in the first."""
        calm = self.samples[len(self.samples) // 2 :]
        self.levels = {name: max(it.values[name] for it in calm) + more for name, more in MARGINS.items()} | LIMITS

    def returned_after(self, name: str, begin: float, end: float) -> float | None:
        """The seconds from `begin` after which a backlog stayed at its level until `end`."""
        samples = self.between(begin, end)
        high = [number for number, it in enumerate(samples) if it.values[name] > self.levels[name]]
        steady = samples[max(high, default=-1) + 1 :]
        if len(steady) < STEADY_SAMPLES:
            return None
        return steady[0].second - begin if high else 0


def report_backlogs(run: Run) -> bool:
    """Returns whether all backlogs have returned after all faults."""
    report(run.conditions)
    results = []
    for fault in run.faults:
        report(f"{fault.name}:")
        for name, level in run.levels.items():
            peak = max(it.values[name] for it in run.between(fault.begin, fault.watched_until))
            results.append(after := run.returned_after(name, fault.end, fault.watched_until))
            verdict = "HAS NOT RETURNED" if after is None else f"at its level after {after:.0f} s"
            report(f"  {TITLES[name]:<46} level {level:>5,.0f}, peak {peak:>8,.1f}, {verdict}")
    expired = [it.values["expired"] for it in run.samples]
    report(f"expired items: at most {max(expired):.1f} % of the table, and {expired[-1]:.1f} % in the end")
    return None not in results


def draw_backlogs(run: Run) -> str:
    duration, bottom = run.samples[-1].second, TOP + len(TITLES) * (PANEL + GAP) - GAP

    def x(second: float) -> float:
        return LEFT + (RIGHT - LEFT) * second / duration

    parts = []
    for fault in run.faults:
        parts += band(x(fault.begin), x(fault.end), bottom, [fault.name])
    for number, (name, title) in enumerate(TITLES.items()):
        curve = [(x(it.second), it.values[name]) for it in run.samples]
        parts += panel(title, TOP + number * (PANEL + GAP), PANEL, curve)
    parts += (text(x(it), bottom + 20, f"{it:g} s", anchor="middle") for it in ticks(duration, 12) if it <= duration)
    return document("Backlogs of a busy cluster", run.conditions, bottom + 36, parts)
