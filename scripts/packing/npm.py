"""The packages for npm: `minidynamo` from deploy/npm, and one with the binary for each platform.

For a registry, the first lists all others as optional dependencies, and npm installs the one that fits the machine.
Otherwise it lists none: `npm ci` fails if one is in no registry, and anybody could publish a package under its name.
"""

import json
import sys
from pathlib import Path
from typing import Any

from .common import DEPLOY, NOTICES, Binary, Release, files_below, write, write_licences, write_tar
from .targets import TARGETS, Target

SOURCES = DEPLOY / "npm"


def package_name(target: Target) -> str:
    return f"minidynamo-{target.system}-{target.npm_cpu}{target.suffix}"


def read_manifest() -> dict[str, Any]:
    return dict(json.loads((SOURCES / "package.json").read_text()))


def pack(release: Release, manifest: dict[str, Any], tree: Path) -> Path:
    write(tree / "package.json", json.dumps(manifest | {"version": release.version}, indent=2) + "\n")
    write_licences(tree)
    return write_tar(release, tree, f"{manifest['name']}-{release.version}.tgz")


def build_main_package(release: Release, for_registry: bool, work: Path) -> Path:
    manifest, tree = read_manifest(), work / "package"
    entries = list(SOURCES.glob("README.md"))
    for pattern in manifest.get("files", ["*"]):
        if not (matches := list(SOURCES.glob(pattern))):
            sys.exit(f"deploy/npm/package.json lists `{pattern}`, which matches no file")
        entries += matches
    for entry in entries:
        for path in files_below(entry) if entry.is_dir() else [entry]:
            content = path.read_bytes()
            write(tree / path.relative_to(SOURCES), content, 0o755 if content.startswith(b"#!") else 0o644)
    if for_registry:
        manifest["optionalDependencies"] = {package_name(target): release.version for target in TARGETS}
    return pack(release, manifest, tree)


def build_platform_package(release: Release, binary: Binary, work: Path) -> Path:
    target, tree = binary.target, work / "package"
    manifest = {
        "name": package_name(target),
        "description": f"The binary of the package minidynamo for {target.system} on {target.npm_cpu}",
        "license": read_manifest()["license"],
        "os": [target.system],
        "cpu": [target.npm_cpu],
        # Yarn would keep the binary in a ZIP file, where it can't run.
        "preferUnplugged": True,
    }
    # On other systems, npm refuses every package with this field.
    if target.system == "linux":
        manifest["libc"] = ["musl" if target.is_static else "glibc"]
    write(tree / "bin/minidynamo", binary.path.read_bytes(), 0o755)
    write(tree / NOTICES, binary.notices)
    return pack(release, manifest, tree)
