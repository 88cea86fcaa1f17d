"""Runs `minidynamo local` as a child process."""

from __future__ import annotations

import atexit
import json
import os
import re
import subprocess
import threading
from collections.abc import Sequence
from typing import IO, TypedDict

from ._binary import StartError, cannot_run, find_binary
from ._environment import ACCOUNT, KEY, REGION, client_variables, server_environment

LOG_CHARACTERS = 65_536
STOP_TIMEOUT = 10
# A warning about the seed in the log, as text or as JSON.
SEED_WARNING = re.compile(r'^\S+ +WARN \S+ --seed: (.*)|"level":"WARN","message":"--seed: ((?:[^"\\]|\\.)*)"')


class Config(TypedDict):
    """Keyword arguments for `boto3.client` and `boto3.resource`."""

    endpoint_url: str
    region_name: str
    aws_access_key_id: str
    aws_secret_access_key: str


class Server:
    """A running server, from `start`. The end of a `with` block stops it."""

    endpoint: str
    """The address for SDKs, such as `http://127.0.0.1:41873`."""
    port: int
    pid: int
    log: str
    """The end of the server's log."""
    warnings: list[str]
    """The warnings about the seed, such as a trigger that is left out."""

    def __init__(self, command: list[str], timeout: float, only_dynamodb: bool = False) -> None:
        self._only_dynamodb = only_dynamodb
        self.warnings = []
        self.endpoint = self.log = ""
        self._parent = os.getpid()
        self._ready_or_ended = threading.Event()
        try:
            # In its own session the server misses Ctrl-C, so it still serves while the program cleans up.
            self._process = subprocess.Popen(
                command,
                env=server_environment(),
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                encoding="utf-8",
                errors="replace",
                start_new_session=True,
            )
        except OSError as error:
            raise cannot_run(error) from None
        self.pid = self._process.pid
        self._reader = threading.Thread(target=self._read, args=[self._process.stdout], daemon=True)
        try:
            self._reader.start()
            self._wait_until_ready(timeout)
        except BaseException:
            self._process.kill()
            self._process.wait()
            raise
        self.port = int(self.endpoint.rpartition(":")[2])
        atexit.register(self.stop)

    @property
    def config(self) -> Config:
        """The settings for the SDK: `boto3.resource("dynamodb", **server.config)`."""
        return Config(endpoint_url=self.endpoint, region_name=REGION, aws_access_key_id=KEY, aws_secret_access_key=KEY)

    @property
    def env(self) -> dict[str, str]:
        """For child processes: a copy of `os.environ` that leads SDKs to this server."""
        kept = {name: value for name, value in os.environ.items() if name not in ACCOUNT}
        return {**kept, **client_variables(self.endpoint, self._only_dynamodb)}

    def stop(self) -> None:
        """Stops the server, and waits for its end. Further calls, and calls in a forked process, do nothing."""
        if os.getpid() != self._parent:
            return
        self._process.terminate()
        try:
            self._process.wait(STOP_TIMEOUT)
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait()
        self._reader.join(STOP_TIMEOUT)
        atexit.unregister(self.stop)

    def __enter__(self) -> Server:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def __repr__(self) -> str:
        return f"<minidynamo.Server {self.endpoint}>"

    def _read(self, output: IO[str]) -> None:
        with output:
            for line in output:
                # A busy log may have written half a line before it.
                ready = None if self.endpoint else re.search(r"ready: router \S+ dynamodb (\S+)$", line)
                if ready:
                    self.endpoint = ready[1]
                    self._ready_or_ended.set()
                else:
                    self.log = (self.log + line)[-LOG_CHARACTERS:]
                    if found := SEED_WARNING.search(line):
                        self.warnings.append(found[1] or json.loads(f'"{found[2]}"'))
        self._ready_or_ended.set()

    def _wait_until_ready(self, timeout: float) -> None:
        if not self._ready_or_ended.wait(min(timeout, threading.TIMEOUT_MAX)):
            raise StartError(f"minidynamo: the server was not ready within {timeout:g} s: raise the option timeout")
        if not self.endpoint:
            error = re.search(r"^error: (.*)", self.log, re.MULTILINE)
            end = f"the server ended with code {self._process.wait()} before it was ready"
            reason = error[1] if error else ": ".join([end, *self.log.strip().splitlines()[-1:]])
            raise StartError(f"minidynamo: {reason}")


def start(
    *,
    seed: str | os.PathLike[str] | Sequence[str | os.PathLike[str]] | None = None,
    port: int = 0,
    db_path: str | os.PathLike[str] | None = None,
    args: Sequence[str] = (),
    timeout: float = 60,
    only_dynamodb: bool = False,
) -> Server:
    """Starts `minidynamo local`, and waits until it serves. It ends with this process at the latest.

    Args:
        seed: Files or folders to import at the start, unless the database has tables.
        port: By default, the server takes a free port.
        db_path: The directory for the data. By default, the data stays in memory.
        args: More arguments for `minidynamo local`.
        timeout: How many seconds the start may take.
        only_dynamodb: `env` redirects only DynamoDB and its streams. Its keys stay dummies.

    Raises:
        ValueError: An option has a wrong form.
        StartError: The server did not start.
    """
    seeds = [] if seed is None else [seed] if isinstance(seed, (str, os.PathLike)) else seed
    for is_valid, rule in [
        (_is_list(seeds) and all(map(_is_path, seeds)), "seed must be a path or a list of paths"),
        (isinstance(port, int) and 0 <= port <= 65535, "port must be a number from 0 to 65535"),
        (db_path is None or _is_path(db_path), "db_path must be a path"),
        (_is_list(args) and all(isinstance(it, str) for it in args), "args must be a list of strings"),
        (isinstance(timeout, (int, float)) and timeout > 0, "timeout must be a positive number of seconds"),
        (isinstance(only_dynamodb, bool), "only_dynamodb must be True or False"),
    ]:
        if not is_valid:
            raise ValueError(f"minidynamo: {rule}")
    data = "--inMemory" if db_path is None else f"--dbPath={os.fspath(db_path)}"
    imports = [f"--seed={os.fspath(path)}" for path in seeds]
    return Server([find_binary(), "local", f"--port={port}", data, *imports, *args], timeout, only_dynamodb)


def _is_path(value: object) -> bool:
    return isinstance(value, (str, os.PathLike)) and value != ""


def _is_list(value: object) -> bool:
    return isinstance(value, Sequence) and not isinstance(value, str)
