"""The clients of the benchmarks: floods, and a light client that measures its latency."""

import http.client
import itertools
import json
import math
import os
import random
import signal
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from processes import DYNAMODB, DYNAMODB_OF_SERVERS, headers, started

OPERATIONS = ("GetItem", "PutItem")
# Of each operation.
LIGHT_RATE = 100
LIGHT_CONNECTIONS = 50
# As in flood.lua.
FIXED_KEYS = 50


class Flood(NamedTuple):
    """Clients that each send a request as soon as they have the last answer. flood.lua has the kinds."""

    kind: str
    clients: int
    table: str
    # For searches: a file with a request on each line. For records: a file with a line of random text.
    bodies: str = os.devnull
    # The most requests a second of all clients together. 0: no limit.
    rate: float = 0
    # For records: the file in which batches note their keys, and from which the other kinds take them.
    keys: str = os.devnull
    servers: int = len(DYNAMODB_OF_SERVERS)
    # The size of a record.
    kilobytes: int = 1

    def __str__(self) -> str:
        return f"{self.kind} of {self.clients} clients"


@dataclass
class Served:
    per_second: float = 0
    failed: int = 0
    count: int = 0
    # At the server where it is highest.
    p99_millis: float = 0


class Sample(NamedTuple):
    operation: str
    due: float
    millis: float
    failed: bool


@contextmanager
def flooding(flood: Flood) -> Iterator[Served]:
    """Spreads the clients over the servers. The result is complete after the block."""
    command = ["wrk", "--threads", "1", "--connections", str(flood.clients // flood.servers)]
    # wrk leaves answers after the timeout out of its percentiles.
    command += ["--timeout", "30s"]
    command += ["--duration", "1h", "--script", str(Path(__file__).with_name("flood.lua"))]
    served, senders = Served(), []
    with ExitStack() as processes:
        for address in DYNAMODB_OF_SERVERS[: flood.servers]:
            arguments = [f"http://{address}", "--", flood.kind, flood.table, str(random.getrandbits(31)), flood.bodies]
            arguments += [str(flood.rate / flood.servers), flood.keys, str(flood.kilobytes)]
            senders.append(processes.enter_context(started(command + arguments)))
        yield served
        for sender in senders:
            sender.send_signal(signal.SIGINT)
        for sender in senders:
            output = sender.communicate()[0]
            if sender.returncode != 0:
                sys.exit(f"{flood}: wrk has ended with {sender.returncode}")
            successes, failures, micros, p99_micros = map(int, output.splitlines()[-1].split())
            served.per_second += successes * 1e6 / micros
            served.failed += failures
            served.count += successes
            served.p99_millis = max(served.p99_millis, p99_micros / 1000)


def item(key: str, text_bytes: int = 270) -> dict[str, dict[str, str]]:
    return {"id": {"S": key}, "text": {"S": random.randbytes(text_bytes // 2).hex()}}


@contextmanager
def light_client(table: str) -> Iterator[list[Sample]]:
    """Gets and puts by a fixed schedule. Latency counts from the time a request is due, so a stall hides nothing."""
    samples: list[Sample] = []
    # Leaves time to start the threads.
    begin, end = time.monotonic() + 0.3, math.inf
    stopped = threading.Event()

    def send(operation: str, number: int) -> None:
        # A real client has its own cores.
        with suppress(PermissionError):
            os.setpriority(os.PRIO_PROCESS, threading.get_native_id(), -10)
        own = item(f"light-{number}")
        fields = {"Item": own} if operation == "PutItem" else {"Key": {"id": own["id"]}}
        body = json.dumps({"TableName": table, **fields}).encode()
        first = begin + (number + OPERATIONS.index(operation) / 2) / LIGHT_RATE
        with closing(http.client.HTTPConnection(DYNAMODB, timeout=60)) as connection:
            connection.connect()
            for due in itertools.count(first, LIGHT_CONNECTIONS / LIGHT_RATE):
                stopped.wait(due - time.monotonic())
                if due > end:
                    return
                connection.request("POST", "/", body, headers(operation))
                response = connection.getresponse()
                response.read()
                millis = (time.monotonic() - due) * 1000
                samples.append(Sample(operation, due, millis, response.status != http.client.OK))

    with ThreadPoolExecutor(len(OPERATIONS) * LIGHT_CONNECTIONS) as threads:
        try:
            senders = [threads.submit(send, it, number) for number in range(LIGHT_CONNECTIONS) for it in OPERATIONS]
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
    """In milliseconds, by nearest rank."""
    millis = sorted(sample.millis for sample in samples if sample.operation == operation)
    return millis[math.ceil(len(millis) * percent / 100) - 1]
