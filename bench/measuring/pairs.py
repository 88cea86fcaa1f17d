"""Lets two systems take turns, and divides their figures of the same round."""

from collections.abc import Callable, Collection, Sequence
from typing import TypeVar

from .processes import spread

System = TypeVar("System")
Figures = TypeVar("Figures")

# Ratios on both sides of 1 mean "equal" only within this distance.
EQUAL_WITHIN = 0.1
# A turn may end once its system has used less than this share of a core for so long.
RESTING_SHARE, RESTING_SECONDS = 0.15, 0.5


def in_order(systems: Sequence[System], round_number: int) -> Sequence[System]:
    """Reverses every second round, so that neither system gains if the machine gets slower or faster."""
    return systems[::-1] if round_number % 2 else systems


def in_turns(systems: Sequence[System], rounds: int, measure: Callable[[System], Figures]) -> list[list[Figures]]:
    """Returns each system's figures, by round."""
    figures: list[list[Figures]] = [[] for _ in systems]
    for number in range(rounds):
        for system, its_figures in in_order(list(zip(systems, figures, strict=True)), number):
            its_figures.append(measure(system))
    return figures


def doubt(ratios: Collection[float]) -> str:
    """What must follow these ratios in a report, if they don't show which system is ahead."""
    lowest, highest = min(ratios), max(ratios)
    if lowest <= 1 <= highest and max(1 - lowest, highest - 1) > EQUAL_WITHIN:
        return ", UNCLEAR: the spread hides the result"
    return ""


def ratio_text(own: Sequence[float], other: Sequence[float]) -> str:
    if not all(other):
        return "NO RATIO: a divisor is 0"
    ratios = [one / two for one, two in zip(own, other, strict=True)]
    if len(ratios) == 1:
        return f"{ratios[0]:.2f} x, UNCLEAR: one round has no spread"
    return f"{spread(ratios, 2)} x{doubt(ratios)}"


def pair_text(own: Sequence[float], other: Sequence[float], digits: int = 0) -> str:
    return f"{spread(own, digits)} against {spread(other, digits)} = {ratio_text(own, other)}"
