"""The queue and its report. A mistake here could hide a failed test."""

import os
import subprocess

import pytest

from testing import needs, report
from testing.jobs import Job, Queue, run


def shell(name, script, **more):
    return Job(f"crate/lib {name}", ["sh", "-c", script], **more)


def results_of(*jobs):
    return run([Queue(list(jobs), 2)], report.show)


def test_an_error_a_signal_and_a_hang_fail_and_the_rest_still_runs():
    hangs = shell("c", "sleep 1000", max_seconds=0)
    results = results_of(shell("a", "exit 101"), shell("b", "kill -9 $$"), hangs, shell("d", "true"))
    assert len(results) == 4
    assert sorted(report.summarise(results, allows_skips=True)) == ["crate/lib a", "crate/lib b", "crate/lib c"]


def test_a_skip_needs_a_listed_reason():
    lines = "test sigkill::child ... ignored, listed", "test a ... ignored", "SKIPPED: b: no root"
    results = results_of(*(shell("any", f"echo '{line}'") for line in lines))
    assert report.summarise(results, allows_skips=True) == []
    assert [failure.split()[0] for failure in report.summarise(results, allows_skips=False)] == ["a", "b"]


def test_jobs_start_in_order_within_their_places_and_one_runs_alone():
    queue = Queue([Job(name, ["true"], runs_alone=name == "X") for name in "abcXde"], 2)
    seen = []
    while queue.waiting or queue.running:
        queue.step()
        seen.append("".join(it.job.name for it in queue.running))
    assert "".join(dict.fromkeys("".join(seen))) == "abcXde"
    assert max(map(len, seen)) == 2
    assert {names for names in seen if "X" in names} == {"X"}


def test_what_a_job_leaves_behind_is_killed(tmp_path):
    os.mkfifo(tmp_path / "pipe")
    reader = subprocess.Popen(["cat", tmp_path / "pipe"])
    results_of(shell("a", "exec >pipe; sleep 1000 &", folder=tmp_path))
    assert reader.wait(60) == 0


def test_a_program_fails_for_a_test_that_does_not_declare_it(tmp_path):
    [result] = results_of(shell("a", "java -version", variables={"PATH": needs.path_for("raft/lib a", tmp_path)}))
    assert not result.has_passed and "needs.py" in result.output
    assert "without-zookeeper" not in needs.path_for("zookeeper/zookeeper a", tmp_path)


def test_a_group_that_cannot_be_installed_is_named_but_fails_ci(tmp_path, monkeypatch):
    (tmp_path / "scripts").mkdir()
    script = """
        install_prerequisites() { [[ $* == system ]]; }
        missing_packages() { [[ $1 != chromium ]] || echo chromium; }
    """
    (tmp_path / "scripts/prerequisites").write_text(script)
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("MINIDYNAMO_NO_SKIPS", raising=False)
    groups = {"chromium", "helm", "system"}
    assert needs.provide(groups) == {"chromium": "chromium", "helm": "helm, whose installation has failed"}
    monkeypatch.setenv("MINIDYNAMO_NO_SKIPS", "1")
    with pytest.raises(SystemExit):
        needs.provide(groups)
