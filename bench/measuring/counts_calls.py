"""The requests of bench/counts, each with the response that it must get.

Each function makes the call of one client in one wave. Reads ask for the items that the table has from its start.
Writes have their own partitions, so no row depends on another.
"""

import base64
import functools
import json
import uuid
import zlib
from collections.abc import Callable, Sequence
from random import Random
from typing import Any, NamedTuple

from .counts_shapes import Json, attribute, compact
from .items import BATCH_ITEMS, key
from .native_clients import field
from .records import SCANNED_ITEMS, Contents

MANY_CLIENTS, SOME_CLIENTS, FEW_CLIENTS = 63, 12, 3
PAGE_ITEMS, BATCH_KEYS, TRANSACTION_ITEMS = 20, 50, 3
VECTORS, DIMENSIONS, NEAREST = 100, 64, 10
GRPC_GET, GRPC_PUT = "/minidynamo.v1.KeyValue/Get", "/minidynamo.v1.KeyValue/Put"
INDEXED, VECTOR_INDEX = "depot", "near"
ONE = {"N": "1"}
ADD_ONE = {"UpdateExpression": "SET visits = visits + :one", "ExpressionAttributeValues": {":one": ONE}}
# No item passes it.
FILTER = "visits > :one AND begins_with(t, :start)"
FILTER_VALUES = {":one": ONE, ":start": {"S": "a"}}
SELECT, UPDATE = 'SELECT * FROM "{}"', 'UPDATE "{}" SET visits = visits + 1'
PROJECTED = ["visits", "status_of_the_delivery_leg_7"]


class Created(NamedTuple):
    """What requests must know of their table."""

    name: str
    id: str
    # It points at the first record, if the table has a stream.
    iterator: str | None


class Place(NamedTuple):
    """Where a call stands in its row."""

    row: str
    table: Created
    client: int
    # It counts from the row's start, through all rounds.
    wave: int

    def own_key(self, at: int = 0, partition: int = 0) -> Json:
        """No other client and no other row uses it."""
        return key(f"{zlib.crc32(self.row.encode()):08x}-{self.client:02}-{partition:02}", at)

    def new_keys(self, partitions: int) -> list[Json]:
        """Each wave has its own, but in the same partitions. So all waves reach the same shards."""
        return [self.own_key(self.wave, it) for it in range(partitions)]

    def hot_key(self) -> Json:
        return self._replace(client=0).own_key()


class Effect(NamedTuple):
    key: Json
    # None if it is deleted.
    item: Json | None


class Call(NamedTuple):
    # A name in DynamoDB's protocol, or the path of a method of gRPC.
    operation: str
    body: bytes
    # Gets the body of the response.
    is_right: Callable[[bytes], bool]
    # The table must have these items before the row begins.
    needs: Sequence[Json] = ()
    # What a read finds after a write's wave.
    effect: Effect | None = None


@functools.cache
def contents() -> list[Json]:
    sequence = Contents(b'{"S":"%b"}')
    return [json.loads(b"{%b}" % sequence.next()) for _ in range(256)]


def use_contents(others: Sequence[Json]) -> None:
    """From here on, records have one of these beside their key and their counter."""
    contents()[:] = others


def record(its_key: Json, visits: int = 0) -> Json:
    """An item of 1 KB, as in a table at a real size, with a counter."""
    variant = zlib.crc32(compact(its_key).encode()) % len(contents())
    return its_key | contents()[variant] | {"visits": {"N": str(visits)}}


def single_key(number: int) -> Json:
    return key(f"single-{number % MANY_CLIENTS:02}")


def page_keys(number: int) -> list[Json]:
    return [key(f"page-{number:02}", at) for at in range(PAGE_ITEMS)]


def records(keys: Sequence[Json]) -> list[Json]:
    return [record(it) for it in keys]


def first_records() -> list[Json]:
    singles = [single_key(it) for it in range(MANY_CLIENTS)]
    return records(singles + [it for number in range(SOME_CLIENTS) for it in page_keys(number)])


def first_indexed_records() -> list[Json]:
    return [it | {INDEXED: {"S": "first"}} for it in records(page_keys(0))]


def vector(number: int) -> list[Json]:
    random = Random(number)
    return [{"N": f"{random.uniform(-1, 1):.6f}"} for _ in range(DIMENSIONS)]


def first_vectors() -> list[Json]:
    return [key("vector", it) | {"v": {"L": vector(it)}} for it in range(VECTORS)]


def plain_value(name: str) -> bytes:
    return Random(name).randbytes(1000)


def plain_key(name: str) -> Json:
    return {"key": {"B": base64.b64encode(name.encode()).decode()}}


