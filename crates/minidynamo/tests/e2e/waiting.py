"""The wait loop of the tests in Python. They add this folder to `sys.path`."""

import time
from collections.abc import Callable
from typing import TypeVar

T = TypeVar("T")


def until(condition: Callable[[], T], what: object = "the condition", *, seconds: float, pause: float) -> T:
    """Returns the first true result. Only a test that fails uses the seconds up."""
    deadline = time.monotonic() + seconds
    while not (result := condition()):
        assert time.monotonic() < deadline, f"waited in vain for {what}"
        time.sleep(pause)
    return result
