"""The package's scripts during an upgrade. dpkg runs them on a temporary root, with a mock in place of systemd."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest
from packing.common import DEPLOY, run, write

pytestmark = pytest.mark.skipif(not shutil.which("dpkg"), reason="dpkg is missing")

SYSTEMCTL = """#!/bin/sh
cd "$DPKG_ROOT"
case $* in
*ActiveState*) cat state ;;
cat*) cat unit ;;
*ExecStart*) grep ^ExecStart= run/systemd/system/minidynamo-check.service ;;
start*) cp run/systemd/system/minidynamo-check.service checked; cat mistakes >>run/minidynamo-check.log
    [ ! -s mistakes ] ;;
esac
"""
MISTAKES = "error: the first cure\nerror: the second cure\n"


class Root:
    def __init__(self, folder: Path) -> None:
        self.folder, self.path = folder, folder / "root"
        write(folder / "mocks/systemctl", SYSTEMCTL, 0o755)
        write(folder / "mocks/deb-systemd-invoke", '#!/bin/sh\necho "$@" >>"$DPKG_ROOT/restarts"', 0o755)
        for name in ("getent", "deb-systemd-helper"):
            write(folder / "mocks" / name, "#!/bin/sh", 0o755)
        for name in ("lib/dpkg/updates", "lib/minidynamo", "lib/minidynamo-zookeeper", "log/minidynamo"):
            (self.path / "var" / name).mkdir(parents=True)
        (self.path / "run/systemd/system").mkdir(parents=True)
        self.set(state="active", mistakes="", restarts="", unit=(DEPLOY / "systemd/minidynamo.service").read_text())

    def set(self, **files: str) -> None:
        for name, text in files.items():
            write(self.path / name, text)

    def read(self, name: str) -> str:
        return (self.path / name).read_text()

    def dpkg(self, *words: str | Path) -> subprocess.CompletedProcess[str]:
        options = [f"--root={self.path}", f"--log={self.folder}/log", "--force-script-chrootless,not-root,unsafe-io"]
        path = f"{self.folder}/mocks:{os.environ['PATH']}:/usr/sbin:/sbin"
        return subprocess.run(["dpkg", *options, *words], env={"PATH": path}, capture_output=True, text=True)

    def install(self, version: str) -> subprocess.CompletedProcess[str]:
        """The binary is its version. For 0.7.0: its scripts do nothing that matters here."""
        tree = self.folder / version
        write(tree / "usr/bin/minidynamo", version)
        fields = f"Package: minidynamo\nVersion: {version}\nArchitecture: all\nMaintainer: a\nDescription: a\n"
        write(tree / "DEBIAN/control", fields)
        for script in () if version == "0.7.0" else ("preinst", "postinst", "prerm", "postrm"):
            write(tree / "DEBIAN" / script, (DEPLOY / "debian" / script).read_text(), 0o755)
        (tree / "DEBIAN").chmod(0o755)
        run("dpkg-deb", "-Znone", "--root-owner-group", "--build", tree, self.folder / "package.deb")
        return self.dpkg("--install", self.folder / "package.deb")

    def next_binary(self) -> str:
        """What the server runs at its next start."""
        is_kept = (self.path / "usr/lib/systemd/system/minidynamo.service.d/previous.conf").exists()
        assert is_kept == (self.path / "usr/lib/minidynamo").exists()
        return self.read("usr/lib/minidynamo/previous" if is_kept else "usr/bin/minidynamo")


@pytest.fixture
def root(tmp_path: Path) -> Root:
    root = Root(tmp_path)
    assert root.install("0.7.0").returncode == 0
    return root


def test_a_refused_server_keeps_its_binary_until_the_settings_are_corrected(root: Root) -> None:
    root.set(mistakes=MISTAKES)
    for version in ("0.8.0", "0.8.1"):
        refused = root.install(version)
        assert refused.returncode != 0 and MISTAKES in refused.stderr and "dpkg --configure" in refused.stderr
        assert (root.read("restarts"), root.next_binary()) == ("", "0.7.0")
    root.set(mistakes="")
    assert root.dpkg("--configure", "minidynamo").returncode == 0
    assert "try-restart minidynamo.service" in root.read("restarts") and root.next_binary() == "0.8.1"
    assert not [it for it in (root.path / "run").rglob("*") if it.is_file()]


@pytest.mark.parametrize("state", ["inactive", "failed"])
def test_stopping_a_refused_server_does_not_skip_the_check(root: Root, state: str) -> None:
    root.set(mistakes=MISTAKES)
    root.install("0.8.0")
    root.set(state=state)
    assert root.dpkg("--configure", "minidynamo").returncode != 0 and root.next_binary() == "0.7.0"
    root.set(mistakes="")
    assert root.dpkg("--configure", "minidynamo").returncode == 0 and root.next_binary() == "0.8.0"


def test_the_old_package_ends_a_refused_upgrade(root: Root) -> None:
    root.set(mistakes=MISTAKES)
    root.install("0.8.0")
    assert root.install("0.7.0").returncode == 0
    assert not (root.path / "usr/lib/minidynamo").exists() and root.next_binary() == "0.7.0"


def test_a_stopped_server_does_not_hold_up_the_upgrade(root: Root) -> None:
    root.set(state="inactive", mistakes=MISTAKES)
    assert root.install("0.8.0").returncode == 0 and root.next_binary() == "0.8.0"


def test_the_check_has_the_servers_settings_but_no_effect_on_other_units(root: Root) -> None:
    command = "ExecStart=/usr/bin/numactl -N0 /usr/bin/minidynamo router{} \\\n  $FLAGS\n"
    drop_ins = f"[Unit]\nOnFailure=page.service\n[Service]\nEnvironment=A=b\nExecStart=\n{command.format('')}"
    previous = "[Service]\nBindReadOnlyPaths=/usr/lib/minidynamo/previous:/usr/bin/minidynamo\n"
    root.set(unit=root.read("unit") + drop_ins + previous)
    assert root.install("0.8.0").returncode == 0
    checked = root.read("checked")
    assert all(it in checked for it in ("User=minidynamo", "Environment=A=b", command.format(" --check-config")))
    assert not any(it in checked for it in ("OnFailure", "WantedBy", "previous"))


def test_a_server_behind_a_script_is_neither_started_twice_nor_restarted(root: Root) -> None:
    root.set(unit="[Service]\nExecStart=/usr/local/bin/start-database\n")
    assert "neither checked nor restarted" in root.install("0.8.0").stderr
    assert not (root.path / "checked").exists() and "minidynamo.service" not in root.read("restarts")
