"""Explains a failure under pytest: the test's errors, what the server did to it, and how to repeat it.

Each test has its own `begin`, and so has each fixture of a wider scope. So a test gets the same choices whether or not
it is the first to need such a fixture. Nothing here fails a test, not even one that stops its server or blocks sockets.
"""

from __future__ import annotations

import os
import re
import shlex
import sys
from collections.abc import Generator, Iterator
from contextlib import contextmanager, suppress
from typing import Any, NamedTuple

import pytest

from ._controls import Status
from ._server import Server

# A longer name might exceed the limit of a control's request.
NAME_CHARACTERS = 4000
# The flags of pytest that choose its configuration.
CONFIGURATION = re.compile(r"-[cop]|--(config-file|override-ini|rootdir|import-mode)(?==|$)")
SHARED_DATA = "It may have changed what earlier tests wrote. Compare with MINIDYNAMO_ROUGH=off."
IGNORE_ERRORS = suppress(Exception, pytest.fail.Exception)


class Answer(NamedTuple):
    """What a server knows about the time since its last `begin`."""

    server: Server
    status: Status
    effects: list[str]
    errors: list[str]


class ReportPlugin:
    def __init__(self) -> None:
        self._servers: list[Server] = []
        # The name of the last `begin`.
        self._name = "collection"
        # Whether a test or a fixture is under way, whose pause a `begin` would end.
        self._is_busy = False
        # What the servers did to the fixtures of wider scopes. A test may fail because of it.
        self._fixtures: dict[str, list[str]] = {}
        # pytest reports a failed teardown after the server's stop.
        self._stopped: list[Answer] = []

    @contextmanager
    def watching(self, server: Server) -> Iterator[None]:
        self._servers.append(server)
        with IGNORE_ERRORS:
            server.begin(self._name)
        yield
        self._servers.remove(server)
        self._stopped += _ask([server])

    @pytest.hookimpl(hookwrapper=True)
    def pytest_runtest_setup(self, item: pytest.Item) -> Iterator[None]:
        self._stopped.clear()
        self._is_busy = False
        # The test's id depends on pytest's root, and so on the arguments.
        self._begin("::".join([os.path.basename(_path(item)), *_titles(item)]))
        yield
        self._is_busy = True

    @pytest.hookimpl(hookwrapper=True)
    def pytest_fixture_setup(self, fixturedef: Any, request: Any) -> Iterator[None]:
        was_busy, self._is_busy = self._is_busy, True
        if was_busy or fixturedef.scope == "function":
            yield
            return
        test, name = self._name, fixturedef.argname
        self._begin(f"fixture {name}")
        yield
        self._fixtures[name] = [line for answer in _ask(self._servers) for line in answer.effects]
        request.addfinalizer(lambda: self._before_teardown(name))
        self._begin(test)
        self._is_busy = False

    @pytest.hookimpl(hookwrapper=True, tryfirst=True)
    def pytest_runtest_makereport(self, item: pytest.Item) -> Generator[None, Any, None]:
        outcome = yield
        with IGNORE_ERRORS:
            report = outcome.get_result()
            if report.failed and (text := self._explain(item)):
                if hasattr(report.longrepr, "addsection"):
                    report.longrepr.addsection("minidynamo", text)
                else:
                    report.sections.append(("minidynamo", text))

    def _begin(self, name: str) -> None:
        self._name = name[:NAME_CHARACTERS].encode(errors="replace").decode()
        for server in self._servers:
            with IGNORE_ERRORS:
                server.begin(self._name)

    def _before_teardown(self, fixture: str) -> None:
        self._fixtures.pop(fixture, None)
        for server in self._servers:
            if server._pauses:
                with IGNORE_ERRORS:
                    server.resume()

    def _explain(self, item: pytest.Item) -> str:
        answers = _ask(self._servers) + self._stopped
        if not answers:
            return ""
        errors = [line for answer in answers for line in answer.errors]
        of_errors = "\n  ".join(["errors of this test:", *errors]) if errors else ""
        return "\n".join(filter(None, [self._effects(item, answers), of_errors]))

    def _effects(self, item: pytest.Item, answers: list[Answer]) -> str:
        fixtures = getattr(item, "fixturenames", ())
        lines = [f"in the fixture {name}, {line}" for name in fixtures for line in self._fixtures.get(name, ())]
        lines += [line for answer in answers for line in answer.effects]
        server = answers[-1].server
        status = answers[-1].status
        is_isolated = item.config.getini("minidynamo_reset") or "minidynamo_fresh" in fixtures
        if not lines:
            doubt = "" if is_isolated else f"\n{SHARED_DATA}"
            return "" if status["rough"] is None else f"rough {status['rough']} did nothing to this test.{doubt}"
        # Without a reset, the choices of plain `rough` depend on the earlier tests.
        runs_alone = is_isolated or status["rough"] is None or status["roughEffects"] is not None
        lines.append(f"Repeat it: {_command(item, server._rough_variables, runs_alone)}")
        if not runs_alone:
            lines.append("The choices depend on the earlier tests of this process, unless you set minidynamo_reset.")
        elif not is_isolated:
            lines.append("If it needs the data or the rules of earlier tests, run those too.")
        return "\n".join(lines)


def _ask(servers: list[Server]) -> list[Answer]:
    answers = []
    for server in servers:
        with IGNORE_ERRORS:
            answers.append(Answer(server, server.status(), server.report(), server.errors()))
    return answers


def _path(item: Any) -> str:
    # pytest 6 has only the second.
    return str(getattr(item, "path", None) or item.fspath)


def _titles(item: pytest.Item) -> list[str]:
    return [node.name for node in item.listchain() if "::" in node.nodeid and node.name != "()"]


def _command(item: pytest.Item, variables: dict[str, str], runs_alone: bool) -> str:
    invocation = item.config.invocation_params
    args = [str(it) for it in invocation.args]
    if runs_alone:
        pairs = zip(["", *args], args)
        args = [it for before, it in pairs if CONFIGURATION.fullmatch(before) or CONFIGURATION.match(it)]
        args.append("::".join([os.path.relpath(_path(item), invocation.dir), *_titles(item)]))
    # Only `python -m pytest` imports from the working directory.
    program = getattr(item.config, "workerinput", {}).get("mainargv", sys.argv)[0]
    words = [os.path.basename(sys.executable), "-m", "pytest"] if program.endswith("__main__.py") else ["pytest"]
    return " ".join([*(f"{name}={_quote(value)}" for name, value in variables.items()), *map(_quote, words + args)])


def _quote(word: str) -> str:
    """Control characters must not reach the terminal."""
    return shlex.quote(word) if word.isprintable() else "$'" + "".join(f"\\x{it:02x}" for it in os.fsencode(word)) + "'"
