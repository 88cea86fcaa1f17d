"""The generator of the paired rows, and its two protocols."""

import json
import socket
import threading
from pathlib import Path
from types import SimpleNamespace

import pytest
from measuring.postgres import READY, Postgres, execution, message
from measuring.record_servers import MiniDynamo
from measuring.record_turns import CONSISTENT_GETS, GETS, LOAD, Side
from measuring.records import ITEM_BYTES, Kind, Request, key_of, send_all


def ours():
    return MiniDynamo(SimpleNamespace(directory=None, binary=SimpleNamespace(run=lambda *_: "")))


def theirs():
    return Postgres(Path("/missing"), Path("/missing"), None)


def body_of(request):
    return json.loads(request.partition(b"\r\n\r\n")[2])


def test_both_systems_get_the_same_items_of_about_1_kb():
    keys = [key_of(it) for it in range(25)]
    items = [it["PutRequest"]["Item"] for it in body_of(ours().request(Kind.BATCH, keys))["RequestItems"]["items"]]
    plain = [{name: value["S"] for name, value in it.items()} for it in items]
    assert all(sum(map(len, [*it, *it.values()])) == pytest.approx(ITEM_BYTES, abs=30) for it in plain)
    rows = [text.encode() for it in plain for text in (it.pop("id"), json.dumps(it, separators=(",", ":")))]
    assert theirs().request(Kind.BATCH, keys) == execution(Kind.BATCH, rows)


@pytest.mark.parametrize("kind", [it for it in Kind if it is not Kind.BATCH])
def test_each_request_names_its_key(kind):
    body = body_of(ours().request(kind, [b"k7"]))
    assert '{"S": "k7"}' in json.dumps(body) and body.get("ConsistentRead", False) == (kind is Kind.CONSISTENT_GET)


def test_a_load_repeats_no_key_and_reads_ask_only_for_its_keys():
    side = Side(None)
    written = {key for _ in range(400) for key in side.keys(LOAD)}
    assert len(written) == 10_000 and all(side.keys(GETS)[0] in written for _ in range(1000))


def test_each_request_of_a_mix_is_judged_by_its_own_kind():
    requests = list(Side(ours()).requests(CONSISTENT_GETS._replace(put_every=3), lambda count: count < 6))
    are_puts = [False, False, True] * 2
    assert [b".PutItem\r\n" in it.encoded for it in requests] == are_puts
    assert [it.judge(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n{}") for it in requests] == are_puts


@pytest.mark.parametrize(
    ("kind", "status", "body", "has_succeeded"),
    [
        (Kind.GET, 200, b"x" * 1200, True),
        (Kind.GET, 200, b"{}", False),
        (Kind.PUT, 200, b"{}", True),
        (Kind.PUT, 400, b"{}", False),
        (Kind.BATCH, 200, b'{"UnprocessedItems":{}}', True),
        (Kind.BATCH, 200, b'{"UnprocessedItems":{"items":[{"PutRequest":{}}]}}', False),
    ],
    ids=range(6),
)
def test_only_a_complete_result_of_ours_succeeds(kind, status, body, has_succeeded):
    response = b"HTTP/1.1 %d X\r\ncontent-length: %d\r\n\r\n%b" % (status, len(body), body)
    assert [ours().judge(kind, it) for it in (response[:-1], response)] == [None, has_succeeded]


@pytest.mark.parametrize(
    ("kind", "kinds", "has_succeeded"),
    [(Kind.GET, "2DC", True), (Kind.GET, "2C", False), (Kind.PUT, "2C", True), (Kind.PUT, "2E", False)],
)
def test_only_a_complete_result_of_postgres_succeeds(kind, kinds, has_succeeded):
    response = b"".join(message(it.encode(), b"ED") for it in kinds) + READY
    assert [theirs().judge(kind, it) for it in (response[:-1], response)] == [None, has_succeeded]


def test_a_failed_request_is_repeated_and_counts_once():
    client, server = socket.socketpair()
    seen = []

    def serve():
        while request := server.recv(1):
            seen.append(request)
            server.sendall(b"no." if len(seen) == 2 else b"ok.")

    def judge(received):
        return received == b"ok." if received.endswith(b".") else None

    thread = threading.Thread(target=serve)
    thread.start()
    with client:
        sent = send_all([client], (Request(it, judge) for it in (b"a", b"b", b"c")))
    thread.join()
    server.close()
    assert (b"".join(seen), sent.requests, sent.repeats) == (b"abbc", 3, 1)
