"""Compiles the binaries.

For Linux, Zig compiles the C libraries and links. It has the symbols of old versions of glibc, for each architecture.
Given a target, it uses only the instructions that all its processors have, as rustc does.
"""

import json
import os
import sys
from pathlib import Path

from .common import ROOT, Binary, files_below, run
from .elf import check_portable
from .targets import OLDEST_GLIBC, OLDEST_MACOS, Target, dotted

CARGO_ZIGBUILD = "0.24.1"
ZIG = "0.15.2"


def check_installed(target: Target) -> None:
    folder = Path(run("rustc", "--print=target-libdir", "--target", target.triple).strip())
    if not any(folder.glob("libstd-*")):
        sys.exit(f"Rust lacks the standard library for {target.triple}: run `rustup target add {target.triple}`")


def install_zigbuild() -> Path:
    """Returns the program cargo-zigbuild, and sets the variables by which it finds Zig."""
    tools = ROOT / f"target/zigbuild-{CARGO_ZIGBUILD}-{ZIG}"
    if not (tools / "installed").exists():
        pip = [sys.executable, "-m", "pip", "install", "--quiet", "--disable-pip-version-check"]
        run(*pip, "--upgrade", "--target", tools, f"cargo-zigbuild=={CARGO_ZIGBUILD}", f"ziglang=={ZIG}")
        (tools / "installed").touch()
    os.environ.update(CARGO_ZIGBUILD_PYTHON_PATH=sys.executable, PYTHONPATH=str(tools))
    return tools / "bin/cargo-zigbuild"


def compile_binary(target: Target) -> Binary:
    options = ["--profile", "dist", "--locked", "--message-format=json-render-diagnostics", "--target"]
    if target.system == "linux":
        # With the debug information, Zig would also strip the names of functions, which backtraces need.
        keep_names = '--config=profile.dist.package.minidynamo.strip="none"'
        output = run(install_zigbuild(), "zigbuild", keep_names, *options, f"{target.triple}.{dotted(OLDEST_GLIBC)}")
    else:
        os.environ["MACOSX_DEPLOYMENT_TARGET"] = dotted(OLDEST_MACOS)
        output = run("cargo", "build", *options, target.triple)
    messages = map(json.loads, output.splitlines())
    path = next(Path(message["executable"]) for message in messages if message.get("executable"))
    if target.system == "linux":
        check_portable(path, target)
    return Binary(target, path, third_party_notices(target))


def third_party_notices(target: Target) -> str:
    """Collects the licences of the crates in the binary. Most of them demand that their text goes with each copy."""
    tree = run("cargo", "tree", "--locked", "--edges=normal,no-proc-macro", "--prefix=none", "--target", target.triple)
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
    texts = [f"\n===== {', '.join(sorted(set(names)))}\n\n{text}\n" for text, names in users.items()]
    return "".join(["The binary contains these libraries. Their licences follow.\n\n", *crates, *texts])
