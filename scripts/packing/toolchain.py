"""What cargo needs for another target: Zig, and Rust's standard library.

Zig compiles the C libraries and links. It has musl, the symbols of old versions of glibc, and the basic headers of
macOS. Given a target, it uses only the instructions that all its processors have, as rustc does.
"""

import os
import shutil
import sys
from pathlib import Path

from .common import ROOT, run
from .targets import Target

CARGO_ZIGBUILD = "0.24.1"
ZIG = "0.15.2"
TOOLS = ROOT / f"target/zigbuild-{CARGO_ZIGBUILD}-{ZIG}"
MUSL_LICENCE = TOOLS / "ziglang/lib/libc/musl/COPYRIGHT"
SOURCES = "lib/rustlib/src/rust/library"


def install_zigbuild() -> Path:
    """Returns the program cargo-zigbuild, and sets the variables by which it finds Zig."""
    if not (TOOLS / "installed").exists():
        pip = [sys.executable, "-m", "pip", "install", "--quiet", "--disable-pip-version-check"]
        run(*pip, "--upgrade", "--target", TOOLS, f"cargo-zigbuild=={CARGO_ZIGBUILD}", f"ziglang=={ZIG}")
        (TOOLS / "installed").touch()
    os.environ.update(CARGO_ZIGBUILD_PYTHON_PATH=sys.executable, PYTHONPATH=str(TOOLS))
    return TOOLS / "bin/cargo-zigbuild"


def library_folder(target: Target) -> Path:
    """Where rustup puts the target's standard library."""
    return Path(run("rustc", "--print=target-libdir", "--target", target.triple).strip())


def standard_library(target: Target) -> list[str]:
    """Returns the options with which cargo gets the target's standard library.

    If rustup has not installed it, cargo compiles it from conda-forge's copy of its sources. That is an unstable
    feature of cargo, so this also sets the variables that allow it.
    """
    if any(library_folder(target).glob("libstd-*")):
        return []
    version = run("rustc", "--version").split()[1]
    prefix = ROOT / f"target/rust-src-{version}"
    if not (prefix / SOURCES).exists():
        if not shutil.which("micromamba"):
            sys.exit(f"Rust lacks the standard library for {target.triple}: run `rustup target add {target.triple}`")
        run("micromamba", "create", "-qy", "-p", prefix, "-c", "conda-forge", "--no-deps", f"rust-src={version}")
    os.environ["RUSTC_BOOTSTRAP"] = "1"
    # Otherwise cargo looks for the sources only in the compiler's own folder.
    os.environ["__CARGO_TESTS_ONLY_SRC_ROOT"] = str(prefix / SOURCES)
    options = ["-Zbuild-std"]
    if target.is_static:
        # The start-up files of musl come with rustup's target. Zig has its own.
        options.append(f'--config=target.{target.triple}.rustflags=["-Clink-self-contained=no"]')
    return options
