"""Clients and floods of puts for the protocols that wrk can't speak: gRPC, and that of Redis.

One thread writes the bytes itself. A library for gRPC would take much CPU time from the servers on the same cores.
"""

import math
import random
import select
import socket
import struct
import sys
import threading
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from statistics import fmean
from typing import NamedTuple

from .clients import PERCENTILES, Served, nearest_rank, shares
from .items import ITEM_BYTES

TIMEOUT_SECONDS = 30
# HTTP/2 (RFC 9113): the types of frames, their flags, and the first window of a connection.
DATA, HEADERS, RST_STREAM, SETTINGS, PING, GOAWAY, WINDOW_UPDATE = 0, 1, 3, 4, 6, 7, 8
END_STREAM, ACK, END_HEADERS = 1, 1, 4
WINDOW = 65_535
FRAME_HEAD = struct.Struct(">IBI")
MESSAGE_HEAD_BYTES = 5
# HPACK (RFC 7541): POST and http are in the static table. The first call adds the rest to the dynamic one.
LATER_HEADERS = b"\x83\x86\xc1\xc0\xbf\xbe"

# For each answer: when its put was sent, and whether it has succeeded.
Answers = list[tuple[float, bool]]


def frame(kind: int, flags: int, stream: int, payload: bytes = b"") -> bytes:
    return FRAME_HEAD.pack(len(payload) << 8 | kind, flags, stream) + payload


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def field(number: int, content: bytes) -> bytes:
    """A string or bytes in a message of Protocol Buffers."""
    return bytes([number << 3 | 2]) + varint(len(content)) + content


class Ended(NamedTuple):
    stream: int
    # None if the call has failed.
    message: bytes | None


class Grpc:
    """One connection with many calls of one method. The caller sends and clears `output`."""

    def __init__(self, path: str) -> None:
        fields = {":path": path, ":authority": "localhost", "content-type": "application/grpc", "te": "trailers"}
        literals = "".join(f"@{len(name):c}{name}{len(it):c}{it}" for name, it in fields.items())
        self.first_headers = b"\x83\x86" + literals.encode()
        self.output = bytearray(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS, 0, 0))
        self.input = b""
        self.next_stream, self.window, self.consumed = 1, WINDOW, 0
        # What each running call has received.
        self.running: dict[int, bytes] = {}
        # Messages that wait for the window, with their streams.
        self.waiting: list[tuple[int, bytes]] = []

    def call(self, message: bytes) -> int:
        """Returns its stream. The message must fit into one frame."""
        stream = self.next_stream
        self.next_stream += 2
        self.waiting.append((stream, len(message).to_bytes(MESSAGE_HEAD_BYTES) + message))
        self.running[stream] = b""
        self.send_waiting()
        return stream

    def send_waiting(self) -> None:
        while self.waiting and len(self.waiting[0][1]) <= self.window:
            stream, message = self.waiting.pop(0)
            self.window -= len(message)
            self.output += frame(HEADERS, END_HEADERS, stream, self.first_headers if stream == 1 else LATER_HEADERS)
            self.output += frame(DATA, END_STREAM, stream, message)

    def ended_calls(self, received: bytes) -> list[Ended]:
        self.input += received
        ended = []
        while len(self.input) >= FRAME_HEAD.size:
            length_and_kind, flags, stream = FRAME_HEAD.unpack_from(self.input)
            end, kind = FRAME_HEAD.size + (length_and_kind >> 8), length_and_kind & 255
            if len(self.input) < end:
                break
            payload, self.input = self.input[FRAME_HEAD.size : end], self.input[end:]
            if kind == DATA:
                self.running[stream] += payload
                self.consumed += len(payload)
            elif (kind == RST_STREAM or (kind == HEADERS and flags & END_STREAM)) and stream in self.running:
                # A call that has failed ends without a message, so its headers need no decoding.
                data = self.running.pop(stream)
                ended.append(Ended(stream, data[MESSAGE_HEAD_BYTES:] if kind == HEADERS and data else None))
            elif kind in (SETTINGS, PING) and not flags & ACK:
                self.output += frame(kind, ACK, 0, payload if kind == PING else b"")
            elif kind == WINDOW_UPDATE and stream == 0:
                self.window += int.from_bytes(payload)
                self.send_waiting()
            elif kind == GOAWAY:
                sys.exit(f"a server of gRPC has closed a connection: {payload!r}")
        if self.consumed > WINDOW // 4:
            self.output += frame(WINDOW_UPDATE, 0, 0, self.consumed.to_bytes(4))
            self.consumed = 0
        return ended