def plain_item(name: str) -> Json:
    return plain_key(name) | {"value": {"B": base64.b64encode(plain_value(name)).decode()}}


def has(**members: object) -> Callable[[Any], bool]:
    """The response has these members, and is no error. None stands for a missing one."""
    return lambda response: "__type" not in response and all(response.get(it) == members[it] for it in members)


def same_items(found: Sequence[Json], wanted: Sequence[Json]) -> bool:
    return len(found) == len(wanted) and all(it in found for it in wanted)


def call(operation: str, is_right: Callable[[Any], bool], **request: object) -> Call:
    return Call(operation, compact(request).encode(), lambda body: is_right(json.loads(body)))


def on_table(place: Place, operation: str, is_right: Callable[[Any], bool], **request: object) -> Call:
    return call(operation, is_right, TableName=place.table.name, **request)


def writing(write: Call, its_key: Json, item: Json | None, needs: Sequence[Json] = ()) -> Call:
    return write._replace(needs=needs, effect=Effect(its_key, item))


def counting(write: Call, place: Place, keys: Sequence[Json]) -> Call:
    """For a write that raises the counter of these items in each wave."""
    return writing(write, keys[0], record(keys[0], place.wave + 1), needs=records(keys))


def token(place: Place) -> str:
    """AWS's SDKs give each transaction one."""
    return str(uuid.uuid5(uuid.NAMESPACE_OID, repr(place)))


def get(place: Place, **options: object) -> Call:
    wanted = single_key(place.client)
    return on_table(place, "GetItem", has(Item=record(wanted)), Key=wanted, **options)


def hot_get(place: Place, **options: object) -> Call:
    return get(place._replace(client=0), **options)


def projected(item: Json) -> Json:
    return {name: item[name] for name in PROJECTED if name in item}


def projecting_get(place: Place) -> Call:
    wanted = single_key(place.client)
    is_right = has(Item=projected(record(wanted)))
    return on_table(place, "GetItem", is_right, Key=wanted, ProjectionExpression=", ".join(PROJECTED))


def query(place: Place, of: Json, is_right: Callable[[Any], bool], values: Json, **options: object) -> Call:
    condition = {"KeyConditionExpression": "id = :id", "ExpressionAttributeValues": {":id": of["id"]} | values}
    return on_table(place, "Query", is_right, **condition, **options)


def query_of_one(place: Place) -> Call:
    wanted = single_key(place.client)
    return query(place, wanted, has(Items=[record(wanted)]), {})


def query_of_a_page(place: Place) -> Call:
    keys = page_keys(place.client)
    return query(place, keys[0], has(Items=records(keys)), {})


def filtering_query(place: Place) -> Call:
    is_right = has(Items=[], ScannedCount=PAGE_ITEMS)
    return query(place, page_keys(place.client)[0], is_right, FILTER_VALUES, FilterExpression=FILTER)


def projecting_query(place: Place) -> Call:
    keys = page_keys(place.client)
    is_right = has(Items=[projected(it) for it in records(keys)])
    return query(place, keys[0], is_right, {}, ProjectionExpression=", ".join(PROJECTED))


def scan(place: Place) -> Call:
    def is_right(response: Json) -> bool:
        items = response.get("Items", [])
        keys = [key(it["id"]["S"], int(it["at"]["N"])) for it in items]
        return len({compact(it) for it in keys}) == SCANNED_ITEMS and items == records(keys)

    return on_table(place, "Scan", is_right, Limit=SCANNED_ITEMS)


def filtering_scan(place: Place) -> Call:
    options = {"FilterExpression": FILTER, "ExpressionAttributeValues": FILTER_VALUES}
    return on_table(place, "Scan", has(Items=[], ScannedCount=SCANNED_ITEMS), Limit=SCANNED_ITEMS, **options)


def single_keys(place: Place, count: int) -> list[Json]:
    return [single_key(place.client * count + it) for it in range(count)]


def batch_get(place: Place) -> Call:
    keys = single_keys(place, BATCH_KEYS)

    def is_right(response: Json) -> bool:
        return same_items(response.get("Responses", {}).get(place.table.name, []), records(keys))

    return call("BatchGetItem", is_right, RequestItems={place.table.name: {"Keys": keys}})


def transact_get(place: Place, in_one_shard: bool) -> Call:
    keys = page_keys(place.client)[:TRANSACTION_ITEMS] if in_one_shard else single_keys(place, TRANSACTION_ITEMS)
    gets = [{"Get": {"TableName": place.table.name, "Key": it}} for it in keys]
    return call("TransactGetItems", has(Responses=[{"Item": it} for it in records(keys)]), TransactItems=gets)


