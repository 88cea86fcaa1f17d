"""`minidynamo_reset`: each test begins with the seed, and with what the fixtures of wider scopes have written.

The snapshots form a stack of levels. The lowest has the seed and the writes during the collection. A fixture of a
class, module, package or session that uses the server adds a level, which lasts until the fixture ends.
"""

from __future__ import annotations

import itertools
from collections.abc import Callable, Generator, Iterator
from dataclasses import dataclass, field
from typing import Any

import pytest

from ._controls import ControlError
from ._server import Server

SETTLE_TIMEOUT = 20


@dataclass
class Level:
    snapshot: str
    # Fixtures that end together share a level, because the server limits the snapshots.
    owner: object = None
    fixtures: set[object] = field(default_factory=set)
    handlers: dict[str, Any] = field(default_factory=dict)


class ResetPlugin:
    def __init__(self, server: Server, warn: Callable[[str], None]) -> None:
        self._server, self._warn = server, warn
        self._levels = [Level("minidynamo-level-0")]
        # Whether the server's state belongs into the top level, whose snapshot lacks it.
        self._is_unsaved = True
        # Whether a test or a fixture runs, whose data a reset would take away.
        self._is_busy = False

    @pytest.fixture(autouse=True)
    def _minidynamo_reset(self) -> Iterator[None]:
        """Follows the fixtures of wider scopes, and precedes the project's other fixtures."""
        self._restore()
        self._is_busy = True
        yield
        self._is_busy = False

    @pytest.hookimpl(hookwrapper=True)
    def pytest_fixture_setup(self, fixturedef: Any, request: Any) -> Generator[None, Any, None]:
        if fixturedef.scope == "function":
            yield
            return
        # Only `getfixturevalue` sets up a fixture in the middle of a test or of another fixture.
        was_busy = self._is_busy
        if not was_busy:
            self._restore()
        before = self._activity()
        # Finalizers run in reverse, so this one follows the fixture's teardown, and the one below precedes it.
        request.addfinalizer(lambda: self._leave(fixturedef))
        self._is_busy = True
        yield
        self._is_busy = was_busy
        if self._activity() != before:
            self._enter(fixturedef, object() if hasattr(request, "param") else request.node)
            request.addfinalizer(self._before_teardown)
            self._save()
        elif not was_busy:
            # It may have written past DynamoDB's port, as `minidynamo import` does.
            self._is_unsaved = True

    def _activity(self) -> object:
        """Changes when somebody uses the server."""
        calls = self._server.calls()
        return len(calls) + calls.dropped, self._server._changes

    def _enter(self, fixture: object, owner: object) -> None:
        if self._levels[-1].owner is not owner:
            taken = {level.snapshot for level in self._levels}
            names = (f"minidynamo-level-{number}" for number in itertools.count())
            self._levels.append(Level(next(name for name in names if name not in taken), owner))
        self._levels[-1].fixtures.add(fixture)

    def _before_teardown(self) -> None:
        """The teardown finds the fixture's data, and none of the last test's faults."""
        if not (self._is_busy or self._is_unsaved):
            self._restore()

    def _leave(self, fixture: object) -> None:
        for level in self._levels:
            if fixture in level.fixtures:
                level.fixtures.remove(fixture)
                # A later fixture that goes on has this one's writes in its snapshot. Only the teardown removes them.
                self._is_unsaved = bool(self._levels[-1].fixtures) and not self._is_busy
        self._levels[1:] = [level for level in self._levels[1:] if level.fixtures]

    def _save(self) -> None:
        try:
            # The snapshot must have what the functions do with the writes.
            self._server.settle(SETTLE_TIMEOUT)
        except ControlError as error:
            self._warn(str(error).replace("minidynamo: ", "minidynamo: settle has failed after a fixture: ", 1))
        self._server.snapshot(self._levels[-1].snapshot)
        self._levels[-1].handlers = dict(self._server._functions.handlers)
        self._is_unsaved = False

    def _restore(self) -> None:
        if self._is_unsaved:
            self._save()
        self._server.reset(self._levels[-1].snapshot)
        self._server._functions.handlers = dict(self._levels[-1].handlers)
