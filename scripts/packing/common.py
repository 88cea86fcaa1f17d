"""What all packages are made from, and helpers for commands and files."""

import gzip
import os
import subprocess
import sys
import tarfile
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from .targets import Target

ROOT = Path(__file__).resolve().parents[2]
DEPLOY = ROOT / "deploy"
LICENCES = ("LICENSE-APACHE", "LICENSE-MIT")
NOTICES = "THIRD-PARTY-LICENSES"


@dataclass(frozen=True)
class Binary:
    target: Target
    path: Path
    # The licences of the libraries in it.
    notices: str


@dataclass(frozen=True)
class Release:
    version: str
    # That of the last commit, so that equal inputs give equal files.
    time: int
    # Packages for tests are not compressed, because that takes long for a debug binary.
    compressed: bool


def run(*command: str | Path, cwd: Path = ROOT, variables: Mapping[str, str] | None = None) -> str:
    """Returns what a command prints. Exits if it fails. The variables are added to its environment."""
    environment = {**os.environ, **(variables or {})}
    try:
        done = subprocess.run(command, cwd=cwd, env=environment, stdout=subprocess.PIPE, text=True)
    except OSError as error:
        sys.exit(f"can't run {command[0]}: {error.strerror}; `scripts/release --help` says what it needs")
    if done.returncode != 0:
        sys.exit(f"{done.stdout}`{' '.join(map(str, command))}` failed with exit code {done.returncode}")
    return done.stdout


def write(path: Path, content: str | bytes, mode: int = 0o644) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(content.encode() if isinstance(content, str) else content)
    path.chmod(mode)


def compress(path: Path) -> None:
    write(path.with_name(f"{path.name}.gz"), gzip.compress(path.read_bytes(), mtime=0))
    path.unlink()


def files_below(folder: Path) -> list[Path]:
    return sorted(path for path in folder.rglob("*") if path.is_file())


def write_licences(folder: Path) -> None:
    for name in LICENCES:
        write(folder / name, (ROOT / name).read_bytes())


def write_tar(release: Release, folder: Path, name: str, flat: bool = False) -> Path:
    """Packs a folder, or with `flat` its content, into a file beside it. The options of tar differ on macOS."""

    def reproducible(entry: tarfile.TarInfo) -> tarfile.TarInfo:
        entry.uid = entry.gid = 0
        entry.uname = entry.gname = "root"
        entry.mtime = release.time
        return entry

    path = folder.with_name(name)
    with (
        gzip.GzipFile(path, "wb", compresslevel=6 if release.compressed else 0, mtime=0) as stream,
        tarfile.open(fileobj=stream, mode="w") as archive,
    ):
        for part in sorted(folder.iterdir()) if flat else [folder]:
            archive.add(part, part.name, filter=reproducible)
    return path