def statement(text: str, place: Place, its_key: Json) -> Json:
    whole = f'{text.format(place.table.name)} WHERE id = ? AND "at" = ?'
    return {"Statement": whole, "Parameters": [its_key["id"], its_key["at"]]}


def select(place: Place) -> Call:
    wanted = single_key(place.client)
    return call("ExecuteStatement", has(Items=[record(wanted)]), **statement(SELECT, place, wanted))


def batch_select(place: Place) -> Call:
    keys = single_keys(place, BATCH_ITEMS)

    def is_right(response: Json) -> bool:
        return [it.get("Item") for it in response.get("Responses", [])] == records(keys)

    return call("BatchExecuteStatement", is_right, Statements=[statement(SELECT, place, it) for it in keys])


def put(place: Place, item: Json, **options: object) -> Call:
    its_key = {name: item[name] for name in ("id", "at")}
    return writing(on_table(place, "PutItem", has(), Item=item, **options), its_key, item)


def new_put(place: Place, **options: object) -> Call:
    return put(place, record(place.own_key(place.wave)), **options)


def overwriting_put(place: Place) -> Call:
    own = place.own_key()
    return counting(put(place, record(own, place.wave + 1)), place, [own])


def hot_put(place: Place) -> Call:
    return put(place, record(place.hot_key(), place.wave))


def failing_put(place: Place) -> Call:
    def is_right(response: Json) -> bool:
        return str(response.get("__type")).endswith("#ConditionalCheckFailedException")

    own = place.own_key()
    refused = on_table(place, "PutItem", is_right, Item=record(own, 1), ConditionExpression="attribute_not_exists(id)")
    return writing(refused, own, record(own), needs=[record(own)])


def update(place: Place) -> Call:
    own = place.own_key()
    return counting(on_table(place, "UpdateItem", has(), Key=own, **ADD_ONE), place, [own])


def conditional_update(place: Place) -> Call:
    own = place.own_key()
    write = on_table(
        place, "UpdateItem", has(Attributes=record(own, place.wave + 1)), Key=own, ReturnValues="ALL_NEW",
        UpdateExpression="SET #n = #n + :one", ConditionExpression="attribute_exists(id) AND #n = :seen",
        ExpressionAttributeNames={"#n": "visits"},
        ExpressionAttributeValues={":one": ONE, ":seen": {"N": str(place.wave)}},
    )
    return counting(write, place, [own])


def counting_hot(write: Call, place: Place, clients: int) -> Call:
    hot = place.hot_key()
    return writing(write, hot, record(hot, clients * (place.wave + 1)), needs=[record(hot)])


def hot_update(place: Place) -> Call:
    return counting_hot(on_table(place, "UpdateItem", has(), Key=place.hot_key(), **ADD_ONE), place, MANY_CLIENTS)


def delete(place: Place, **options: object) -> Call:
    own = place.own_key(place.wave)
    return writing(on_table(place, "DeleteItem", has(), Key=own, **options), own, None, needs=[record(own)])


def batch_put(place: Place) -> Call:
    keys = place.new_keys(BATCH_ITEMS)
    puts = [{"PutRequest": {"Item": it}} for it in records(keys)]
    write = call("BatchWriteItem", has(UnprocessedItems={}), RequestItems={place.table.name: puts})
    return writing(write, keys[0], record(keys[0]))


def replace(place: Place) -> Call:
    own = place.own_key()
    images = {"ExpectedItem": record(own, place.wave), "Item": record(own, place.wave + 1)}
    write = on_table(place, "ReplaceItem", has(Outcome="REPLACED"), TableId=place.table.id, Key=own, **images)
    return counting(write, place, [own])


def patch_members(place: Place, its_key: Json) -> Json:
    expected, wanted = ({"visits": {"N": str(it)}} for it in (place.wave, place.wave + 1))
    return {"TableId": place.table.id, "Key": its_key, "Paths": ["visits"], "ExpectedItem": expected, "Item": wanted}


def patch(place: Place) -> Call:
    own = place.own_key()
    return counting(on_table(place, "PatchItem", has(Outcome="REPLACED"), **patch_members(place, own)), place, [own])


def batch_replace(place: Place, entries: Sequence[Json]) -> Call:
    def is_right(response: Json) -> bool:
        return [it.get("Outcome") for it in response.get("Results", [])] == ["REPLACED"] * len(entries)

    return on_table(place, "BatchReplaceItem", is_right, Entries=entries)


def batch_insert(place: Place) -> Call:
    keys = place.new_keys(BATCH_ITEMS)
    write = batch_replace(place, [{"InsertItem": {"Item": it}} for it in records(keys)])
    return writing(write, keys[0], record(keys[0]))


