"""The fixtures for pytest. It loads this module in every project, so nothing happens until a project asks."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack

import pytest

from . import Server, StartError, start
from ._environment import ACCOUNT, client_variables

_autostarted: dict[pytest.Config, Server] = {}


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addini("minidynamo_seed", "files or folders that each server imports, relative to this file", type="args")
    parser.addini("minidynamo_args", "more arguments for `minidynamo local`", type="args")
    parser.addini("minidynamo_timeout", "how many seconds the start of a server may take", default="60")
    parser.addini("minidynamo_autostart", "start the server before any import of tests", type="bool", default=False)


def pytest_load_initial_conftests(early_config: pytest.Config) -> None:
    """Fixtures come too late for modules that create a client when they are imported."""
    if early_config.getini("minidynamo_autostart"):
        cleanup = ExitStack()
        early_config.add_cleanup(cleanup.close)
        try:
            _autostarted[early_config] = _serve(early_config, cleanup)
        except pytest.fail.Exception as error:
            raise pytest.UsageError(str(error)) from None
        cleanup.callback(_autostarted.pop, early_config)


@pytest.fixture(scope="session")
def minidynamo(pytestconfig: pytest.Config) -> Iterator[Server]:
    """The Mini-DynamoDB server of this session or xdist worker. New SDK clients use it."""
    with ExitStack() as cleanup:
        yield _autostarted.get(pytestconfig) or _serve(pytestconfig, cleanup)


@pytest.fixture
def minidynamo_fresh(pytestconfig: pytest.Config) -> Iterator[Server]:
    """A new Mini-DynamoDB server for one test. New SDK clients use it."""
    with ExitStack() as cleanup:
        yield _serve(pytestconfig, cleanup)


def _serve(config: pytest.Config, cleanup: ExitStack) -> Server:
    """Starts a server and sets the variables for SDKs. `cleanup` undoes both."""
    folder = config.inipath.parent if config.inipath else config.invocation_params.dir
    seed = [folder / path for path in config.getini("minidynamo_seed")]
    try:
        server = start(seed=seed, args=config.getini("minidynamo_args"), timeout=_timeout(config))
    except (StartError, ValueError) as error:
        raise pytest.fail.Exception(str(error), pytrace=False) from None
    cleanup.callback(server.stop)
    patch = cleanup.enter_context(pytest.MonkeyPatch.context())
    for name in ACCOUNT:
        patch.delenv(name, raising=False)
    for name, value in client_variables(server.endpoint).items():
        patch.setenv(name, value)
    return server


def _timeout(config: pytest.Config) -> float:
    try:
        return float(config.getini("minidynamo_timeout"))
    except (TypeError, ValueError):
        raise ValueError('minidynamo: minidynamo_timeout must be seconds, such as 60, or "60" in TOML') from None
