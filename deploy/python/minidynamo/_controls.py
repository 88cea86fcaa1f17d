"""A method for each control of the server. The server checks the requests, so its messages are the only ones."""

from __future__ import annotations

import json
import os
import re
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from datetime import datetime

# These ignore proxies. Tools that replace them in their module, such as vcrpy, come too late for these names.
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from typing import Any, List, Literal, TypedDict, cast

from ._environment import ACCOUNT, KEY, REGION, client_variables

# How many seconds an answer may take, beyond the time-out of `settle`.
TIMEOUT = 120
ENDPOINT = re.compile(r"https?://([\w.-]+|\[[\da-fA-F:.]+\])(:\d+)?/?")
# Stands for a call of `pause`, which has no block.
PLAIN_PAUSE = "plain"
# One thread's `resume` must not overtake another's `pause`. A lock in a connection would prevent pickling it.
PAUSE_LOCK = threading.Lock()

Effect = Literal[
    "throttle",
    "fail",
    "lose-answer",
    "delay",
    "unprocessed",
    "short-page",
    "conflict",
    "stale",
    "failed-statement",
    "cancel",
]
Holdable = Literal["indexes", "triggers"]


class ControlError(RuntimeError):
    """The server has refused a control, or has not answered. `status` is the HTTP status, or 0 without an answer."""

    def __init__(self, message: str, status: int = 0) -> None:
        super().__init__(message)
        self.status = status


class Config(TypedDict):
    """Keyword arguments for `boto3.client` and `boto3.resource`."""

    endpoint_url: str
    region_name: str
    aws_access_key_id: str
    aws_secret_access_key: str


class Call(TypedDict):
    """A request that the server has got. `request` is its JSON, or a cut string if it is large."""

    operation: str
    tables: list[str]
    index: str | None
    status: int | None
    error: str | None
    message: str | None
    reasons: list[dict[str, str | None]]
    fault: str | None
    effects: list[dict[str, str]]
    count: int | None
    scannedCount: int | None
    readUnits: float | None
    writeUnits: float | None
    request: Any


class Calls(List[Call]):
    """The newest calls, oldest first."""

    dropped = 0
    """How many older ones the server has forgotten."""


class Status(TypedDict):
    """The flags, rules and holds that are active. `test` is the name from the last `begin`."""

    rough: str | None
    roughEffects: list[str] | None
    paused: bool
    throttle: bool
    expiry: Literal["automatic", "manual"]
    holds: list[Holdable]
    faults: list[dict[str, Any]]
    test: str | None
    provokedErrors: int


