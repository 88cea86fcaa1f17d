"""Finds the binary of this wheel. PATH may lack it, or have another version."""

import platform
from importlib import metadata
from pathlib import Path

PLATFORMS = ["Linux on x86_64", "Linux on aarch64", "Darwin on arm64"]


class StartError(RuntimeError):
    """The server did not start. No process is left."""


def find_binary() -> str:
    here = f"{platform.system()} on {platform.machine()}"
    if here not in PLATFORMS:
        raise _unsupported(here)
    site = Path(__file__).parent.parent
    # `pip install --target` puts it here, and records another place.
    places = [site / "bin" / "minidynamo"]
    for wheel in metadata.distributions(name="minidynamo", path=[str(site)]):
        places += [site / file for file in wheel.files or [] if file.name == "minidynamo"]
    for place in places:
        if place.is_file():
            return str(place.resolve())
    raise StartError("minidynamo: the binary is missing: install the wheel again, with --force-reinstall")


def cannot_run(error: OSError) -> StartError:
    """Explains why the system did not start the binary."""
    has_musl = platform.system() == "Linux" and platform.libc_ver()[0] != "glibc"
    advice = "install the wheel for musllinux" if has_musl else "install the wheel again"
    return StartError(f"minidynamo: can't run the binary ({error}): {advice}")


def _unsupported(name: str) -> StartError:
    return StartError(
        f"minidynamo: there is no binary for {name}: use Linux on x86-64 or ARM64 "
        "(also in WSL 2 or a container), or macOS with Python for ARM64"
    )
