"""Starting processes, and describing the machine."""

from pathlib import Path

import pytest
from measuring.machine import UNKNOWN, filesystem, first_line, processor
from measuring.processes import started


def test_a_server_is_waited_for_and_ends_with_its_block(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("MINIDYNAMO_PORT", "5")
    with started(["sh", "-c", "printf ready; echo : $MINIDYNAMO_PORT; exec sleep 600"]) as server:
        assert server.until_ready() == "ready:\n"
        server.check_running()
    assert server.returncode is not None


def test_a_server_that_ends_is_reported_with_its_last_lines() -> None:
    with started(["sh", "-c", "echo the port is taken >&2; exit 3"]) as server:
        with pytest.raises(SystemExit, match="did not start\nthe port is taken"):
            server.until_ready()
        server.wait()
        with pytest.raises(SystemExit, match="has ended with 3\nthe port is taken"):
            server.check_running()


def test_a_build_without_optimisation_is_not_measured() -> None:
    command = ["sh", "-c", "echo WARN this build is not optimised >&2; echo ready; exec sleep 600"]
    with pytest.raises(SystemExit, match="not for measuring"), started(command) as server:
        server.until_ready()


def test_a_missing_program_is_named() -> None:
    with pytest.raises(SystemExit, match="/nonexistent/etcd"), started(["/nonexistent/etcd"]):
        pass


def test_files_of_proc_are_read() -> None:
    assert processor("processor\t: 0\nmodel name\t: A: fast one\n\n") == "A: fast one"
    mounts = "/dev/vda / ext4 rw 0 0\ntmpfs /tmp tmpfs rw 0 0\nx /tmpfoo xfs rw 0 0\n"
    kinds = [filesystem(mounts, Path(it)) for it in ("/tmp/a", "/tmp", "/tmpfoo/a", "/var/tmp")]
    assert kinds == ["tmpfs", "tmpfs", "xfs", "ext4"]
    assert processor("") == filesystem("", Path("/")) == UNKNOWN


def test_a_program_is_asked_for_a_line() -> None:
    assert [first_line(it, "a\nb") for it in ("echo", "/nonexistent", "false")] == ["a", UNKNOWN, UNKNOWN]