class Connection:
    """A server's address and its controls, from `connect`. Each control may raise a `ControlError`."""

    endpoint: str
    """The address for SDKs, such as `http://127.0.0.1:41873`."""
    _only_dynamodb = False

    def __init__(self, endpoint: str) -> None:
        self.endpoint = endpoint
        # Who needs the pause. The server has only a switch.
        self._pauses: set[object] = set()

    @property
    def config(self) -> Config:
        """The settings for the SDK: `boto3.resource("dynamodb", **server.config)`."""
        return Config(endpoint_url=self.endpoint, region_name=REGION, aws_access_key_id=KEY, aws_secret_access_key=KEY)

    def config_of(self, function: str) -> Config:
        """Like `config`, but a client may only do what the template allows the role of this function."""
        # SDKs put the key into a header, where other characters would end it.
        if not isinstance(function, str) or not re.fullmatch(r"[\w.-]+", function, re.ASCII):
            raise ValueError('minidynamo: config_of needs the name of a function, such as "Kitchen"')
        config = self.config
        config["aws_access_key_id"] = f"role:{function}"
        return config

    @property
    def env(self) -> dict[str, str]:
        """For child processes: a copy of `os.environ` that leads SDKs to this server."""
        kept = {name: value for name, value in os.environ.items() if name not in ACCOUNT}
        return {**kept, **client_variables(self.endpoint, self._only_dynamodb)}

    def reset(self, to: str | None = None) -> None:
        """Returns to the seed or to a snapshot. Also removes all faults, holds and recorded calls."""
        self._send("reset", to=to)
        with PAUSE_LOCK:
            # A reset ends the server's pause, but open blocks still need it.
            self._pauses.discard(PLAIN_PAUSE)
            if self._pauses:
                self._send("pause")

    def snapshot(self, name: str) -> None:
        """Remembers the tables, their items and triggers. It replaces a snapshot of the same name."""
        self._send("snapshot", name=name)

    def fault(
        self,
        effect: Effect,
        *,
        operation: str | None = None,
        table: str | None = None,
        index: str | None = None,
        skip: int | None = None,
        times: int | None = None,
        count: int | None = None,
        milliseconds: int | None = None,
        error: str | None = None,
        close: bool | None = None,
    ) -> int:
        """Adds a rule, and returns its id.

        Args:
            operation, table, index: The requests that fit. Each may have `*`.
            skip: So many fitting requests pass first.
            times: By default 1, and 0 means always. Each attempt of an SDK counts.
            count: For `unprocessed`, `short-page` and `failed-statement`.
            milliseconds: For `delay`.
            error: For `throttle`: the name of the exception.
            close: For `lose-answer`: closes the connection.
        """
        fitting = {"operation": operation, "table": table, "index": index, "skip": skip, "times": times}
        details = {"count": count, "milliseconds": milliseconds, "error": error, "close": close}
        return int(self._send("fault", effect=effect, **fitting, **details)["id"])

    def faults(self, *, clear: bool = False) -> list[dict[str, Any]]:
        """Lists the rules, each with its `hits`. With `clear`, it then removes them."""
        return list(self._send("faults", clear=clear)["faults"])

    def calls(self, *, clear: bool = False, last: int | None = None) -> Calls:
        """Lists the requests that the server has got, or the `last` ones. With `clear`, it then forgets all."""
        answer = self._send("calls", clear=clear, last=last)
        calls = Calls(answer["calls"])
        calls.dropped = answer["dropped"]
        return calls

    def expire(self, at: datetime | float | None = None) -> int:
        """Deletes the items that expire before a time, by default now, and counts them. A number is Unix time."""
        return int(self._send("expire", at=at.timestamp() if isinstance(at, datetime) else at)["expired"])

    def hold(self, what: Holdable) -> None:
        """Indexes show no new writes, or triggers make no calls, until `release`."""
        self._send("hold", what=what)

    def release(self, what: Holdable) -> None:
        """Ends a `hold`."""
        self._send("release", what=what)

    def settle(self, timeout: float | None = None) -> None:
        """Waits until indexes and triggers have all writes, by default for at most 4 s. Fails if a function fails."""
        self._send("settle", timeout=timeout)

    def environment(self, function: str) -> dict[str, str]:
        """The variables that the template gives a function, with the names of this server's tables."""
        return dict(self._send("environment", function=function)["variables"])

    @contextmanager
    def paused(self) -> Iterator[None]:
        """Runs a `with` block without the effects of `rough`. Blocks may nest, and may call `reset`."""
        holder = object()
        try:
            self._take_pause(holder)
            yield
        except BaseException:
            # The block's error matters more than a failure to resume.
            with suppress(ControlError):
                self._release_pause(holder)
            raise
        self._release_pause(holder)

    def pause(self) -> None:
        """Stops the effects of `rough` until `resume`, `reset` or the next test. Rules and `throttle` continue."""
        self._take_pause(PLAIN_PAUSE)

    def resume(self) -> None:
        """Ends the pause."""
        with PAUSE_LOCK:
            self._pauses.clear()
            self._send("resume")

    def begin(self, test: str) -> None:
        """Names the test that begins, ends a pause and empties the report. The plugin for pytest calls it."""
        with PAUSE_LOCK:
            self._pauses.clear()
            self._send("begin", test=test)

    def report(self) -> list[str]:
        """What the server has done since `begin`, with the usual cures."""
        return list(self._send("report")["lines"])

    def errors(self) -> list[str]:
        """The errors since `begin` that the server has not provoked, with their messages and reasons."""
        return list(self._send("report")["errors"])

    def status(self) -> Status:
        """The flags, rules and holds that are active."""
        return cast(Status, self._send("status"))

    def __repr__(self) -> str:
        return f"<minidynamo.{type(self).__name__} {self.endpoint}>"

    def _take_pause(self, holder: object) -> None:
        with PAUSE_LOCK:
            self._pauses.add(holder)
            self._send("pause")

    def _release_pause(self, holder: object) -> None:
        with PAUSE_LOCK:
            # A block that has outlived its test no longer counts, and leaves the next test alone.
            is_last = self._pauses == {holder}
            self._pauses.discard(holder)
            if is_last:
                self._send("resume")

    def _send(self, control: str, /, **members: Any) -> dict[str, Any]:
        __tracebackhide__ = True
        # boto3 gives numbers as `Decimal`.
        body = json.dumps({name: value for name, value in members.items() if value is not None}, default=float)
        scheme, _, address = self.endpoint.partition("://")
        wait = members.get("timeout")
        timeout = TIMEOUT + (wait if isinstance(wait, (int, float)) and 0 < wait < 1e6 else 0)
        connection = (HTTPSConnection if scheme == "https" else HTTPConnection)(address, timeout=timeout)
        try:
            connection.request("POST", f"/_minidynamo/{control}", body.encode(), {"Content-Type": "application/json"})
            with connection.getresponse() as response:
                status, text = response.status, response.read()
        except (OSError, HTTPException) as error:
            advice = f"check that a server runs at {self.endpoint}"
            raise ControlError(f"minidynamo: {control} got no answer ({error}): {advice}") from None
        finally:
            connection.close()
        try:
            answer = dict(json.loads(text))
        except (TypeError, ValueError):
            answer = None
        if status == 200 and answer is not None:
            return answer
        unknown = f"{control} got status {status}: check that {self.endpoint} is the endpoint of minidynamo local"
        raise ControlError(f"minidynamo: {(answer or {}).get('message', unknown)}", status)


def connect(endpoint: str) -> Connection:
    """The controls of a server that already runs. It sends nothing yet, and signs nothing."""
    if not (isinstance(endpoint, str) and ENDPOINT.fullmatch(endpoint)):
        raise ValueError('minidynamo: the endpoint must be a URL such as "http://127.0.0.1:8000"')
    return Connection(endpoint.rstrip("/"))
