"""The command scripts/test, with a shell script as its only test binary."""

import os
import re
import runpy
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from testing import binaries, needs, selection

SCRIPTS = Path(__file__).resolve().parents[1]


def write_script(path: Path, text: str) -> str:
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)
    return str(path)


def run_tests(folder: Path, monkeypatch: pytest.MonkeyPatch, test: str, arguments: str, program: str = "") -> object:
    """Builds `test` and the `program` that it may run. Returns what the runner exits with."""
    target = binaries.Target(folder, "lib", "crate")
    tests = {str(target): write_script(folder / "binary", test)}
    build = binaries.Build(tests, {"server": write_script(folder / "server", program)})
    monkeypatch.setattr(binaries, "all_targets", lambda: [target])
    monkeypatch.setattr(binaries, "build", lambda *_, **__: build)
    monkeypatch.setattr(binaries, "tests_of", lambda *_: ["only"])
    monkeypatch.setattr(needs, "can_install", lambda *_: True)
    monkeypatch.setattr(signal, "signal", lambda *_: None)
    monkeypatch.setattr(sys, "argv", ["run-tests", *arguments.split()])
    monkeypatch.setenv("RUST_TEST_THREADS", "2")
    monkeypatch.chdir(folder)
    try:
        runpy.run_path(str(SCRIPTS / "run-tests"), run_name="__main__")
    except SystemExit as ended:
        return ended.code
    return 0


def test_repeats_run_side_by_side_and_one_failure_counts(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    os.mkfifo(tmp_path / "pipe")
    meet = "if mkdir first; then cat pipe; else echo >pipe; exit 1; fi"
    assert run_tests(tmp_path, monkeypatch, meet, "only --repeat 2 --timeout 60") == f"FAILED: {tmp_path.name}/lib only"
    assert "failed in 1 of 2 runs" in capsys.readouterr().out


def test_the_summary_has_a_panic_from_the_middle_of_a_long_output(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    failing = "seq 1000; echo step; echo thread only panicked at here; echo why; seq 1000; exit 1"
    assert run_tests(tmp_path, monkeypatch, failing, "only")
    summary = capsys.readouterr().out.rpartition("==== ")[2]
    assert "step\nthread only panicked at here\nwhy\n" in summary


def test_each_repeat_that_hangs_is_ended(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    assert run_tests(tmp_path, monkeypatch, "exec sleep 1000", "only --repeat 2 --timeout 1")
    assert len(set(re.findall(r"---- Process (\d+):", capsys.readouterr().out))) == 2


@pytest.mark.parametrize(
    "arguments",
    ["--repeat 0", "--timeout 1m", "--repeat 2 -- --nocapture", "--stage unit only", "--stage none", "--failed only"],
)
def test_wrong_arguments_are_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, arguments: str) -> None:
    assert run_tests(tmp_path, monkeypatch, "true", arguments) == 2


def test_a_failure_is_repeated_on_its_own_binaries_after_another_build(tmp_path, monkeypatch, capsys):
    assert "no run" in run_tests(tmp_path, monkeypatch, "true", "--failed")
    failure = f"FAILED: {tmp_path.name}/lib only"
    test = 'echo "first $($CARGO_BIN_EXE_server)"; false'
    assert run_tests(tmp_path, monkeypatch, test, "only", "echo one") == failure
    assert "scripts/test --failed" in capsys.readouterr().out
    assert run_tests(tmp_path, monkeypatch, "true", "only", "echo two") == 0
    for arguments in "--failed", "--failed --repeat 2":
        assert run_tests(tmp_path, monkeypatch, "true", arguments, "echo two") == failure
        assert "first one" in capsys.readouterr().out


def test_an_interrupted_run_keeps_its_failures(tmp_path, monkeypatch):
    monkeypatch.setattr("testing.report.show", lambda _: sys.exit("interrupted"))
    assert run_tests(tmp_path, monkeypatch, "false", "only") == "interrupted"
    monkeypatch.undo()
    assert run_tests(tmp_path, monkeypatch, "true", "--failed") == f"FAILED: {tmp_path.name}/lib only"


@pytest.mark.parametrize("arguments", ["only", "--quick", "--repeat 2"])
def test_a_skip_fails_each_selection_where_all_must_run(tmp_path, monkeypatch, arguments):
    ignored = "echo 'test only ... ignored'"
    monkeypatch.delenv("MINIDYNAMO_NO_SKIPS", raising=False)
    assert run_tests(tmp_path, monkeypatch, ignored, arguments) == 0
    monkeypatch.setenv("MINIDYNAMO_NO_SKIPS", "1")
    assert "only (skipped" in run_tests(tmp_path, monkeypatch, ignored, arguments)


@pytest.mark.parametrize(("no_skips", "code"), [("", 0), ("1", 1)])
def test_a_skip_in_pytest_fails_where_all_must_run(tmp_path, no_skips, code):
    (tmp_path / "test_it.py").write_text("import pytest\ndef test_a(): pass\ndef test_b(): pytest.skip()\n")
    path = os.pathsep.join([str(SCRIPTS), str(Path(pytest.__file__).parents[1])])
    variables = os.environ | {"MINIDYNAMO_NO_SKIPS": no_skips, "PYTHONPATH": path}
    command = [sys.executable, "-B", "-m", "pytest", "-p", "testing.no_skips"]
    assert subprocess.run(command, cwd=tmp_path, env=variables).returncode == code


def test_each_stage_has_tests_and_each_test_a_stage(monkeypatch):
    monkeypatch.chdir(SCRIPTS.parent)
    assert {it.stage for it in binaries.all_targets()} == set(selection.STAGES)


def test_unit_tests_without_other_programs_start_first():
    seconds = {
        "raft/raft long": 60,
        "raft/lib short": 0,
        "minidynamo/e2e three_machines::alone": 20,
        "minidynamo/e2e dev::long": 90,
        "zookeeper/zookeeper outages::long": 30,
        "minidynamo/e2e failover::unknown": 0,
        "minidynamo/e2e dev::short": 0,
    }
    assert sorted(reversed(seconds), key=lambda it: needs.place_in_queue(it, seconds[it])) == list(seconds)


@pytest.mark.parametrize("stage", ["", "none", "tidy scripts", "tidy\n"])
def test_ci_refuses_what_is_no_stage(stage):
    ended = subprocess.run([SCRIPTS.parent / ".ci/run", stage], capture_output=True, text=True, timeout=60)
    assert ended.returncode == 2
    assert ended.stderr.startswith("there is no stage ") and ended.stderr.count("\n") == 1
