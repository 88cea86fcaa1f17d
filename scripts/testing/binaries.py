"""Selects test binaries, builds them and lists their tests."""

import json
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Any


@dataclass(frozen=True, order=True)
class Target:
    """What cargo builds a test binary from. A crate has the name of its folder."""

    folder: Path
    kind: str
    name: str

    @staticmethod
    def of(manifest: str, target: dict[str, Any]) -> "Target":
        kind = target["kind"][0]
        return Target(Path(manifest).parent, "lib" if kind == "proc-macro" else kind, target["name"])

    def __str__(self) -> str:
        """Such as `raft/lib` or `minidynamo/e2e`."""
        return f"{self.folder.name}/{'lib' if self.kind == 'lib' else self.name}"


def cargo(*arguments: str) -> list[Any]:
    """Returns the lines of JSON that cargo prints. Exits if it fails."""
    ended = subprocess.run(["cargo", *arguments, "--locked"], stdout=subprocess.PIPE, text=True)
    if ended.returncode != 0:
        sys.exit(ended.returncode)
    return [json.loads(line) for line in ended.stdout.splitlines()]


def all_targets() -> list[Target]:
    [workspace] = cargo("metadata", "--no-deps", "--format-version=1")
    crates = workspace["packages"]
    return sorted(Target.of(crate["manifest_path"], it) for crate in crates for it in crate["targets"] if it["test"])


def build(targets: list[Target]) -> dict[Target, str]:
    """Returns the path of each one's binary."""
    flags = {f"--package={it.folder.name}" for it in targets}
    flags |= {"--lib" if it.kind == "lib" else f"--{it.kind}={it.name}" for it in targets}
    # With this crate, each selection gets the features of the whole workspace: see its manifest.
    flags.add("--package=features")
    built = {
        Target.of(message["manifest_path"], message["target"]): message["executable"]
        for message in cargo("test", "--no-run", "--message-format=json-render-diagnostics", *sorted(flags))
        if message.get("executable") and message["profile"]["test"]
    }
    return {target: built[target] for target in targets}


def tests_of(binary: str, options: list[str]) -> list[str]:
    """The names of the tests that these options select. Exits if the binary refuses them."""
    listed = subprocess.run([binary, *["--list"] * ("--list" not in options), *options], stdout=subprocess.PIPE)
    if listed.returncode != 0:
        sys.exit(listed.returncode)
    return [line.removesuffix(": test") for line in listed.stdout.decode().splitlines() if line.endswith(": test")]
