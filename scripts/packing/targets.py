"""The platforms that get packages, with the names that each tool has for them."""

import platform
import sys
from dataclasses import dataclass

OLDEST_GLIBC = (2, 17)
OLDEST_MACOS = (11, 0)


@dataclass(frozen=True)
class Target:
    triple: str
    # As in Python's `sys.platform` and Node.js's `process.platform`.
    system: str
    # As `uname -m` prints it.
    machine: str
    npm_cpu: str
    debian_architecture: str | None
    # Kernels for ARM have pages of 4, 16 or 64 KiB.
    largest_page: int


TARGETS = (
    Target("x86_64-unknown-linux-gnu", "linux", "x86_64", "x64", "amd64", 4 << 10),
    Target("aarch64-unknown-linux-gnu", "linux", "aarch64", "arm64", "arm64", 64 << 10),
    Target("aarch64-apple-darwin", "darwin", "arm64", "arm64", None, 16 << 10),
)


def native_target() -> Target:
    for target in TARGETS:
        if (target.system, target.machine) == (sys.platform, platform.machine()):
            return target
    sys.exit(f"can't build packages on {sys.platform} for {platform.machine()}: use `cargo install` there")


def dotted(version: tuple[int, ...]) -> str:
    return ".".join(map(str, version))