class Etcd(Grpc):
    def __init__(self) -> None:
        super().__init__("/etcdserverpb.KV/Put")
        self.sent: dict[int, float] = {}

    def put(self, key: bytes, value: bytes, now: float) -> None:
        stream = self.call(field(1, key) + field(2, value))
        self.sent[stream] = now

    def receive(self, received: bytes) -> Answers:
        return [(self.sent.pop(it.stream), it.message is not None) for it in self.ended_calls(received)]


class Redis:
    """One connection with one SET at a time. The caller sends and clears `output`."""

    def __init__(self) -> None:
        self.output, self.input, self.sent = bytearray(), b"", 0.0

    def put(self, key: bytes, value: bytes, now: float) -> None:
        self.output += b"*3\r\n$3\r\nSET\r\n$%d\r\n%b\r\n$%d\r\n%b\r\n" % (len(key), key, len(value), value)
        self.sent = now

    def receive(self, received: bytes) -> Answers:
        answer, end, self.input = (self.input + received).rpartition(b"\r\n")
        return [(self.sent, answer == b"+OK")] if end else []


class Writers:
    """Clients that each send a put as soon as they have the last answer."""

    def __init__(self, address: str, connections: Sequence[Etcd | Redis], clients: int) -> None:
        self.address, self.connections, self.clients = address, connections, clients
        self.sent, self.failed = 0, 0
        self.latencies: list[float] = []

    def write(self, keys: Iterator[int]) -> None:
        """Returns when each key's put has its answer."""
        value, (host, port) = random.randbytes(ITEM_BYTES), self.address.split(":")

        def send(stream: socket.socket, connection: Etcd | Redis, puts: int, now: float) -> None:
            while puts and (key := next(keys, None)) is not None:
                connection.put(b"user%010d" % key, value, now)
                self.sent += 1
                puts -= 1
            if connection.output:
                stream.sendall(connection.output)
                connection.output.clear()

        with ExitStack() as sockets, select.epoll() as poll:
            opened = {}
            for connection, clients in zip(self.connections, shares(self.clients, len(self.connections)), strict=False):
                stream = sockets.enter_context(socket.create_connection((host, int(port))))
                stream.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                poll.register(stream, select.EPOLLIN)
                opened[stream.fileno()] = stream, connection
                send(stream, connection, clients, time.monotonic())
            while len(self.latencies) + self.failed < self.sent:
                for descriptor, _ in poll.poll(TIMEOUT_SECONDS) or sys.exit(f"{self.address} does not answer"):
                    stream, connection = opened[descriptor]
                    received = stream.recv(16_384) or sys.exit(f"{self.address} has closed a connection")
                    answers, now = connection.receive(received), time.monotonic()
                    for sent, has_succeeded in answers:
                        if has_succeeded:
                            self.latencies.append(now - sent)
                        else:
                            self.failed += 1
                    send(stream, connection, len(answers), now)

    @contextmanager
    def flooding(self, keys: int) -> Iterator[Served]:
        """Like `flooding` of clients.py, with puts of random keys."""
        stopped, served, begun = threading.Event(), Served(sent=lambda: [self.sent]), time.monotonic()

        def random_keys() -> Iterator[int]:
            while not stopped.is_set():
                yield math.floor(keys * random.random())

        with ThreadPoolExecutor(1) as thread:
            writing = thread.submit(self.write, random_keys())
            try:
                yield served
            finally:
                stopped.set()
                writing.result()
        served.count, served.failed = len(self.latencies), self.failed
        served.per_second = served.count / (time.monotonic() - begun)
        micros = sorted(round(it * 1e6) for it in self.latencies) or [0]
        served.micros = {"mean": fmean(micros)} | {name: nearest_rank(micros, it) for name, it in PERCENTILES.items()}
