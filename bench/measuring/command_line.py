"""The options that the benchmarks share."""

import argparse
import os
import shutil
import signal
import sys
import tempfile
import tomllib
from collections.abc import Callable
from pathlib import Path

from .processes import progress

ROOT = Path(__file__).resolve().parents[2]
BUILT = str(ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "dist/minidynamo")


def new_parser(name: str, description: str | None) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(f"bench/{name}", description=description, allow_abbrev=False)
    version = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
    parser.add_argument("-V", "--version", action="version", version=f"{name} {version}")
    return parser


def between(kind: Callable[[str], float], least: float, most: float) -> Callable[[str], float]:
    def number(text: str) -> float:
        if not least <= kind(text) <= most:
            raise argparse.ArgumentTypeError(f"`{text}` is not a number from {least} to {most}")
        return kind(text)

    return number


def program(path: str) -> str:
    if not shutil.which(path):
        raise argparse.ArgumentTypeError(f"{path} is no program: run `cargo build --profile dist`, or give a binary")
    return path


def parser_with_binary(description: str | None) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("binary", nargs="?", type=program, default=BUILT, help="(default: that of profile dist)")
    return parser


def add_server_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--directory", type=Path, default=tempfile.gettempdir(), metavar="DIR",
        help="the parent of the servers' temporary data; use a disk, so that syncs have their real cost",
    )
    parser.add_argument("--minidynamo", default=BUILT, metavar="FILE", help="the binary (default: profile dist)")


def apply_server_options(options: argparse.Namespace) -> None:
    if not Path(options.minidynamo).is_file():
        sys.exit(f"{options.minidynamo} is missing: run `cargo build --profile dist`, or correct --minidynamo")
    if not options.directory.is_dir():
        sys.exit(f"{options.directory} is no directory: choose another --directory")
    options.minidynamo = os.path.abspath(options.minidynamo)
    tempfile.tempdir = str(options.directory.resolve())
    # Leaving the open blocks ends each server, and removes its data.
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda *_: sys.exit("interrupted; every server is ended"))


def write_result(path: Path, text: str) -> None:
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
    except OSError as error:
        sys.exit(f"can't write {path}: {error.strerror}")
    progress(f"wrote {path}")
