"""The clients of the benchmarks: floods, and a light client that measures its latency."""

import itertools
import json
import math
import os
import random
import signal
import struct
import tempfile
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

from .processes import DYNAMODB, DYNAMODB_OF_SERVERS, started, wait_until
from .protocol import KEY, Endpoint, Key, Refused, headers, request_text, signed

OPERATIONS = ("GetItem", "PutItem")
# Of each operation.
LIGHT_RATE = 100
LIGHT_CONNECTIONS = 50
# As in flood.lua.
FIXED_KEYS = 50
PERCENTILES = {"p50": 50, "p90": 90, "p99": 99, "p999": 99.9, "max": 100}


class Flood(NamedTuple):
    """Clients that each send a request as soon as they have the last answer. flood.lua has the kinds."""

    kind: str
    clients: int
    table: str
    # For searches: a file with a request on each line. For records and items: a file with a line of random text.
    bodies: str = os.devnull
    # The most requests a second of all clients together. 0: no limit.
    rate: float = 0
    # For records: the file in which batches note their keys, and from which the other kinds take them.
    keys: str = os.devnull
    servers: int = len(DYNAMODB_OF_SERVERS)
    # The size of a record.
    kilobytes: int = 1
    # For the tables of items.py: the number of items, and the size of each. A read fails if it returns less.
    items: int = 0
    item_bytes: int = 300
    # For orders, whose template is in `bodies`: a read fails unless it returns exactly so many.
    answer_items: int = 0

    def __str__(self) -> str:
        return f"{self.kind} of {self.clients} clients"


@dataclass
class Served:
    per_second: float = 0
    failed: int = 0
    count: int = 0
    # The mean latency and the percentiles, each at the server where it is highest.
    micros: dict[str, float] = field(default_factory=dict)
    # During the flood: the processes of wrk, and how many requests each sender has sent so far.
    pids: list[int] = field(default_factory=list)
    sent: Callable[[], Sequence[int]] = list

    @property
    def p99_millis(self) -> float:
        return self.micros["p99"] / 1000


class Sample(NamedTuple):
    operation: str
    due: float
    millis: float
    error: str

    @property
    def failed(self) -> bool:
        return bool(self.error)


def shares(clients: int, places: int) -> list[int]:
    """Spreads clients evenly, and leaves out the places that get none."""
    return [len(range(first, clients, places)) for first in range(min(clients, places))]


def signed_flood(
    directory: Path, clients: int, table: str, operation: str, members: Iterable[Mapping[str, object]], key: Key = KEY
) -> Flood:
    """For servers that check signatures. It signs ahead, so that signing takes no CPU time from the servers."""
    bodies = (json.dumps({"TableName": table, **it}, separators=(",", ":")) for it in members)
    with (directory / "signed").open("w") as file:
        file.writelines(request_text(operation, body, key) + "\0" for body in bodies)
        # Otherwise, the servers' syncs could wait for this file.
        file.flush()
        os.fsync(file)
    return Flood(f"signed {operation}", clients, table, file.name)


