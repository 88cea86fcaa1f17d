"""Runs the functions of triggers in this process. The server calls each at `/NAME`, and gets Lambda's answers."""

from __future__ import annotations

import importlib
import inspect
import json
import socket
import sys
import threading
import time
import traceback
import uuid
from collections.abc import Awaitable, Iterator, Mapping
from contextlib import contextmanager, suppress
from decimal import Decimal
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer
from typing import Any, Callable

# How many seconds a reset waits for calls under way.
DRAIN_TIMEOUT = 10
# The shortest time that the server gives a call, unless a flag says otherwise.
CALL_TIMEOUT = 30
POLL_INTERVAL = 0.05

Handler = Callable[[Any, Any], object]


class Functions:
    """The handlers by name, and their listener. Each call has a thread."""

    def __init__(self, handlers: Mapping[str, Handler | str | None]) -> None:
        self.handlers = dict(handlers)
        # What each function has raised, if its last call failed.
        self.failures: dict[str, BaseException] = {}
        # Until it is true, the server gets status 503, and repeats its call without using a retry.
        self.is_open = False
        self._pauses = 0
        self._running: dict[socket.socket, str] = {}
        self._changed = threading.Condition()
        self._shown: set[tuple[str, str]] = set()
        self._listener: _Listener | None = None

    def listen(self) -> list[str]:
        """Returns the arguments that give the server the functions' addresses."""
        if not self.handlers:
            return []
        self._listener = _Listener(self)
        threading.Thread(target=self._listener.serve_forever, args=[POLL_INTERVAL], daemon=True).start()
        port = self._listener.server_address[1]
        return [f"--function={name}=http://127.0.0.1:{port}/{name}" for name in self.handlers]

    def close(self) -> None:
        with self.paused():
            self.is_open = False
        listener, self._listener = self._listener, None
        if listener:
            listener.shutdown()
            listener.server_close()

    @contextmanager
    def paused(self) -> Iterator[None]:
        """No handler runs in this block. The server would wait only 2 s, and an import can take longer."""
        try:
            with self._changed:
                self._pauses += 1
                self._changed.wait_for(lambda: not self._running, DRAIN_TIMEOUT)
                # A call that hangs must fail only the test that has caused it.
                while self._running:
                    connection, name = self._running.popitem()
                    _warn(f"the function {name} has not returned within {DRAIN_TIMEOUT} s")
                    with suppress(OSError):
                        connection.shutdown(socket.SHUT_RDWR)
            yield
        finally:
            with self._changed:
                self._pauses -= 1

    def call(self, name: str, event: bytes, connection: socket.socket) -> tuple[int, bool, str]:
        """Returns the answer's status, whether the function has failed, and the body."""
        with self._changed:
            if not self.is_open or self._pauses:
                return 503, False, ""
            self._running[connection] = name
        try:
            self.failures.pop(name, None)
            result = _find(self.handlers[name])(json.loads(event), Context(name))
            if inspect.isawaitable(result):
                result = _wait_for(result)
            return 200, False, json.dumps(result, default=_number)
        # `pytest.fail` and `sys.exit` raise no `Exception`.
        except BaseException as error:
            self.failures[name] = error
            # A test that never calls `settle` would not learn of it.
            if (name, repr(error)) not in self._shown:
                self._shown.add((name, repr(error)))
                _warn(f"the function {name} has failed:\n{traceback.format_exc().rstrip()}")
            return 200, True, json.dumps({"errorType": type(error).__name__, "errorMessage": str(error)})
        finally:
            with self._changed:
                self._running.pop(connection, None)
                self._changed.notify_all()

    def forget_failures(self) -> None:
        self.failures.clear()
        self._shown.clear()


class Context:
    """Lambda's context, which loggers and middleware read."""

    function_version = "$LATEST"
    memory_limit_in_mb = "128"
    log_stream_name = "local"
    identity = client_context = None

    def __init__(self, name: str) -> None:
        self.function_name = name
        self.invoked_function_arn = f"arn:aws:lambda:local:000000000000:function:{name}"
        self.aws_request_id = str(uuid.uuid4())
        self.log_group_name = f"/aws/lambda/{name}"
        self._deadline = time.monotonic() + CALL_TIMEOUT

    def get_remaining_time_in_millis(self) -> int:
        return max(0, round(1000 * (self._deadline - time.monotonic())))


class _Listener(ThreadingTCPServer):
    """Unlike `HTTPServer`, it does not look up its own name, which can take seconds."""

    daemon_threads = True
    request_queue_size = 128

    def __init__(self, functions: Functions) -> None:
        super().__init__(("127.0.0.1", 0), _Invocation)
        self.functions = functions


class _Invocation(BaseHTTPRequestHandler):
    server: _Listener

    def do_POST(self) -> None:
        functions, name = self.server.functions, self.path[1:]
        # The server may have given up the call.
        with suppress(OSError):
            event = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            # A web page can't send this header.
            is_known = name in functions.handlers and "X-Amz-Invocation-Type" in self.headers
            status, has_failed, body = functions.call(name, event, self.connection) if is_known else (404, False, "")
            self.send_response_only(status)
            if has_failed:
                self.send_header("X-Amz-Function-Error", "Unhandled")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body.encode())


def _find(handler: Handler | str | None) -> Handler:
    """Imports a module at its first call, so a test can set variables before. Each call sees a patched function."""
    if isinstance(handler, str):
        module, _, name = handler.replace("/", ".").rpartition(".")
        found: Handler = getattr(importlib.import_module(module), name)
        return found
    return (lambda _event, _context: None) if handler is None else handler


def _wait_for(result: Awaitable[object]) -> object:
    """Each call has a loop of its own, because `settle` blocks that of the test."""
    # Not at the top: pytest loads this package in every project.
    import asyncio

    async def wait() -> object:
        return await result

    return asyncio.run(wait())


def _number(value: object) -> float:
    if isinstance(value, Decimal):
        return float(value)
    raise TypeError(f"the handler's result has a {type(value).__name__}, which JSON lacks")


def _warn(text: str) -> None:
    print(f"minidynamo: warning: {text}", file=sys.stderr)
