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

    @property
    def is_static(self) -> bool:
        """Whether the binary contains its C library, musl. It then runs on every Linux."""
        return self.triple.endswith("-musl")

    @property
    def suffix(self) -> str:
        """Ends the names of its archive and its package for npm."""
        return "-musl" if self.is_static else ""


TARGETS = (
    Target("x86_64-unknown-linux-gnu", "linux", "x86_64", "x64", "amd64", 4 << 10),
    Target("aarch64-unknown-linux-gnu", "linux", "aarch64", "arm64", "arm64", 64 << 10),
    Target("aarch64-apple-darwin", "darwin", "arm64", "arm64", None, 16 << 10),
    Target("x86_64-unknown-linux-musl", "linux", "x86_64", "x64", None, 4 << 10),
    Target("aarch64-unknown-linux-musl", "linux", "aarch64", "arm64", None, 64 << 10),
)


def runs_here(target: Target) -> bool:
    has_library = target.system != "linux" or target.is_static or platform.libc_ver()[0] == "glibc"
    return has_library and (target.system, target.machine) == (sys.platform, platform.machine())


def native_target() -> Target:
    for target in TARGETS:
        if runs_here(target):
            return target
    sys.exit(f"can't build packages on {sys.platform} for {platform.machine()}: use `cargo install` there")


def dotted(version: tuple[int, ...]) -> str:
    return ".".join(map(str, version))
