"""What cargo compiles again in the shared build, for a small workspace."""

import json
import os
import shutil
import subprocess
from pathlib import Path

import pytest

from testing import shared_build

ALL = {"base", "top", "apart"}
LONG_AGO = (1_000_000, 1_000_000)
FILES = {
    "Cargo.toml": '[workspace]\nresolver = "3"\nmembers = ["crates/*"]\n',
    ".gitignore": "/target\n",
    "crates/base/Cargo.toml": '[package]\nname = "base"\nedition = "2024"\n',
    "crates/base/src/lib.rs": 'pub const PAGE: &str = include_str!("../../../docs/included.txt");\n',
    "crates/top/Cargo.toml": '[package]\nname = "top"\nedition = "2024"\n[dependencies]\nbase.path = "../base"\n',
    "crates/top/src/lib.rs": "pub use base::PAGE;\n",
    "crates/apart/Cargo.toml": '[package]\nname = "apart"\nedition = "2024"\n',
    "crates/apart/src/lib.rs": "",
    "crates/apart/build.rs": 'fn main() { println!("cargo::rerun-if-changed=../../proto"); }\n',
    "docs/included.txt": "one\n",
    "docs/other.txt": "one\n",
    "proto/api.proto": "",
    str(shared_build.WRAPPER): '#!/bin/sh\nexec "$@"\n',
}


def git(checkout, *arguments):
    command = ["git", "-c", "user.name=a", "-c", "user.email=a@example.org", *arguments]
    return subprocess.check_output(command, cwd=checkout, text=True)


def commit(checkout):
    git(checkout, "init", "--quiet")
    git(checkout, "add", "--all")
    git(checkout, "commit", "--quiet", "--allow-empty", "--message=a")


def build():
    return shared_build.SharedBuild("test")


def compiled(checkout):
    """Builds the checkout. Returns the crates that were not fresh."""
    build().update(checkout)
    command = ["cargo", "build", "--locked", "--message-format=json"]
    variables = build().variables(is_incremental=False, is_optimised=True)
    messages = map(json.loads, subprocess.check_output(command, cwd=build().source, env=variables).splitlines())
    return {Path(it["manifest_path"]).parent.name for it in messages if it.get("fresh") is False}


@pytest.fixture
def checkout(tmp_path, monkeypatch):
    """It is built, and has no repository."""
    monkeypatch.setenv("CARGO_BUILD_BUILD_DIR", str(tmp_path / "build"))
    checkout = tmp_path / "a checkout"
    for name, text in FILES.items():
        (checkout / name).parent.mkdir(parents=True, exist_ok=True)
        (checkout / name).write_text(text)
    (checkout / shared_build.WRAPPER).chmod(0o755)
    subprocess.run(["cargo", "generate-lockfile", "--offline"], cwd=checkout, check=True)
    assert compiled(checkout) == ALL
    return checkout


def test_a_new_clone_with_new_dates_compiles_nothing(checkout, tmp_path):
    commit(checkout)
    compiled(checkout)
    git(tmp_path, "clone", "--quiet", checkout, "clone")
    assert compiled(tmp_path / "clone") == set()
    assert compiled(checkout) == set()


@pytest.mark.parametrize(
    ("name", "crates"),
    [
        ("crates/top/src/lib.rs", {"top"}),
        ("docs/included.txt", {"base", "top"}),
        ("docs/other.txt", set()),
        ("proto/new.proto", {"apart"}),
        (str(shared_build.WRAPPER), ALL),
    ],
)
def test_a_change_with_an_old_date_compiles_exactly_its_readers(checkout, name, crates):
    with (checkout / name).open("a") as file:
        file.write("\n")
    os.utime(checkout / name, LONG_AGO)
    os.utime((checkout / name).parent, LONG_AGO)
    assert compiled(checkout) == crates
    assert compiled(checkout) == set()


def test_what_is_removed_is_gone(checkout):
    commit(checkout)
    shutil.rmtree(checkout / "crates/apart")
    subprocess.run(["cargo", "generate-lockfile", "--offline"], cwd=checkout, check=True)
    assert compiled(checkout) <= {"base", "top"}
    (checkout / "docs/included.txt").unlink()
    with pytest.raises(subprocess.CalledProcessError):
        compiled(checkout)


def test_a_file_and_a_folder_can_change_places(checkout):
    (checkout / "docs/other.txt").unlink()
    (checkout / "docs/other.txt").mkdir()
    (checkout / "docs/other.txt/inner").write_text("two")
    shutil.rmtree(checkout / "proto")
    (checkout / "proto").write_text("three")
    build().update(checkout)
    assert (build().source / "docs/other.txt/inner").read_text() == "two"
    assert (build().source / "proto").read_text() == "three"


def test_the_copy_names_the_commit_of_the_checkout(checkout):
    # Without a commit, no crate has read the file that names it. So the first one compiles all.
    for crates in ALL, set():
        commit(checkout)
        assert compiled(checkout) == crates
        assert git(build().source, "rev-parse", "HEAD") == git(checkout, "rev-parse", "HEAD")
    shutil.rmtree(checkout / ".git")
    compiled(checkout)
    assert shared_build.git(build().source, "rev-parse", "HEAD") is None
