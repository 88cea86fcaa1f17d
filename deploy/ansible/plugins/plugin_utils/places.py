"""Where a run puts its files on the operator's computer."""

import re
from pathlib import Path

from ..module_utils.common import read

TARGETS = "prometheus-targets.json"


class Places:
    def __init__(self, inventory: Path, sources: list[Path]) -> None:
        """`inventory` is the file that lists the servers, and `sources` are the values of -i."""
        self.inventory, self.home = inventory, inventory.parent
        # Ansible parses each file below this directory as an inventory.
        self.parsed = next((it for it in sources if it in inventory.parents), None)
        self.outside = Path(f"{self.parsed or self.home}.minidynamo")

    def default(self, name: str) -> Path:
        """A file that exists keeps its place."""
        if not (self.home / name).exists() and (self.parsed or (self.outside / name).exists()):
            return self.outside / name
        return self.home / name

    def targets(self, addresses: set[str]) -> Path:
        """The file for Prometheus. `addresses` are the cluster's servers, with those of its last run."""
        usual = self.default(TARGETS)
        for path in [usual, *sorted(usual.parent.glob("prometheus-targets-*.json"))]:
            if addresses & set(re.findall(r'"([\d.]+):\d+"', read(path))):
                return path
        return usual.with_name(f"prometheus-targets-{self.inventory.stem}.json") if usual.exists() else usual
