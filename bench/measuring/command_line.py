"""The options that the benchmarks share."""

import argparse
import fnmatch
import os
import shutil
import signal
import sys
import tempfile
import tomllib
from collections.abc import Callable, Sequence
from pathlib import Path

from .processes import progress

ROOT = Path(__file__).resolve().parents[2]
BUILT = str(ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "dist/minidynamo")
BINARY_HELP = "the binary to run (default: that of profile dist)"
ONLY_HELP = "only the rows with this name, in which * stands for any text; may be repeated. A wrong name lists all"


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
    # Some commands run in another directory.
    return os.path.abspath(path) if os.sep in path else path


def parser_with_binary(description: str | None) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("first", nargs="?", metavar="BINARY", help="the same as --binary")
    parser.add_argument("--binary", metavar="FILE", help=BINARY_HELP)
    return parser


def parse_with_binary(parser: argparse.ArgumentParser) -> argparse.Namespace:
    """For `parser_with_binary`. Beside --binary, the first argument is the `other` binary, if the command takes one."""
    options = parser.parse_args()
    try:
        if options.binary and options.first:
            if "other" not in options or options.other:
                parser.error("the binary is given twice: leave out --binary or the first argument")
            options.other = program(options.first)
        options.binary = program(next(it for it in (options.binary, options.first, BUILT) if it is not None))
    except argparse.ArgumentTypeError as error:
        parser.error(str(error))
    return options


def add_server_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--directory", type=Path, default=tempfile.gettempdir(), metavar="DIR",
        help="the parent of the servers' temporary data; use a disk, so that syncs have their real cost",
    )
    parser.add_argument("--binary", "--minidynamo", default=BUILT, metavar="FILE", help=BINARY_HELP)


def apply_server_options(options: argparse.Namespace) -> None:
    if not shutil.which(os.path.abspath(options.binary)):
        sys.exit(f"{options.binary} is no program: run `cargo build --profile dist`, or correct --binary")
    if not options.directory.is_dir():
        sys.exit(f"{options.directory} is no directory: choose another --directory")
    options.binary = os.path.abspath(options.binary)
    tempfile.tempdir = str(options.directory.resolve())
    # Leaving the open blocks ends each server, and removes its data.
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda *_: sys.exit("interrupted; every server is ended"))


def named(names: Sequence[str], patterns: Sequence[str]) -> list[str]:
    """The names that match a pattern of --only, or all without one."""
    for pattern in patterns:
        if not fnmatch.filter(names, pattern):
            sys.exit("\n".join([f"no row is named `{pattern}`; there are:", *names]))
    return [name for name in names if not patterns or any(fnmatch.fnmatch(name, it) for it in patterns)]


def write_result(path: Path, text: str) -> None:
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
    except OSError as error:
        sys.exit(f"can't write {path}: {error.strerror}")
    progress(f"wrote {path}")
