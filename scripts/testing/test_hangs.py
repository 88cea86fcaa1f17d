"""The stacks of a test that hangs."""

import os
import re
import sys
from dataclasses import replace
from pathlib import Path

import pytest

from testing import stacks
from testing.jobs import Job, Queue, Running, run, stop

# It has two threads, and a server in another session, which ends with it.
HUNG_TEST = """
import subprocess, threading
server = subprocess.Popen(["cat"], stdin=subprocess.PIPE, start_new_session=True)
threading.Thread(target=threading.Event().wait, daemon=True).start()
with open("ready", "w") as ready:
    ready.write(str(server.pid))
threading.Event().wait()
"""


def write_script(path: Path, text: str) -> None:
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)


def output_of_hung_test(folder: Path) -> str:
    os.mkfifo(folder / "ready")
    running = Running(Job("crate/lib hangs", [sys.executable, "-c", HUNG_TEST], folder))
    try:
        server = int((folder / "ready").read_text())
        running.job = replace(running.job, max_seconds=0)
        result = running.result()
        assert running.process.poll() is not None
    finally:
        stop([running])
    assert result and not result.has_passed
    assert re.findall(r"---- Process (\d+)", result.output) == [str(running.process.pid), str(server)]
    return result.output


def test_all_threads_of_a_test_and_of_its_server_show_their_stacks(tmp_path: Path) -> None:
    output = output_of_hung_test(tmp_path)
    assert len(re.findall(r"(?m)^Thread \d+ .*\n#0 ", output)) == 3, output
    assert "No stacks" not in output


@pytest.mark.parametrize(
    ("gdb", "words"),
    [
        (None, "gdb does not start"),
        ("echo 'ptrace: Operation not permitted.' >&2", "not permitted.\nNo stacks: gdb can't attach"),
    ],
)
def test_a_missing_or_refused_debugger_is_named(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, gdb: str | None, words: str
) -> None:
    if gdb:
        write_script(tmp_path / "gdb", gdb)
    monkeypatch.setattr(stacks, "GDB", [str(tmp_path / "gdb")])
    assert words in output_of_hung_test(tmp_path)


@pytest.mark.parametrize(
    ("limit", "words"), [("MAX_SECONDS_EACH", "did not finish"), ("MAX_SECONDS_IN_ALL", "used up the time")]
)
def test_a_debugger_that_hangs_is_ended(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, limit: str, words: str
) -> None:
    monkeypatch.setattr(stacks, "GDB", ["sh", "-c", "exec sleep 1000"])
    monkeypatch.setattr(stacks, limit, 0.1)
    assert words in output_of_hung_test(tmp_path)


def test_a_cycle_of_locks_fails_a_test_that_exits_with_0() -> None:
    job = Job("crate/lib survives", ["sh", "-c", 'echo "can deadlock" >>"$TEST_LOCK_REPORT"'])
    [result] = run([Queue([job], 1)], lambda _: None)
    assert not result.has_passed
    assert result.output == "can deadlock\n"
