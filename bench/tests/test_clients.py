"""What the clients send, and how they read answers. The floods need wrk."""

import json
import threading
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any

import pytest
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from measuring.clients import Flood, Served, flooding, shares, signed_flood
from measuring.compare_ratios import WORKS
from measuring.items import Item, item_with, key, nth_key
from measuring.native_clients import (
    ACK,
    DATA,
    END_HEADERS,
    END_STREAM,
    HEADERS,
    PING,
    WINDOW_UPDATE,
    Etcd,
    Redis,
    frame,
)
from measuring.processes import wait_until
from measuring.protocol import Endpoint, Key, headers, signed


def record(flood: Flood, answer: bytes = b"{}") -> tuple[list[tuple[str, Any]], Served]:
    """Floods a server that always gives this answer. Returns each request's operation and body."""
    requests = []

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def handle(self) -> None:
            with suppress(ConnectionError):
                super().handle()

        def do_POST(self) -> None:
            body = json.loads(self.rfile.read(int(self.headers["content-length"])))
            requests.append((self.headers["x-amz-target"].split(".")[1], body))
            self.wfile.write(b"HTTP/1.1 200 OK\r\ncontent-length: %d\r\n\r\n%s" % (len(answer), answer))

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        with flooding(flood, [Endpoint(f"127.0.0.1:{server.server_port}")]) as served:
            wait_until("requests", lambda: served.sent()[0] > 10)
        server.shutdown()
    return requests, served


def flood_of(work: str) -> Flood:
    return Flood(f"item {work}", 1, "items", items=1000)


def size(item: Item) -> int:
    return sum(len(name) + len(value.get("S", "00")) for name, value in item.items())


@pytest.mark.parametrize("work", WORKS)
def test_each_work_sends_json_and_a_read_without_items_fails(work: str) -> None:
    requests, served = record(flood_of(work))
    is_read = requests[0][0] in ("GetItem", "Query")
    assert (served.failed > 0, served.count > 0) == (is_read, not is_read)


def test_a_flood_puts_items_like_those_of_the_table() -> None:
    keys = [nth_key(it, 1000) for it in range(1000)]
    assert [keys[1], keys[100], keys[999]] == [key(f"user{it:010}", at) for it, at in ((1, 0), (0, 1), (99, 9))]
    for _, body in record(flood_of("put_item"))[0][:100]:
        assert {it: body["Item"][it] for it in ("id", "at")} in keys
        assert size(body["Item"]) == size(item_with(keys[0])) == pytest.approx(300, abs=3)


def test_a_delete_follows_the_put_of_its_item() -> None:
    (first, put), (second, delete) = record(flood_of("put_and_delete"))[0][1:3]
    assert (first, second) == ("PutItem", "DeleteItem") and delete["Key"].items() < put["Item"].items()


def test_each_transaction_has_its_own_token() -> None:
    requests, _ = record(flood_of("transact_write_items"))
    assert len({body["ClientRequestToken"] for _, body in requests}) == len(requests)


def test_signed_requests_arrive_as_they_were_made(tmp_path: Path) -> None:
    requests, _ = record(signed_flood(tmp_path, 1, "items", "PutItem", [{"Item": key("a")}] * 2))
    assert all(it == ("PutItem", {"TableName": "items", "Item": key("a")}) for it in requests)


def test_a_signature_is_that_of_the_sdk() -> None:
    fields = signed(headers("GetItem"), "{}", Key("id", "secret", "token"))
    authorization, _ = fields.pop("authorization"), fields.pop("connection")
    request = AWSRequest("POST", "http://localhost/", fields, "{}")
    request.context["timestamp"] = fields["x-amz-date"]
    sdk = SigV4Auth(Credentials("id", "secret"), "dynamodb", "local")
    assert authorization.endswith(sdk.signature(sdk.string_to_sign(request, sdk.canonical_request(request)), request))


def test_no_client_is_lost_between_servers() -> None:
    assert (shares(64, 3), shares(1, 3)) == ([22, 21, 21], [1])


def test_a_put_has_the_bytes_that_etcd_reads_and_waits_for_the_window() -> None:
    etcd, message = Etcd(), b"\0\0\0\x01\x32" + b"\x0a\x01k\x12\xac\x02" + b"v" * 300
    etcd.window = len(message) - 1
    etcd.put(b"k", b"v" * 300, 0)
    assert message not in etcd.output
    etcd.receive(frame(WINDOW_UPDATE, 0, 0, b"\0\0\0\1"))
    assert etcd.output.endswith(b"\0\x01\x37\0\x01\0\0\0\x01" + message)


def test_an_answer_of_etcd_counts_when_it_is_complete_and_fails_without_a_message() -> None:
    etcd, last = Etcd(), END_HEADERS | END_STREAM
    etcd.put(b"a", b"", 10)
    etcd.put(b"b", b"", 20)
    frames = [(HEADERS, END_HEADERS, 1), (DATA, 0, 1), (PING, 0, 0), (HEADERS, last, 3), (HEADERS, last, 1)]
    received = b"".join(frame(*it, b"12345678") for it in frames)
    assert (etcd.receive(received[:-1]), etcd.receive(received[-1:])) == ([(20, False)], [(10, True)])
    assert etcd.output.endswith(frame(PING, ACK, 0, b"12345678"))


def test_only_ok_is_a_success_of_redis() -> None:
    redis = Redis()
    redis.put(b"k", b"vw", 7)
    assert redis.output == b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$2\r\nvw\r\n"
    assert [redis.receive(it) for it in (b"+OK\r", b"\n", b"-ERR\r\n")] == [[], [(7, True)], [(7, False)]]
