"""Reads what a Linux binary needs from its system. readelf reads the binaries of any architecture."""

import re
import sys
from pathlib import Path

from .common import run
from .targets import OLDEST_GLIBC, Target, dotted


def needed_glibc(binary: Path) -> tuple[int, ...]:
    """Returns the highest version of glibc that a symbol needs, but at least the oldest supported one."""
    versions = re.findall(r"\bGLIBC_(\d+)\.(\d+)", run("readelf", "--wide", "--version-info", binary))
    return max([OLDEST_GLIBC, *((int(major), int(minor)) for major, minor in versions)])


def shared_libraries(binary: Path) -> list[str]:
    return re.findall(r"\(NEEDED\).*\[(.+)\]", run("readelf", "--wide", "--dynamic", binary))


def other_libraries(binary: Path) -> list[str]:
    """Returns the shared libraries that are no part of glibc."""
    of_glibc = r"ld-linux-|lib(c|dl|m|pthread|resolv|rt|util)\.so"
    return [name for name in shared_libraries(binary) if not re.match(of_glibc, name)]


def rust_functions(binary: Path) -> set[str]:
    """Returns their mangled names, without the endings that LLVM adds."""
    return set(re.findall(r"(?m) FUNC .* (_R\w+)", run("readelf", "--wide", "--symbols", binary)))


def check_portable(binary: Path, target: Target) -> None:
    """Exits if a supported system could not load the binary."""
    if target.is_static and (libraries := shared_libraries(binary)):
        sys.exit(f"{binary} needs {', '.join(libraries)}, but must be static")
    if (glibc := needed_glibc(binary)) > OLDEST_GLIBC:
        sys.exit(f"{binary} needs glibc {dotted(glibc)}, but must run with {dotted(OLDEST_GLIBC)}")
    if libraries := other_libraries(binary):
        sys.exit(f"{binary} needs {', '.join(libraries)}, but must run with glibc alone")
    alignments = re.findall(r"(?m)^ *LOAD .* (0x\w+)$", run("readelf", "--wide", "--segments", binary))
    if min(int(alignment, 16) for alignment in alignments) < target.largest_page:
        sys.exit(f"{binary} is not aligned for kernels with pages of {target.largest_page >> 10} KiB")
