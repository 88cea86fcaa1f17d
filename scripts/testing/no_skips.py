"""A plugin for pytest (`-p testing.no_skips`): a skipped test fails the run where all tests must run."""

import pytest

from .needs import may_skip


def pytest_sessionfinish(session: pytest.Session) -> None:
    reporter = session.config.pluginmanager.get_plugin("terminalreporter")
    assert reporter is not None
    skipped = reporter.stats.get("skipped", []) + reporter.stats.get("xfailed", [])
    if skipped and not may_skip():
        for report in skipped:
            reporter.write_line(f"\nFAILED: {report.nodeid}: this run allows no skip")
        session.exitstatus = pytest.ExitCode.TESTS_FAILED
