"""Compiles the binaries."""

import json
import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from .common import Binary, files_below, run
from .elf import check_portable
from .targets import OLDEST_GLIBC, OLDEST_MACOS, Target, dotted
from .toolchain import MUSL_LICENCE, install_zigbuild, standard_library

# Other crates of the workspace would turn on features for tests, such as the mutants.
PRODUCT = ["--locked", "--package=minidynamo"]


def compile_program(target: Target, variables: Mapping[str, str] | None = None) -> Path:
    """Returns cargo's file, which the next build for this target replaces. The variables are for cargo."""
    options = ["--profile", "dist", *PRODUCT, "--message-format=json-render-diagnostics", *standard_library(target)]
    if target.system == "linux":
        # With the debug information, Zig would also strip the names of functions, which backtraces need.
        keep_names = '--config=profile.dist.package.minidynamo.strip="none"'
        triple = target.triple if target.is_static else f"{target.triple}.{dotted(OLDEST_GLIBC)}"
        output = run(install_zigbuild(), "zigbuild", keep_names, *options, "--target", triple, variables=variables)
    else:
        os.environ["MACOSX_DEPLOYMENT_TARGET"] = dotted(OLDEST_MACOS)
        output = run("cargo", "build", *options, "--target", target.triple, variables=variables)
    messages = map(json.loads, output.splitlines())
    return next(Path(message["executable"]) for message in messages if message.get("executable"))


def checked_binary(target: Target, path: Path) -> Binary:
    if target.system == "linux":
        check_portable(path, target)
    return Binary(target, path, third_party_notices(target))


def crates_of(target: Target) -> list[dict[str, Any]]:
    """What `cargo metadata` says of each crate."""
    platform = f"--filter-platform={target.triple}"
    return list(json.loads(run("cargo", "metadata", "--locked", "--format-version=1", platform))["packages"])


def third_party_notices(target: Target) -> str:
    """Collects the licences of the crates in the binary. Most of them demand that their text goes with each copy."""
    tree = run("cargo", "tree", *PRODUCT, "--edges=normal,no-proc-macro", "--prefix=none", "--target", target.triple)
    linked = {tuple(line.split()[:2]) for line in tree.splitlines()}
    crates: list[str] = []
    users: dict[str, list[str]] = {}
    for crate in crates_of(target):
        if crate["source"] is None or (crate["name"], f"v{crate['version']}") not in linked:
            continue
        name = f"{crate['name']} {crate['version']}"
        crates.append(f"{name}: {crate['license']}\n")
        # A crate may bring a C library, which has its licence in a subfolder.
        for path in files_below(Path(crate["manifest_path"]).parent):
            if path.name.upper().startswith(("LICENSE", "LICENCE", "COPYING", "NOTICE")) and path.suffix != ".rs":
                users.setdefault(path.read_text(errors="replace").strip(), []).append(name)
    if target.is_static:
        crates.append("musl: MIT\n")
        users[MUSL_LICENCE.read_text().strip()] = ["musl"]
    texts = [f"\n===== {', '.join(sorted(set(names)))}\n\n{text}\n" for text, names in users.items()]
    return "".join(["The binary contains these libraries. Their licences follow.\n\n", *crates, *texts])
