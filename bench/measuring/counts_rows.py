"""The rows of bench/counts, with their servers and tables."""

from collections.abc import Callable, Sequence
from enum import Enum
from functools import partial
from typing import NamedTuple

from . import counts_calls as calls
from .counts_calls import BATCH_KEYS, FEW_CLIENTS, MANY_CLIENTS, PAGE_ITEMS, SOME_CLIENTS, Call, Created, Place
from .counts_shapes import MAIN_SHAPES, PLAIN_TEXT, SHAPES, Json
from .items import BATCH_ITEMS, SHARDS
from .records import SCANNED_ITEMS

SERVERS = 3


class Setup(Enum):
    SERVERS = "three servers"
    SECURED = "three servers with TLS and an access key"
    ONE_NODE = "one node"


class Table(NamedTuple):
    name: str
    shards: int
    first_items: Callable[[], list[Json]] = list
    has_plain_values: bool = False
    has_index_and_stream: bool = False
    has_vector_index: bool = False


RECORDS = Table("records", SHARDS, calls.first_records)
PLAIN = Table("plain", SHARDS, has_plain_values=True)
INDEXED = Table("indexed", 1, calls.first_indexed_records, has_index_and_stream=True)
VECTORS = Table("vectors", 1, calls.first_vectors, has_vector_index=True)
SHAPED = Table("shaped", 1)


class Row(NamedTuple):
    name: str
    call: Callable[[Place], Call]
    # Each sends one request in a wave.
    clients: int = MANY_CLIENTS
    # The figures are for one of so many items of a request.
    items: int = 1
    # A quick round has so many cycles. In a cycle, each client has a wave with each server.
    cycles: int = 1
    table: Table = RECORDS
    setup: Setup = Setup.SERVERS
    # The name of the row that has the same request with plain text.
    plain_row: str | None = None

    def wave(self, table: Created, attempt: int, number: int) -> list[Call]:
        """Each attempt at a row writes to its own partitions."""
        return [self.call(Place(f"{self.name} {attempt}", table, client, number)) for client in range(self.clients)]


def page(name: str, call: Callable[[Place], Call]) -> Row:
    return Row(f"an item of {name}", call, SOME_CLIENTS, PAGE_ITEMS)


def batch(name: str, call: Callable[[Place], Call], items: int = BATCH_ITEMS, cycles: int = 1) -> Row:
    return Row(f"an item of {name}", call, FEW_CLIENTS, items, cycles)


GET = Row("get", calls.get, cycles=2)
CONSISTENT_GET = Row("consistent get", partial(calls.get, ConsistentRead=True), cycles=2)
NEW_PUT = Row("put of a new item", calls.new_put)
LOAD = batch("a load by BatchWriteItem", calls.batch_put)

# The reads come first, so that a scan finds only the table's first items.
READS = [
    GET,
    CONSISTENT_GET,
    Row("get with a projection", calls.projecting_get),
    Row("get of a hot item", calls.hot_get, cycles=2),
    Row("consistent get of a hot item", partial(calls.hot_get, ConsistentRead=True)),
    Row("query of one item", calls.query_of_one),
    page(f"a query of {PAGE_ITEMS}", calls.query_of_a_page),
    page("a query with a projection", calls.projecting_query),
    page("a query whose filter discards all", calls.filtering_query),
    batch(f"a scan of {SCANNED_ITEMS}", calls.scan, SCANNED_ITEMS),
    batch("a scan whose filter discards all", calls.filtering_scan, SCANNED_ITEMS, cycles=2),
    batch("BatchGetItem", calls.batch_get, BATCH_KEYS),
    Row("TransactGetItems in one shard", partial(calls.transact_get, in_one_shard=True), SOME_CLIENTS, cycles=2),
    Row("TransactGetItems over shards", partial(calls.transact_get, in_one_shard=False), SOME_CLIENTS),
    Row("SELECT by ExecuteStatement", calls.select),
    batch("SELECT by BatchExecuteStatement", calls.batch_select, cycles=2),
]
WRITES = [
    NEW_PUT,
    Row("put of an existing item", calls.overwriting_put),
    Row("put with a condition", partial(calls.new_put, ConditionExpression="attribute_not_exists(id)")),
    Row("put whose condition fails", calls.failing_put),
    Row("put of a hot item", calls.hot_put),
    Row("put of a single client", calls.new_put, clients=1, cycles=10),
    Row("update", calls.update),
    Row("update with a condition that returns the item", calls.conditional_update),
    Row("update of a hot item", calls.hot_update),
    LOAD,
    batch("inserts by BatchReplaceItem", calls.batch_insert),
    batch("patches by BatchReplaceItem", calls.batch_patch),
    Row("ReplaceItem", calls.replace),
    Row("PatchItem", calls.patch),
    Row("TransactWriteItems in one shard", partial(calls.transact_write, in_one_shard=True), SOME_CLIENTS),
    Row("TransactWriteItems over shards", partial(calls.transact_write, in_one_shard=False), SOME_CLIENTS),
    Row("TransactWriteItems with a hot item", calls.hot_transaction, SOME_CLIENTS),
    Row("UPDATE by ExecuteStatement", calls.update_statement),
    batch("UPDATE by BatchExecuteStatement", calls.batch_of_update_statements),
    Row("UPDATE by ExecuteTransaction", calls.transaction_of_update_statements, SOME_CLIENTS),
    Row("delete", calls.delete),
    Row("delete with a condition", partial(calls.delete, ConditionExpression="attribute_exists(id)")),
]
OTHER_TABLES = [
    Row("get by gRPC", calls.grpc_get, table=PLAIN),
    Row("put by gRPC", calls.grpc_put, table=PLAIN),
    page("a query of an index", calls.query_of_an_index)._replace(table=INDEXED),
    page("GetRecords", calls.get_records)._replace(table=INDEXED),
    Row("put with an index and a stream", calls.indexed_put, table=INDEXED),
    Row("SearchVectors", calls.search, SOME_CLIENTS, table=VECTORS),
]
SECURED = [
    it._replace(name=f"{it.name}, with TLS and signatures", setup=Setup.SECURED)
    for it in (GET, CONSISTENT_GET, NEW_PUT, LOAD)
]


class Size(NamedTuple):
    name: str
    json_bytes: int
    cycles: int
    shapes: Sequence[str]


SIZES = [
    Size("200 B", 200, 20, [*MAIN_SHAPES]),
    Size("1 KB", 1000, 15, [*MAIN_SHAPES]),
    Size("10 KB", 10_000, 6, [*SHAPES]),
    Size("100 KB", 100_000, 1, [*MAIN_SHAPES]),
]


def shaped_row(verb: str, size: Size, shape: str) -> Row:
    is_cheap = verb == "get" or shape == PLAIN_TEXT
    call = calls.shaped_get if verb == "get" else calls.shaped_put
    return Row(
        f"{verb} {size.name} of {shape}",
        partial(call, shape=shape, json_bytes=size.json_bytes),
        clients=1,
        # Idle work comes in bursts, which would decide a round with few instructions.
        cycles=size.cycles * (4 if is_cheap else 1),
        table=SHAPED,
        setup=Setup.ONE_NODE,
        plain_row=None if shape == PLAIN_TEXT else f"{verb} {size.name} of {PLAIN_TEXT}",
    )


SHAPED_ROWS = [shaped_row(verb, size, shape) for size in SIZES for verb in ("get", "put") for shape in size.shapes]
ROWS = READS + WRITES + OTHER_TABLES + SHAPED_ROWS + SECURED
