"""scripts/install-node, with a folder as the mirror."""

import hashlib
import os
import shutil
import subprocess
from pathlib import Path

import pytest

SCRIPT = Path(__file__).resolve().parents[1] / "install-node"


def write_programs(folder, version):
    (folder / "bin").mkdir(parents=True, exist_ok=True)
    for name in "node", "npm":
        (folder / "bin" / name).write_text(f"#!/bin/sh\necho {version}\n")
        (folder / "bin" / name).chmod(0o755)


@pytest.fixture
def mirror(tmp_path):
    folder = tmp_path / "mirror/latest-v26.x"
    sums = ""
    for cpu in "arm64", "x64":
        name = f"node-v26.1.0-linux-{cpu}"
        write_programs(folder / name, "v26.1.0")
        archive = Path(shutil.make_archive(folder / name, "gztar", folder, name))
        sums += f"{hashlib.sha256(archive.read_bytes()).hexdigest()}  {archive.name}\n"
    (folder / "SHASUMS256.txt").write_text(sums)
    return folder


def install(folder, mirror, present):
    write_programs(folder / "system", present)
    variables = {"PATH": f"{folder}/system/bin:{os.environ['PATH']}", "NODEJS_ORG_MIRROR": mirror.parent.as_uri()}
    command = ["bash", "-euo", "pipefail", "-c", '. "$0"; node --version >&2; install_node; node --version', SCRIPT]
    return subprocess.run(command, cwd=folder, env=variables, capture_output=True, text=True)


def test_a_recent_node_is_used(tmp_path, mirror):
    assert install(tmp_path, mirror, "v27.0.0").stdout == "v27.0.0\n"
    assert not (tmp_path / "target").exists()


def test_an_old_node_gives_way_to_one_download(tmp_path, mirror):
    assert install(tmp_path, mirror, "v18.20.4").stdout == "v26.1.0\n"
    shutil.rmtree(mirror)
    assert install(tmp_path, mirror, "v18.20.4").stdout == "v26.1.0\n"


def test_an_archive_with_a_wrong_checksum_is_refused(tmp_path, mirror):
    write_programs(tmp_path / "other", "v26.6.6")
    for archive in mirror.glob("*.tar.gz"):
        shutil.make_archive(str(archive).removesuffix(".tar.gz"), "gztar", tmp_path, "other")
    done = install(tmp_path, mirror, "v18.20.4")
    assert (done.returncode, done.stdout) == (1, "")
    assert "can't download Node.js 26" in done.stderr
    assert not (tmp_path / "target/node").exists()
