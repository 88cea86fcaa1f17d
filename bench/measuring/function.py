"""A function for triggers, which counts the records that it gets."""

import http.client
import json
import socketserver
import sys
import threading
import time
from contextlib import closing, suppress

from .processes import DYNAMODB, describe


class Received:
    """What the function has got."""

    def __init__(self) -> None:
        self.records, self.calls, self.last_call = 0, 0, 0.0
        self.changed = threading.Condition()

    def add(self, event: bytes) -> None:
        with self.changed:
            self.records += event.count(b'"SequenceNumber"')
            self.calls += 1
            self.last_call = time.monotonic()
            self.changed.notify()

    def wait_for(self, records: int) -> float:
        """Returns the time of the last call."""
        with self.changed:
            if not self.changed.wait_for(lambda: self.records >= records, timeout=30):
                sys.exit(f"after 30 s the function still lacks {records - self.records} records")
            return self.last_call


RECEIVED = Received()


class Function(socketserver.StreamRequestHandler):
    """It shares the cores with the servers, so it parses as little as it can."""

    def handle(self) -> None:
        length = 0
        with suppress(ConnectionError):
            for line in self.rfile:
                if line.lower().startswith(b"content-length:"):
                    length = int(line.partition(b":")[2])
                elif line == b"\r\n":
                    RECEIVED.add(self.rfile.read(length))
                    self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nnull")


class FunctionServer(socketserver.ThreadingTCPServer):
    daemon_threads = True
    request_queue_size = 128


def create_trigger(table: str, batch_size: int) -> None:
    mapping = {
        "EventSourceArn": describe(table)["LatestStreamArn"],
        "FunctionName": "count",
        "StartingPosition": "LATEST",
        "BatchSize": batch_size,
    }
    with closing(http.client.HTTPConnection(DYNAMODB)) as connection:
        body = json.dumps(mapping).encode()
        connection.request("POST", "/2015-03-31/event-source-mappings", body, {"Content-Type": "application/json"})
        response = connection.getresponse()
        if response.status != http.client.ACCEPTED:
            sys.exit(f"CreateEventSourceMapping: {response.read()[:200]!r}")


def start_function() -> str:
    """Returns the flag that tells a server of the function."""
    server = FunctionServer(("127.0.0.1", 0), Function)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"--function=count=http://127.0.0.1:{server.server_address[1]}/"
