"""The parts of bench/counts that need no server."""

import json
from types import SimpleNamespace

import pytest
from measuring import counts_clients
from measuring.callgrind import Dump, check_programs
from measuring.counts_calls import Call, Created, Effect, Place
from measuring.counts_clients import UnknownOperation, Waves
from measuring.counts_report import Cost, Counted, agreement_line, row_lines, shape_line
from measuring.counts_rows import NEW_PUT, ROWS, SIZES
from measuring.counts_runs import Side
from measuring.counts_shapes import attribute, compact
from measuring.protocol import Refused, Response, request_text

BODY = """
fn=parse
0 400
cfn=__rustc::__rust_alloc
calls=7 0
0 70
cob=/bin/minidynamo
cfi=???
cfn=mi_realloc
calls=2 0
0 20
cfn=mi_free
calls=9 0
0 90

fn=__rustc::__rust_alloc
0 14
cfn=mi_wmalloc_small
calls=7 0
0 56

fn=mi_realloc
0 10
cfn=mi_malloc
calls=2 0
0 10
"""
FILE = f"# callgrind format\npid: 7\nevents: Ir\nsummary: 580\n{BODY}\ntotals: 580\n"
TABLE = Created("table", "id", "iterator")


def test_an_allocation_counts_once_where_it_enters_the_allocator():
    dump = Dump([FILE, FILE], 1)
    assert (dump.instructions(), dump.allocations()) == (2 * 580, 2 * (7 + 2))


def test_a_joined_file_has_one_header_and_the_counts_of_all_servers():
    text = Dump([FILE, FILE], 1).joined("get")
    assert (text.count("events:"), text.count("summary: 1160\n"), text.count(BODY)) == (1, 1, 2)
    assert Dump([text], 1).instructions() == 1160


def test_a_missing_valgrind_is_named(monkeypatch, tmp_path):
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(SystemExit, match="apt-get install valgrind"):
        check_programs()


def test_idle_work_is_taken_off_by_the_time():
    assert Cost(1000, 50).without(Cost(100, 5), 2).divided_by(4) == Cost(200, 10)


def counted(*instructions, repeats=0):
    return Counted([Cost(it, 3) for it in instructions], repeats)


def test_a_row_has_the_ratios_of_two_binaries_and_names_repeats():
    assert row_lines("get", ["new", "old"], [counted(90, 91), counted(100, 100, repeats=2)]) == [
        "get: instructions: 90 (90 to 91) against 100 (100 to 100) = 0.91 (0.90 to 0.91) x",
        "get: allocations: 3.0 (3.0 to 3.0) against 3.0 (3.0 to 3.0) = 1.00 (1.00 to 1.00) x",
        "get: TOO HIGH for old, because 2 requests were repeated",
    ]


def test_a_binary_that_lacks_a_row_is_named_and_the_other_keeps_its_figure():
    assert row_lines("get", ["new", "old"], [counted(90, 90), None]) == [
        "get: 90 (90 to 90) instructions, 3.0 (3.0 to 3.0) allocations",
        "get: NO FIGURE for old, which lacks the operation",
    ]


def test_a_shape_is_divided_by_the_plain_text_of_its_own_binary():
    line = shape_line("maps", [counted(30), counted(120)], [counted(10), counted(20)])
    assert line == "maps: 3.00 against 6.00 x the instructions of plain text"


def test_the_agreement_names_the_worst_row():
    rows = {"a": [counted(100, 100)], "b": [counted(99, 101)], "c": [counted(7, 7), counted(95, 105)], "lacked": []}
    assert agreement_line(rows).endswith("by 2.0% in the median row, and by 10.0% in `c`")


@pytest.mark.parametrize("size", SIZES, ids=lambda it: it.name)
def test_each_shape_has_its_size(size):
    for shape in size.shapes:
        assert len(compact(attribute(shape, size.json_bytes)).encode()) == pytest.approx(size.json_bytes, 0.02, abs=40)


def test_the_length_of_a_request_counts_bytes():
    assert "content-length: 4\r\n" in request_text("PutItem", '"α"')


def test_each_row_has_its_own_name_and_follows_its_plain_text():
    names = [it.name for it in ROWS]
    assert len(set(names)) == len(names)
    assert all(row.plain_row in names[:number] for number, row in enumerate(ROWS) if row.plain_row)


def test_no_row_takes_an_error_for_its_response_and_no_read_takes_an_empty_one():
    for row in ROWS:
        call = row.call(Place(row.name, TABLE, 0, 0))
        if not call.operation.startswith("/"):
            assert not call.is_right(json.dumps({"__type": "aws#ValidationException"}).encode()), row.name
        assert call.effect or not call.is_right(b"{}"), row.name


class Scripted:
    """A client whose server gives these responses, and then right ones."""

    def __init__(self, *responses):
        self.responses = list(responses)
        self.sent = []
        self.stream = self

    def encode(self, call):
        return call.body

    def sendall(self, request):
        self.sent.append(request)

    def receive(self):
        return self.responses.pop(0) if self.responses else Response(200, b"right")


def read(body=b""):
    return Call("GetItem", body, lambda response: response == b"right")


@pytest.fixture(autouse=True)
def no_pause(monkeypatch):
    monkeypatch.setattr(counts_clients, "PAUSE_SECONDS", 0)


@pytest.mark.parametrize("bodies", [[b"a"], [b"a", b"b", b"c"]])
def test_a_cycle_sends_each_request_to_each_server(bodies):
    servers = [Scripted() for _ in range(3)]
    waves = Waves(servers)
    for _ in servers:
        waves.send([read(it) for it in bodies])
    assert [sorted(it.sent) for it in servers] == [bodies] * 3


def test_only_a_refused_request_is_repeated():
    servers = [Scripted(Response(400, b"#ThrottlingException"), Response(503, b"")), Scripted()]
    waves = Waves(servers)
    waves.send([read(), read()])
    assert ([len(it.sent) for it in servers], waves.repeats) == ([3, 1], 2)


def test_a_wrong_response_ends_the_run_unless_a_read_may_be_stale():
    wrong = Response(200, b"{}")
    Waves([Scripted(wrong)]).send([read()], may_be_stale=True)
    for call, may_be_stale in ((read(), False), (read()._replace(effect=Effect({}, None)), True)):
        with pytest.raises(SystemExit, match="WRONG"):
            Waves([Scripted(wrong)]).send([call], may_be_stale)


def test_an_unknown_operation_does_not_end_the_run():
    with pytest.raises(UnknownOperation):
        Waves([Scripted(Response(400, b'{"__type":"aws#UnknownOperationException"}'))]).send([read()])


def test_a_write_with_an_unknown_outcome_is_not_repeated():
    with pytest.raises(Refused, match="unknown outcome"):
        Waves([Scripted(Response(500, b""))]).send([read()._replace(effect=Effect({}, None))])


def test_a_row_begins_again_with_other_keys_after_a_closed_connection():
    side = Side(SimpleNamespace(cluster=SimpleNamespace(binary=SimpleNamespace(path="old"))), None)
    side.tables.created[NEW_PUT.table] = TABLE
    keys = []

    def count_once(row, _effort, attempt):
        keys.append(row.wave(TABLE, attempt, 0)[0].effect.key)
        if attempt == 0:
            raise Refused("closed")
        return counted(7)

    side.count_once = count_once
    assert side.count(NEW_PUT, None) == counted(7)
    assert keys[0] != keys[1]
