"""Installs Dynoxide, the emulator of DynamoDB that the benchmarks compare with."""

import argparse
import shutil
import subprocess
import sys

from .command_line import ROOT

# The crate has its own numbers: this is Dynoxide 1.5.0.
CRATE, VERSION = "dynoxide-rs", "3.2.0"
# The server, without the commands that the benchmarks don't call.
FEATURES = "native-sqlite,http-server,cli"
PREFIX = ROOT / "target/dynoxide"


def add_dynoxide_option(parser: argparse.ArgumentParser) -> None:
    meaning = f"the program `dynoxide` (default: builds {CRATE} {VERSION} below target)"
    parser.add_argument("--dynoxide", metavar="FILE", help=meaning)


def installed_dynoxide() -> str:
    """Cargo does nothing if this version is there."""
    install = ["cargo", "install", "--quiet", "--locked", "--root", str(PREFIX), f"{CRATE}@{VERSION}"]
    install += ["--no-default-features", "--features", FEATURES]
    if not shutil.which("cargo") or subprocess.call(install, stdin=subprocess.DEVNULL, stdout=sys.stderr):
        sys.exit("can't install Dynoxide with cargo: give --dynoxide")
    return str(PREFIX / "bin/dynoxide")


if __name__ == "__main__":
    print(installed_dynoxide())
