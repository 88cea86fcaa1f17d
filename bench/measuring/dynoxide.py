"""Installs Dynoxide, the emulator of DynamoDB that the benchmarks compare with."""

import argparse
import shutil
import subprocess
import sys

from .command_line import ROOT

PACKAGE, VERSION = "@dynoxide/linux-x64", "1.2.1"
PREFIX = ROOT / "target/dynoxide"


def add_dynoxide_option(parser: argparse.ArgumentParser) -> None:
    meaning = f"the program `dynoxide` (default: installs {VERSION} from npm below target)"
    parser.add_argument("--dynoxide", metavar="FILE", help=meaning)


def installed_dynoxide() -> str:
    program = PREFIX / "node_modules" / PACKAGE / "dynoxide"
    npm = ["npm", "install", "--prefix", str(PREFIX), "--no-save", f"{PACKAGE}@{VERSION}"]
    if not program.exists() and (not shutil.which("npm") or subprocess.call(npm, stdout=sys.stderr)):
        sys.exit("can't install Dynoxide with npm: give --dynoxide")
    return str(program)


if __name__ == "__main__":
    print(installed_dynoxide())
