"""A client that takes little CPU time from the servers. Bodies are ready text, and servers must check no signature."""

import functools
import json
import socket
import time
from collections.abc import Sequence
from http import HTTPStatus

from .items import BATCH_ITEMS, BATCH_TIMEOUT_SECONDS
from .protocol import TIMEOUT_SECONDS, Endpoint, Refused, Response, parse_response, request_text

BATCHES_IN_FLIGHT = 40


@functools.cache
def head_template(operation: str) -> bytes:
    return request_text(operation, "").replace("content-length: 0", "content-length: %d").encode()


def read_response(stream: socket.socket) -> Response:
    received = b""
    while more := stream.recv(65_536):
        received += more
        if response := parse_response(received):
            return response
    raise Refused("the server has closed a connection")


class CheapConnection:
    def __init__(self, endpoint: Endpoint) -> None:
        host, port = endpoint.address.split(":")
        self.stream = socket.create_connection((host, int(port)), TIMEOUT_SECONDS)
        self.stream.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def send(self, operation: str, body: str) -> None:
        encoded = body.encode()
        self.stream.sendall(head_template(operation) % len(encoded) + encoded)

    def receive(self) -> Response:
        return read_response(self.stream)

    def close(self) -> None:
        self.stream.close()


def batch_bodies(table: str, writes: Sequence[str]) -> list[str]:
    batches = (",".join(writes[first : first + BATCH_ITEMS]) for first in range(0, len(writes), BATCH_ITEMS))
    return [f'{{"RequestItems":{{"{table}":[{it}]}}}}' for it in batches]


def may_be_repeated(failure: Response) -> bool:
    is_throttled = b"Throttling" in failure.body or b"ThroughputExceeded" in failure.body
    return is_throttled or failure.status >= HTTPStatus.INTERNAL_SERVER_ERROR


def left_to_send(body: str, response: Response) -> str | None:
    """The body that repeats what the server has not written of a batch."""
    if response.status == HTTPStatus.OK:
        unprocessed = json.loads(response.body).get("UnprocessedItems")
        return json.dumps({"RequestItems": unprocessed}) if unprocessed else None
    if may_be_repeated(response):
        return body
    raise Refused(f"BatchWriteItem: {response.body[:300]!r}")


class BatchWriter:
    """Has many batches in flight, with one thread."""

    def __init__(self, endpoint: Endpoint, table: str) -> None:
        self.table = table
        self.endpoint = endpoint
        self.connections: list[CheapConnection] = []

    def write(self, writes: Sequence[str]) -> None:
        """Each write is the JSON of a PutRequest or a DeleteRequest. They take effect in any order."""
        bodies = batch_bodies(self.table, writes)
        for first in range(0, len(bodies), BATCHES_IN_FLIGHT):
            left = bodies[first : first + BATCHES_IN_FLIGHT]
            deadline = time.monotonic() + BATCH_TIMEOUT_SECONDS
            while left := self.send_at_once(left):
                if time.monotonic() > deadline:
                    raise Refused(f"items of the table {self.table} stay unprocessed")
                time.sleep(0.05)

    def send_at_once(self, bodies: list[str]) -> list[str]:
        """Returns what is left to send."""
        while len(self.connections) < len(bodies):
            self.connections.append(CheapConnection(self.endpoint))
        batches = list(zip(self.connections, bodies, strict=False))
        for connection, body in batches:
            connection.send("BatchWriteItem", body)
        left = [left_to_send(body, connection.receive()) for connection, body in batches]
        return [it for it in left if it]

    def close(self) -> None:
        for connection in self.connections:
            connection.close()
