"""Decides which figures of bench/overload are valid, and words them."""

from collections.abc import Sequence
from statistics import median
from typing import NamedTuple

from .clients import nearest_rank
from .overload_generator import Outcome, Tally
from .usage import Used

MOST_GENERATOR_SHARE = 0.9
MOST_LATE_SECONDS = 0.05
# The most that the capacities at the start and at the end may differ, as a factor.
MOST_DRIFT = 1.2
# Of the offered rate, and of all attempts.
RECOVERED_SHARE = 0.9


class Window(NamedTuple):
    """A few seconds of load."""

    tally: Tally
    used: Used


def generator_share(windows: Sequence[Window]) -> float:
    """Of its core, in the worst window."""
    return max(it.used.generator / it.used.seconds for it in windows)


def late_seconds(windows: Sequence[Window]) -> float:
    """The p99, in the worst window."""
    return max(nearest_rank(it.tally.late_seconds or [0], 99) for it in windows)


def flaw(saturated: Sequence[Window], windows: Sequence[Window]) -> str | None:
    """Says why these windows give no figure, if so."""
    if any(set(it.tally.outcomes) - {Outcome.ANSWERED} for it in saturated):
        return "requests failed while the capacity was measured"
    every = [*saturated, *windows]
    for window in every:
        if disturbance := window.used.disturbance():
            return disturbance
    if generator_share(every) > MOST_GENERATOR_SHARE or late_seconds(every) > MOST_LATE_SECONDS:
        return "the generator could not keep its schedule"
    return None


def drift(first: float, last: float) -> str | None:
    """The load and the ratios follow from the first capacity. On a shared host, it may not last."""
    if max(first, last) > MOST_DRIFT * min(first, last):
        return f"the capacity was {first:.0f} a second at the start, but {last:.0f} at the end"
    return None


def per_second(windows: Sequence[Window], outcome: Outcome = Outcome.ANSWERED) -> float:
    return sum(it.tally.outcomes[outcome] for it in windows) / sum(it.used.seconds for it in windows)


def capacity_of(saturated: Sequence[Window]) -> float:
    """The median, because a shared host can be slow for a second or two."""
    return median(per_second([it]) for it in saturated)


def rates(windows: Sequence[Window]) -> str:
    connections = sum(it.tally.new_connections for it in windows) / sum(it.used.seconds for it in windows)
    outcomes = ", ".join(f"{per_second(windows, it):.0f} {it.value}" for it in Outcome)
    return f"{outcomes}, {connections:.0f} new connections"


def is_healthy(window: Window, offered_per_second: float) -> bool:
    """The rate alone does not tell: a cluster can reach it while most attempts still time out."""
    wanted = max(offered_per_second * window.used.seconds, window.tally.outcomes.total())
    return window.tally.outcomes[Outcome.ANSWERED] >= RECOVERED_SHARE * wanted


def recovery(windows: Sequence[Window], offered_per_second: float) -> str:
    seconds = 0.0
    recovered_after = 0.0
    for window in windows:
        seconds += window.used.seconds
        if not is_healthy(window, offered_per_second):
            recovered_after = seconds
    if recovered_after == seconds:
        return f"does NOT RECOVER within {seconds:.0f} s; a second at the end: {rates(windows[-1:])}"
    return f"recovers within {recovered_after:.0f} s" if recovered_after else "recovers at once"
