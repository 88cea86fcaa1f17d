"""The saved output of bench/all. It never mixes binaries or machines."""

import re

PROMPT = "\n\n$ "


class Transcript:
    def __init__(self, conditions: str) -> None:
        self.conditions = conditions
        # The command and the output of each benchmark.
        self.parts: dict[str, str] = {}

    def resume(self, saved: str) -> bool:
        """Takes the parts of a saved transcript, unless its conditions differ."""
        conditions, *parts = saved.rstrip().split(PROMPT)
        if conditions != self.conditions:
            return False
        self.parts = {part.split()[0]: part for part in parts}
        return True

    def note(self, command: str, output: str) -> None:
        """Keeps the figures, without the aims that some benchmarks print beside them."""
        figures = re.sub(r" \((no )?aim\b[^)]*\)", "", output).strip()
        self.parts[command.split()[0]] = f"{command}\n{figures}"

    def __str__(self) -> str:
        return PROMPT.join([self.conditions, *self.parts.values()]) + "\n"
