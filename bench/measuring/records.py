"""The items of a table at a real size, and the clients that send them to Mini-DynamoDB or PostgreSQL.

One loop drives both protocols, so both systems get the same requests, and their latencies are counted alike.
The items have the shape of the kinds "record …" in flood.lua.
"""

import base64
import random
import select
import socket
import sys
import time
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from enum import Enum
from typing import NamedTuple

from .clients import nearest_rank

TABLE, ITEM_BYTES, SCANNED_ITEMS = "items", 1000, 100
TEXT_BYTES = 569
TEXT = base64.urlsafe_b64encode(random.Random(0).randbytes(3_000_000))
STATES = [b"waiting", b"sent", b"loaded", b"arrived", b"cancelled", b"accepted", b"delayed", b"complete"]
ATTRIBUTE_LISTS = 4096
# It is odd, so no two numbers below 2^32 get the same key.
SCATTER = 2_654_435_761
TIMEOUT_SECONDS = 120


class Kind(Enum):
    BATCH = "BatchWriteItem"
    PUT = "PutItem"
    UPDATE = "UpdateItem"
    GET = "GetItem"
    CONSISTENT_GET = "consistent GetItem"
    QUERY = "Query"
    SCAN = "Scan"


def key_of(number: int) -> bytes:
    return b"k%d" % (number * SCATTER % 2**32)


class Contents:
    """Makes the attributes of items, without their keys. Each instance gives the same sequence."""

    def __init__(self, string_format: bytes) -> None:
        """`string_format` turns a string into a value of JSON."""
        self.random = random.Random(1)
        self.text_format = b'"t":' + string_format + b",%b"
        leg_format = b'"status_of_the_delivery_leg_%d":' + string_format
        self.lists = [
            b",".join(leg_format % (leg, self.random.choice(STATES)) for leg in range(1, 13))
            for _ in range(ATTRIBUTE_LISTS)
        ]

    def next(self) -> bytes:
        start = int(self.random.random() * (len(TEXT) - TEXT_BYTES))
        return self.text_format % (TEXT[start : start + TEXT_BYTES], self.lists[start % ATTRIBUTE_LISTS])


def connect(address: str) -> socket.socket:
    host, port = address.split(":")
    stream = socket.create_connection((host, int(port)), TIMEOUT_SECONDS)
    stream.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    # With a timeout, Python would poll before each call.
    stream.settimeout(None)
    return stream


# Gets all bytes since the request. Returns None until they are complete, and then whether it has succeeded.
Judge = Callable[[bytes], bool | None]


class Request(NamedTuple):
    encoded: bytes
    judge: Judge


class Sent(NamedTuple):
    requests: int
    # Attempts that have failed. Their requests were repeated.
    repeats: int
    seconds: float
    p99_millis: float
    generator_seconds: float


class UnderWay(NamedTuple):
    stream: socket.socket
    request: Request
    due: float
    received: bytes = b""


def send_all(streams: Sequence[socket.socket], requests: Iterator[Request], per_second: float = 0) -> Sent:
    """Each stream has one request at a time. With `per_second`, a latency counts from when its request was due."""
    idle, under_way = deque(streams), dict[int, UnderWay]()
    latencies: list[float] = []
    count = repeats = 0
    begun, cpu = time.monotonic(), time.thread_time()
    with select.epoll() as poll:
        for stream in streams:
            poll.register(stream, select.EPOLLIN)
        request = next(requests, None)
        while request or under_way:
            now = time.monotonic()
            due = begun + count / per_second if per_second else now
            if request and idle and due <= now:
                stream = idle.popleft()
                stream.sendall(request.encoded)
                under_way[stream.fileno()] = UnderWay(stream, request, due)
                count += 1
                request = next(requests, None)
                continue
            is_early = request and idle
            events = poll.poll(due - now if is_early else TIMEOUT_SECONDS)
            if not events and not is_early:
                sys.exit(f"no server has answered for {TIMEOUT_SECONDS} s")
            for descriptor, _ in events:
                if descriptor not in under_way:
                    sys.exit("a server has closed an idle connection")
                stream, its_request, due, received = under_way.pop(descriptor)
                received += stream.recv(262_144) or sys.exit("a server has closed a connection")
                has_succeeded = its_request.judge(received)
                if has_succeeded:
                    latencies.append(time.monotonic() - due)
                    idle.append(stream)
                elif has_succeeded is None:
                    under_way[descriptor] = UnderWay(stream, its_request, due, received)
                elif time.monotonic() - due > TIMEOUT_SECONDS:
                    sys.exit(f"a request keeps failing: {received[:500]!r}")
                else:
                    repeats += 1
                    stream.sendall(its_request.encoded)
                    under_way[descriptor] = UnderWay(stream, its_request, due)
    seconds, generator_seconds = time.monotonic() - begun, time.thread_time() - cpu
    return Sent(count, repeats, seconds, 1000 * nearest_rank(latencies, 99), generator_seconds)
