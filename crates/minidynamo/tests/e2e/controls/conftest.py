"""The servers that the cases share. controls.rs runs the cases."""

import contextlib
import os

import pytest

pytest.register_assert_rewrite("servers")

from servers import HERE, NODE_MODULES, Function, Server  # noqa: E402


def pytest_addoption(parser):
    parser.addoption("--binary", help="the path of minidynamo")
    parser.addoption("--seeds", type=int, default=2, help="how many seeds of --rough the programs get")


def pytest_configure():
    for name in [name for name in os.environ if name.startswith(("AWS_", "MINIDYNAMO_"))]:
        del os.environ[name]
    os.environ.update(
        AWS_ACCESS_KEY_ID="dummy",
        AWS_SECRET_ACCESS_KEY="dummy",
        AWS_EC2_METADATA_DISABLED="true",
        AWS_CONFIG_FILE=os.devnull,
        AWS_SHARED_CREDENTIALS_FILE=os.devnull,
        AWS_REGION="local",
        AWS_DEFAULT_REGION="local",
        NODE_PATH=str(NODE_MODULES),
        PYTHONDONTWRITEBYTECODE="1",
    )


@pytest.fixture(scope="session")
def binary(pytestconfig):
    return pytestconfig.getoption("binary")


@pytest.fixture(scope="session")
def shared_function():
    return Function()


@pytest.fixture(scope="session")
def seed(shared_function):
    """The flags for the tables, the items and the trigger in `seed/`."""
    files = [f"--seed={HERE / 'seed' / name}" for name in ["template.yaml", "orders.json", "users.json"]]
    return [*files, shared_function.flag]


@pytest.fixture(scope="session")
def shared_server(binary, seed):
    with Server(binary, "local", "-inMemory", "--expiry=manual", "--cors=*", *seed) as server:
        yield server


@pytest.fixture
def server(shared_server, shared_function):
    """A `local` in the state of its seed."""
    shared_server.reset()
    shared_function.clear()
    return shared_server


@pytest.fixture
def function(server, shared_function):
    """The function of the trigger on `orders`."""
    return shared_function


@pytest.fixture
def start(binary):
    """Starts a further server for one case."""
    with contextlib.ExitStack() as servers:
        yield lambda *arguments, **options: servers.enter_context(Server(binary, *arguments, **options))