def batch_patch(place: Place) -> Call:
    keys = [place.own_key(partition=it) for it in range(BATCH_ITEMS)]
    return counting(batch_replace(place, [{"PatchItem": patch_members(place, it)} for it in keys]), place, keys)


def transaction(place: Place, keys: Sequence[Json], *others: Json) -> Call:
    puts = [{"Put": {"TableName": place.table.name, "Item": it}} for it in records(keys)]
    write = call("TransactWriteItems", has(), TransactItems=[*puts, *others], ClientRequestToken=token(place))
    return writing(write, keys[0], record(keys[0]))


def transact_write(place: Place, in_one_shard: bool) -> Call:
    if in_one_shard:
        first = place.wave * TRANSACTION_ITEMS
        return transaction(place, [place.own_key(first + it) for it in range(TRANSACTION_ITEMS)])
    return transaction(place, place.new_keys(TRANSACTION_ITEMS))


def hot_transaction(place: Place) -> Call:
    """Puts an item into the partition of the shared counter, and adds to that."""
    hot = place.hot_key()
    new = key(hot["id"]["S"], 1 + place.wave * SOME_CLIENTS + place.client)
    add = {"Update": {"TableName": place.table.name, "Key": hot, **ADD_ONE}}
    return counting_hot(transaction(place, [new], add), place, SOME_CLIENTS)


def adding_statements(place: Place, keys: Sequence[Json]) -> list[Json]:
    return [statement(UPDATE, place, it) for it in keys]


def update_statement(place: Place) -> Call:
    keys = [place.own_key()]
    return counting(call("ExecuteStatement", has(), **adding_statements(place, keys)[0]), place, keys)


def batch_of_update_statements(place: Place) -> Call:
    keys = [place.own_key(partition=it) for it in range(BATCH_ITEMS)]

    def is_right(response: Json) -> bool:
        return [it.get("Error") for it in response.get("Responses", [])] == [None] * BATCH_ITEMS

    return counting(call("BatchExecuteStatement", is_right, Statements=adding_statements(place, keys)), place, keys)


def transaction_of_update_statements(place: Place) -> Call:
    keys = [place.own_key(at) for at in range(TRANSACTION_ITEMS)]
    statements = adding_statements(place, keys)
    write = call("ExecuteTransaction", has(), TransactStatements=statements, ClientRequestToken=token(place))
    return counting(write, place, keys)


def grpc_get(place: Place) -> Call:
    name = f"read-{place.client:02}"
    message = field(1, place.table.name.encode()) + field(2, name.encode())
    return Call(GRPC_GET, message, lambda body: field(2, plain_value(name)) in body, needs=[plain_item(name)])


def grpc_put(place: Place) -> Call:
    name = f"written-{place.client:02}"
    message = field(1, place.table.name.encode()) + field(2, name.encode()) + field(3, plain_value(name))
    # The response has only a version.
    return writing(Call(GRPC_PUT, message, bool), plain_key(name), plain_item(name))


def query_of_an_index(place: Place) -> Call:
    return on_table(
        place, "Query", lambda response: same_items(response.get("Items", []), first_indexed_records()),
        IndexName=f"by-{INDEXED}", KeyConditionExpression=f"{INDEXED} = :value",
        ExpressionAttributeValues={":value": {"S": "first"}},
    )


def get_records(place: Place) -> Call:
    def is_right(response: Json) -> bool:
        return same_items([it["dynamodb"]["NewImage"] for it in response.get("Records", [])], first_indexed_records())

    return call("GetRecords", is_right, ShardIterator=place.table.iterator, Limit=PAGE_ITEMS)


def indexed_put(place: Place) -> Call:
    return put(place, record(place.own_key(place.wave)) | {INDEXED: {"S": f"depot-{place.client}"}})


def search(place: Place) -> Call:
    def is_right(response: Json) -> bool:
        results = response.get("SearchResults", [])
        return len(results) == NEAREST and results[0]["Item"] == key("vector", place.client)

    return on_table(
        place, "SearchVectors", is_right, IndexName=VECTOR_INDEX, SearchVector=vector(place.client), TopK=NEAREST,
        ProjectionExpression="id, #at", ExpressionAttributeNames={"#at": "at"},
    )


def shaped_put(place: Place, shape: str, json_bytes: int) -> Call:
    return put(place, place.own_key(place.wave) | {"content": attribute(shape, json_bytes)})


def shaped_get(place: Place, shape: str, json_bytes: int) -> Call:
    own = place.own_key()
    item = own | {"content": attribute(shape, json_bytes)}
    return on_table(place, "GetItem", has(Item=item), Key=own)._replace(needs=[item])
