"""The scenario of a `dev` with four nodes: an operator moves shards, and brings in the data of other clusters."""

import json
import subprocess
from pathlib import Path

from .dev import Dev
from .probes import Probes
from .program import until

SAMPLES = Path(__file__).resolve().parents[2] / "crates/minidynamo/tests/e2e/upgrade"


def run(probes: Probes) -> None:
    lost = unpack(probes, "dev-1c76357a")
    sealed = json.loads((lost / "expected.json").read_text())["sealed"]
    flags = (
        f"--nodes 4 --backup-store file://{lost}/data/backups --backup-keys {lost}/backup.keys "
        f"--backup-accept-plain-until {sealed['plain_until']} --function kept={probes.program.refusing_url()}"
    )
    probes.connection = f"--router {Dev(probes.program, 'dev', flags).router}"
    shards(probes)
    probes.record(f"restore --everything --from-cluster {sealed['cluster']}")
    # The next sample has tables of the same names.
    probes.connection = f"--router {Dev(probes.program, 'empty', '').router}"
    probes.record(f"migrate {unpack(probes, 'dev-0bad24e')}/data")


def unpack(probes: Probes, sample: str) -> Path:
    folder = probes.program.folder / sample
    folder.mkdir()
    subprocess.run(
        ["tar", "--extract", "--no-same-owner", "--file", SAMPLES / f"{sample}.tar.xz"], cwd=folder, check=True
    )
    return folder


def shards(probes: Probes) -> None:
    probes.prepare("create-table moved 1 3")
    nodes = {node["id"] for node in probes.ask("list-nodes")["nodes"]}

    def holders() -> set[str]:
        [shard] = probes.ask("describe-table moved")["shards"]
        return {replica["node"] for replica in shard["replicas"]}

    before = holders()
    [free] = nodes - before
    source = min(before)
    probes.record_once_accepted(f"move-replica moved 0 --from {source} --to {free}")
    until("the replica has moved", lambda: holders() == nodes - {source})
    probes.record_once_accepted("split-shard moved 0 --at 8000000000000000")
    probes.record(f"drain-node {source}")
    probes.record_while("list-nodes", lambda it: any(node.get("draining") for node in it["nodes"]))
    probes.record(f"drain-node {source} --undo")
