"""The Ansible collection, from deploy/ansible. It has the form that `ansible-galaxy collection build` gives it."""

import hashlib
import json
import re
from pathlib import Path

from .common import DEPLOY, Release, files_below, write, write_licences, write_tar

SOURCES = DEPLOY / "ansible"
# Anything else may be someone's own inventory or keys.
PARTS = ("README.md", "meta", "playbooks", "plugins")
SUFFIXES = (".md", ".yml", ".j2", ".py")


def describe(tree: Path, path: Path) -> dict[str, object]:
    checksum = hashlib.sha256(path.read_bytes()).hexdigest() if path.is_file() else None
    return {
        "name": str(path.relative_to(tree)),
        "ftype": "file" if checksum else "dir",
        "chksum_type": checksum and "sha256",
        "chksum_sha256": checksum,
        "format": 1,
    }


def build_collection(release: Release, work: Path) -> Path:
    tree = work / "collection"
    for path in files_below(SOURCES):
        if (name := path.relative_to(SOURCES)).parts[0] in PARTS and name.suffix in SUFFIXES:
            write(tree / name, path.read_bytes())
    write_licences(tree)
    files = [describe(tree, path) for path in [tree, *sorted(tree.rglob("*"))]]
    write(tree / "FILES.json", json.dumps({"files": files, "format": 1}, indent=1))
    fields = re.findall(r"(?m)^(\w+): (.*)", (SOURCES / "galaxy.yml").read_text())
    info = {field: json.loads(value) for field, value in fields} | {"version": release.version}
    manifest = {"collection_info": info, "file_manifest_file": describe(tree, tree / "FILES.json"), "format": 1}
    write(tree / "MANIFEST.json", json.dumps(manifest, indent=1))
    return write_tar(release, tree, f"minidynamo-cluster-{release.version}.tar.gz", flat=True)
