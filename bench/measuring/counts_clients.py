"""The clients of bench/counts. They send in waves: each client one request at once, and then all wait for responses.

A server batches the requests that it has at the same time. So the cost of a request depends on how many arrive
together, and waves steady that number. Each client takes the servers in turn. So exactly a third of its requests
reach their shard's leader first, wherever that is.
"""

import functools
import socket
import ssl
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from http import HTTPStatus

from .cheap_client import may_be_repeated, read_response
from .counts_calls import Call
from .native_clients import Grpc
from .processes import TIMEOUT_SECONDS, Cluster, wait_until
from .protocol import Refused, Response, request_text
from .records import connect

PAUSE_SECONDS = 0.1


class UnknownOperation(Exception):
    """The binary lacks a call's operation."""


class HttpClient:
    def __init__(self, stream: socket.socket) -> None:
        self.stream = stream

    def encode(self, call: Call) -> bytes:
        return request_text(call.operation, call.body.decode()).encode()

    def receive(self) -> Response:
        return read_response(self.stream)


class GrpcClient:
    def __init__(self, stream: socket.socket, path: str) -> None:
        self.stream = stream
        self.grpc = Grpc(path)

    def encode(self, call: Call) -> bytes:
        self.grpc.call(call.body)
        return self.take_output()

    def receive(self) -> Response:
        while received := self.stream.recv(65_536):
            for ended in self.grpc.ended_calls(received):
                if ended.message is None:
                    return Response(HTTPStatus.SERVICE_UNAVAILABLE, b"the call of gRPC has failed")
                return Response(HTTPStatus.OK, ended.message)
            self.stream.sendall(self.take_output())
        raise Refused("the server has closed a connection")

    def take_output(self) -> bytes:
        output = bytes(self.grpc.output)
        self.grpc.output.clear()
        return output


Client = HttpClient | GrpcClient


class Waves:
    def __init__(self, clients: Sequence[Client]) -> None:
        """Neighbours in `clients` are connected to different servers."""
        self.clients = clients
        self.sent_waves = 0
        self.repeats = 0

    def send(self, calls: Sequence[Call], may_be_stale: bool = False) -> None:
        """Returns once each call has its right response. With `may_be_stale`, it repeats reads that get a wrong one."""
        self.sent_waves += 1
        clients = (self.clients[(self.sent_waves + it) % len(self.clients)] for it in range(len(calls)))
        left = dict(zip(clients, calls, strict=True))
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while True:
            for client, response in exchange(left).items():
                call = left[client]
                if is_right(call, response):
                    del left[client]
                    continue
                if call.effect and response.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
                    raise Refused(f"{call.operation} has an unknown outcome: {response.body[:300]!r}")
                is_stale = may_be_stale and call.effect is None and response.status == HTTPStatus.OK
                is_passing = response.status != HTTPStatus.OK and may_be_repeated(response)
                if not (is_stale or is_passing) or time.monotonic() > deadline:
                    sys.exit(f"{call.operation} {call.body[:300]!r} has got a WRONG response: {response.body[:500]!r}")
            if not left:
                return
            self.repeats += len(left)
            time.sleep(PAUSE_SECONDS)


def is_right(call: Call, response: Response) -> bool:
    if response.status == HTTPStatus.BAD_REQUEST and b"#UnknownOperationException" in response.body:
        raise UnknownOperation
    return response.status < HTTPStatus.INTERNAL_SERVER_ERROR and call.is_right(response.body)


def exchange(calls: dict[Client, Call]) -> dict[Client, Response]:
    # Signing takes time, so it comes before the first request leaves.
    requests = {client: client.encode(call) for client, call in calls.items()}
    try:
        for client, request in requests.items():
            client.stream.sendall(request)
        return {client: client.receive() for client in calls}
    except OSError as error:
        raise Refused(f"a connection to a server has failed: {error!r}") from error


def open_http(address: str, tls: ssl.SSLContext | None) -> HttpClient | None:
    """Returns None if the server closes the connection.

    A server does that unless the first request begins within seconds, and callgrind can stall it for longer. So a
    connection counts as open only after a request.
    """
    with suppress(OSError, Refused), ExitStack() as on_failure:
        stream = on_failure.enter_context(connect(address))
        stream.settimeout(TIMEOUT_SECONDS)
        if tls:
            stream = on_failure.enter_context(tls.wrap_socket(stream, server_hostname="localhost"))
        stream.sendall(request_text("DescribeLimits", "{}").encode())
        read_response(stream)
        on_failure.pop_all()
        return HttpClient(stream)
    return None


def open_client(cluster: Cluster, server: int, operation: str) -> Client:
    if operation.startswith("/"):
        stream = connect(f"127.0.0.1:{cluster.running[server].flag('--grpc-port')}")
        stream.settimeout(TIMEOUT_SECONDS)
        return GrpcClient(stream, operation)
    endpoint = cluster.endpoints[server]

    def attempt() -> HttpClient | None:
        cluster.check_running()
        return open_http(endpoint.address, tls_context(endpoint.ca) if endpoint.ca else None)

    return wait_until(f"a connection to {endpoint.address}", attempt)


@functools.cache
def tls_context(ca: str) -> ssl.SSLContext:
    return ssl.create_default_context(cafile=ca)


@contextmanager
def connected(cluster: Cluster, operation: str, clients: int) -> Iterator[Waves]:
    """Opens the same number of connections to each server, and at least one for each client."""
    opened: list[Client] = []
    with ExitStack() as streams:
        while len(opened) < clients:
            for server in range(len(cluster.endpoints)):
                opened.append(open_client(cluster, server, operation))
                streams.enter_context(opened[-1].stream)
        yield Waves(opened)
