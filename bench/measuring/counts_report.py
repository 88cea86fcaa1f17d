"""Turns the counts of bench/counts into figures and lines."""

from collections.abc import Sequence
from statistics import median
from typing import NamedTuple

from .pairs import pair_text
from .processes import spread


class Cost(NamedTuple):
    instructions: float
    allocations: float

    def divided_by(self, divisor: float) -> "Cost":
        return Cost(self.instructions / divisor, self.allocations / divisor)

    def without(self, per_second: "Cost", seconds: float) -> "Cost":
        instructions = self.instructions - per_second.instructions * seconds
        allocations = self.allocations - per_second.allocations * seconds
        return Cost(instructions, allocations)


class Counted(NamedTuple):
    """A row of one binary."""

    # For a request or an item, without idle work.
    rounds: list[Cost]
    # Requests of the rounds that a server has refused for the moment. Their first attempts are a part of the cost.
    repeats: int

    def instructions(self) -> list[float]:
        return [it.instructions for it in self.rounds]

    def allocations(self) -> list[float]:
        return [it.allocations for it in self.rounds]

    def disagreement(self) -> float:
        """The distance from the lowest to the highest round, as a share of their median."""
        return (max(self.instructions()) - min(self.instructions())) / median(self.instructions())


def row_lines(name: str, binaries: Sequence[str], results: Sequence[Counted | None]) -> list[str]:
    """A result is None if its binary lacks the row's operation."""
    lines = []
    match [it for it in results if it]:
        case [only]:
            instructions, allocations = spread(only.instructions()), spread(only.allocations(), 1)
            lines.append(f"{name}: {instructions} instructions, {allocations} allocations")
        case [own, other]:
            lines.append(f"{name}: instructions: {pair_text(own.instructions(), other.instructions())}")
            lines.append(f"{name}: allocations: {pair_text(own.allocations(), other.allocations(), 1)}")
    for binary, result in zip(binaries, results, strict=True):
        if result is None:
            lines.append(f"{name}: NO FIGURE for {binary}, which lacks the operation")
        elif result.repeats:
            lines.append(f"{name}: TOO HIGH for {binary}, because {result.repeats} requests were repeated")
    return lines


def shape_line(name: str, shaped: Sequence[Counted], plain: Sequence[Counted]) -> str:
    ratios = (median(one.instructions()) / median(two.instructions()) for one, two in zip(shaped, plain, strict=True))
    return f"{name}: {' against '.join(f'{it:.2f}' for it in ratios)} x the instructions of plain text"


def agreement_line(rows: dict[str, list[Counted]]) -> str:
    distances = {name: max(it.disagreement() for it in results) for name, results in rows.items() if results}
    if not distances:
        return "no row has a figure"
    worst = max(distances, key=lambda name: distances[name])
    usual = median(distances.values())
    return f"the rounds differ by {usual:.1%} in the median row, and by {distances[worst]:.1%} in `{worst}`"
