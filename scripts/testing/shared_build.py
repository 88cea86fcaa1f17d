"""The build that CI, scripts/test and all checkouts of a user share.

Cargo compiles a crate again if a file that the crate reads is newer than the crate's last build. The times of a
checkout don't fit that rule: a new clone has only new files, and an archive brings changed files with old dates. So
cargo works on a copy of the checkout. A run rewrites just the files of the copy whose content differs. Their times then
tell the truth, and cargo itself knows what each crate reads.
"""

import fcntl
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import IO

WRAPPER = Path("scripts/optimising-rustc")
HEAD = Path(".git/HEAD")


class SharedBuild:
    """A copy of the checkout, cargo's output for it, and a lock for both."""

    def __init__(self, name: str) -> None:
        cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
        # Plain cargo may use this folder itself, and goes by the times of a checkout.
        parent = Path(os.environ.get("CARGO_BUILD_BUILD_DIR") or cache / "minidynamo/build")
        self.folder = parent.absolute() / name
        # The copy, in which cargo runs.
        self.source = self.folder / "source"
        self.lock: IO[str] | None = None

    def variables(self, is_incremental: bool, is_optimised: bool = False) -> dict[str, str]:
        """Cargo's environment. The kinds of builds differ only in our crates, so they share the dependencies."""
        output = str(self.folder / "target")
        chosen = {"CARGO_TARGET_DIR": output, "CARGO_BUILD_BUILD_DIR": output}
        if not is_incremental:
            # For a build of everything, these only cost time. A panic still names its line.
            chosen |= {"CARGO_INCREMENTAL": "0", "CARGO_PROFILE_DEV_DEBUG": "false"}
        if is_optimised:
            chosen["RUSTC_WORKSPACE_WRAPPER"] = str(self.source / WRAPPER)
        return os.environ | chosen

    def enter(self) -> None:
        """Gives the build to this process until it ends, and makes the copy equal to the working directory."""
        if self.lock:
            return
        self.source.mkdir(parents=True, exist_ok=True)
        self.lock = (self.folder / "lock").open("w")
        try:
            fcntl.flock(self.lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            print(f"Waiting for another run that uses {self.folder}", file=sys.stderr, flush=True)
            fcntl.flock(self.lock, fcntl.LOCK_EX)
        self.update(Path())

    def update(self, checkout: Path) -> None:
        copy = self.source
        names = set(files_of(checkout))
        remove_others(copy, names)
        for name in names - {WRAPPER}:
            if differs(checkout / name, copy / name):
                replace(checkout / name, copy / name)

        # Cargo does not notice these two changes. They come after the cleaning, so a run that is killed repeats it.
        commit = git(checkout, "rev-parse", "--verify", "HEAD")
        has_new_wrapper = differs(checkout / WRAPPER, copy / WRAPPER)
        has_first_commit = commit is not None and not (copy / HEAD).exists()
        if has_new_wrapper or has_first_commit:
            clean = ["cargo", "clean", "--quiet", "--locked", "--workspace"]
            if subprocess.run(clean, cwd=copy, env=self.variables(is_incremental=False)).returncode != 0:
                sys.exit(1)
        if has_new_wrapper:
            replace(checkout / WRAPPER, copy / WRAPPER)
        set_commit(copy, commit)


PRODUCT = SharedBuild("shared")
# The checks of text neither wait for a run of other tests, nor rewrite files in its copy.
TIDY = SharedBuild("tidy")


def git(checkout: Path, *arguments: str) -> bytes | None:
    """None without git or a repository. Unpacked sources may lie in the checkout of another project."""
    if not shutil.which("git"):
        return None
    ended = subprocess.run(["git", "--git-dir=.git", *arguments], cwd=checkout, capture_output=True)
    return ended.stdout if ended.returncode == 0 else None


def files_of(checkout: Path) -> Iterator[Path]:
    """All that git does not ignore."""
    listed = git(checkout, "ls-files", "-z", "--cached", "--others", "--exclude-standard")
    if listed is None:
        names = files_below(checkout, without={".git", "target", "__pycache__"})
    else:
        names = (Path(os.fsdecode(name)) for name in listed.split(b"\0"))
    return (name for name in names if (checkout / name).is_file())


def files_below(top: Path, without: set[str]) -> Iterator[Path]:
    for parent, folders, files in os.walk(top):
        folders[:] = set(folders) - without
        yield from (Path(parent, file).relative_to(top) for file in files)


def remove_others(copy: Path, names: set[Path]) -> None:
    """Empty folders go too, because cargo would take one in `crates` for a broken crate."""
    folders = {parent for name in names for parent in name.parents}
    for parent in sorted(folders):
        if not (copy / parent).is_dir():
            continue
        for path in (copy / parent).iterdir():
            name = path.relative_to(copy)
            if not path.is_dir():
                if name not in names:
                    path.unlink()
            elif name not in folders and name != HEAD.parent:
                shutil.rmtree(path)


def differs(original: Path, copy: Path) -> bool:
    if not copy.exists() or os.access(original, os.X_OK) != os.access(copy, os.X_OK):
        return True
    return original.read_bytes() != copy.read_bytes()


def replace(original: Path, copy: Path) -> None:
    """The new file has the present time."""
    copy.parent.mkdir(parents=True, exist_ok=True)
    copy.unlink(missing_ok=True)
    shutil.copy(original, copy)


def set_commit(copy: Path, commit: bytes | None) -> None:
    """`minidynamo --version` asks git for the commit. So the copy gets a repository that has only that name."""
    if commit is None:
        shutil.rmtree(copy / HEAD.parent, ignore_errors=True)
        return
    for name in "objects", "refs":
        (copy / HEAD.parent / name).mkdir(parents=True, exist_ok=True)
    if not (copy / HEAD).exists() or (copy / HEAD).read_bytes() != commit:
        (copy / HEAD).write_bytes(commit)