@contextmanager
def flooding(flood: Flood, endpoints: Sequence[Endpoint] = ()) -> Iterator[Served]:
    """Spreads the clients over the endpoints, by default those of the servers. The result is complete afterwards."""
    endpoints = endpoints or [Endpoint(it) for it in DYNAMODB_OF_SERVERS[: flood.servers]]
    # wrk leaves answers after the timeout out of its percentiles.
    wrk = ["wrk", "--threads", "1", "--timeout", "30s", "--duration", "24h"]
    wrk += ["--script", str(Path(__file__).with_name("flood.lua"))]
    connections, senders = shares(flood.clients, len(endpoints)), []
    with tempfile.NamedTemporaryFile(dir="/dev/shm") as counters, ExitStack() as processes:
        layout = struct.Struct(f"{len(connections)}q")
        counters.truncate(layout.size)
        for number, clients in enumerate(connections):
            settings = flood._replace(clients=clients, rate=flood.rate / len(connections))._asdict()
            settings |= {"seed": random.getrandbits(31), "head": request_text("OPERATION", "")}
            settings |= {"counters": counters.name, "sender": number}
            command = [*wrk, "--connections", str(clients), endpoints[number].url, "--"]
            senders.append(processes.enter_context(started(command + [f"{it}={settings[it]}" for it in settings])))

        def sent() -> Sequence[int]:
            for sender in senders:
                sender.check_running()
            return layout.unpack(os.pread(counters.fileno(), layout.size, 0))

        def interrupt() -> bool:
            for sender in senders:
                sender.send_signal(signal.SIGINT)
            return all(sender.poll() is not None for sender in senders)

        served = Served(pids=[it.pid for it in senders], sent=sent)
        yield served
        # wrk ignores the signal while it starts.
        wait_until("the end of wrk", interrupt)
        for sender in senders:
            if sender.returncode != 0:
                raise sender.failure(f"has ended with {sender.returncode} during {flood}")
            successes, failures, micros, *latencies = map(int, sender.communicate()[0].splitlines()[-1].split())
            served.per_second += successes * 1e6 / micros
            served.failed += failures
            served.count += successes
            for name, latency in zip(["mean", *PERCENTILES], latencies, strict=True):
                served.micros[name] = max(served.micros.get(name, 0), latency)


def item(key: str, text_bytes: int = 270) -> dict[str, dict[str, str]]:
    return {"id": {"S": key}, "text": {"S": random.randbytes(text_bytes // 2).hex()}}


@contextmanager
def light_client(
    table: str,
    rate: int = LIGHT_RATE,
    connections: int = LIGHT_CONNECTIONS,
    members: Callable[[str], Mapping[str, object]] | None = None,
) -> Iterator[list[Sample]]:
    """Gets and puts by a fixed schedule. Latency counts from the time a request is due, so a stall hides nothing.

    `members` makes each request of an operation. By default, a connection always uses the same item.
    """
    samples: list[Sample] = []
    # Leaves time to start the threads.
    begin, end = time.monotonic() + 0.006 * connections, math.inf
    stopped = threading.Event()

    def send(operation: str, number: int) -> None:
        # A real client has its own cores.
        with suppress(PermissionError):
            os.setpriority(os.PRIO_PROCESS, threading.get_native_id(), -10)
        own = item(f"light-{number}")
        fields = {"Item": own} if operation == "PutItem" else {"Key": {"id": own["id"]}}
        first = begin + (number + OPERATIONS.index(operation) / 2) / rate
        with Endpoint(DYNAMODB).connect() as connection:
            connection.http.connect()
            for due in itertools.count(first, connections / rate):
                body = json.dumps({"TableName": table, **(members(operation) if members else fields)})
                head, error = signed(headers(operation), body), ""
                stopped.wait(due - time.monotonic())
                if due > end:
                    return
                try:
                    connection.send(head, body)
                except Refused as refused:
                    error = str(refused)
                samples.append(Sample(operation, due, (time.monotonic() - due) * 1000, error))

    with ThreadPoolExecutor(len(OPERATIONS) * connections) as threads:
        try:
            senders = [threads.submit(send, it, number) for number in range(connections) for it in OPERATIONS]
            time.sleep(max(0, begin - time.monotonic()))
            yield samples
        finally:
            end = time.monotonic()
            # Waking all threads at once would delay the last answers.
            time.sleep(0.05)
            stopped.set()
    for sender in senders:
        sender.result()


def percentile(samples: list[Sample], operation: str, percent: int) -> float:
    """In milliseconds."""
    return nearest_rank([sample.millis for sample in samples if sample.operation == operation], percent)


def nearest_rank(values: Sequence[float], percent: float) -> float:
    return sorted(values)[math.ceil(len(values) * percent / 100) - 1]
