"""Ties a folder of keys to its cluster, so that a second inventory does not get the first one's keys by mistake.

The folder's file `clusters.json` has each cluster that uses it. A cluster is known by its id, so its inventory may get
another name. Empty machines have no id, and are known by their inventory. That path is relative to the folder, so it
holds in a copy.
"""

import json
import os
from dataclasses import asdict, dataclass, field
from pathlib import Path

from ..module_utils.common import Refusal, read, write


@dataclass
class Owner:
    inventory: str
    # Is empty until the cluster has started.
    cluster: str = ""
    # The ids of the clusters that this inventory had earlier, the oldest first.
    former_clusters: list[str] = field(default_factory=list)
    servers: list[str] = field(default_factory=list)


class Owners:
    def __init__(self, folder: Path, inventory: Path, cluster: str) -> None:
        """`cluster` is the id on the inventory's machines, or empty."""
        self.folder, self.cluster = folder.resolve(), cluster
        self.file = folder / "clusters.json"
        self.inventory = os.path.relpath(inventory.resolve(), self.folder)
        try:
            known = [Owner(**it) for it in json.loads(read(self.file) or "[]")]
            matches = [it for it in known if cluster and it.cluster == cluster]
            matches += [it for it in known if it.inventory == self.inventory]
            # That inventory was renamed.
            matches += [it for it in known if not (self.folder / it.inventory).exists()]
        except (ValueError, TypeError):
            raise Refusal(f"{self.file} is damaged: restore it, or delete it") from None
        self.is_known = bool(matches)
        self.own = matches[0] if matches else Owner(self.inventory)
        self.others = [it for it in known if it is not self.own]

    def check(self, share: bool) -> list[str]:
        """Returns warnings. A cluster that runs with these keys already may keep them."""
        if self.is_known or share:
            return []
        if not self.others:
            is_reused = not self.cluster and (self.folder / "applied").exists()
            return [f"a new cluster gets the keys in {self.folder}, which an earlier run has used"] if is_reused else []
        fact = f"{self.folder} has the keys of the cluster in {(self.folder / self.others[0].inventory).resolve()}"
        if self.cluster:
            return [f"{fact}, so each key opens both clusters"]
        raise Refusal(f"{fact}: give this inventory its own minidynamo_certs, or run with `-e share_keys=true`")

    def begin(self, servers: list[str]) -> None:
        """Keeps a lost cluster's id, so that the first run that succeeds can name it."""
        self.own.cluster = self.own.cluster or self.cluster
        self.own.servers = servers
        self.save()

    def finish(self) -> str:
        """Returns the id of the cluster that this one has just replaced, or nothing."""
        former = "" if self.own.cluster == self.cluster else self.own.cluster
        if former:
            self.own.former_clusters.append(former)
        self.own.cluster = self.cluster
        self.save()
        return former

    def save(self) -> None:
        self.own.inventory = self.inventory
        owners = sorted([self.own, *self.others], key=lambda it: it.inventory)
        write(self.file, json.dumps([asdict(it) for it in owners], indent=2) + "\n")
