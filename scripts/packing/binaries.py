"""Compiles the binaries."""

import json
import os
from pathlib import Path

from .common import Binary, files_below, run
from .elf import check_portable
from .targets import OLDEST_GLIBC, OLDEST_MACOS, Target, dotted
from .toolchain import MUSL_LICENCE, install_zigbuild, standard_library

# Other crates of the workspace would turn on features for tests, such as the mutants.
PRODUCT = ["--locked", "--package=minidynamo"]


def compile_binary(target: Target) -> Binary:
    options = ["--profile", "dist", *PRODUCT, "--message-format=json-render-diagnostics", *standard_library(target)]
    if target.system == "linux":
        # With the debug information, Zig would also strip the names of functions, which backtraces need.
        keep_names = '--config=profile.dist.package.minidynamo.strip="none"'
        triple = target.triple if target.is_static else f"{target.triple}.{dotted(OLDEST_GLIBC)}"
        output = run(install_zigbuild(), "zigbuild", keep_names, *options, "--target", triple)
    else:
        os.environ["MACOSX_DEPLOYMENT_TARGET"] = dotted(OLDEST_MACOS)
        output = run("cargo", "build", *options, "--target", target.triple)
    messages = map(json.loads, output.splitlines())
    path = next(Path(message["executable"]) for message in messages if message.get("executable"))
    if target.system == "linux":
        check_portable(path, target)
    return Binary(target, path, third_party_notices(target))


def third_party_notices(target: Target) -> str:
    """Collects the licences of the crates in the binary. Most of them demand that their text goes with each copy."""
    tree = run("cargo", "tree", *PRODUCT, "--edges=normal,no-proc-macro", "--prefix=none", "--target", target.triple)
    linked = {tuple(line.split()[:2]) for line in tree.splitlines()}
    platform = f"--filter-platform={target.triple}"
    metadata = json.loads(run("cargo", "metadata", "--locked", "--format-version=1", platform))
    crates: list[str] = []
    users: dict[str, list[str]] = {}
    for crate in metadata["packages"]:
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
