"""The table of bench/application: orders with nested items, two global indexes and a stream.

Items and requests are templates. `expand` and the kinds "order …" in flood.lua replace each $name in the same way.
"""

import json
import random
import re
import sys
import time
import uuid
from typing import Any, NamedTuple

from .compare_indexes import STREAM
from .items import BATCH_ITEMS, SHARDS, TEXT, fill, until_active, write_batch
from .processes import wait_until
from .protocol import Endpoint

# The second has the same items, but no index, stream or archive.
TABLE, PLAIN_TABLE = "orders", "plain"
# A customer has one page of orders, and a depot two. An order has at least ORDER_BYTES.
PAGE, NOTE_BYTES, ORDER_BYTES = 20, 300, 700
INDEXES = {"by-invoice": ["invoice"], "by-depot": ["depot", "changed"]}
KEY = {"customer": {"S": "customer-$customer"}, "placed": {"S": "order-$order"}}
POSITION = {"product": {"S": "p-$random"}, "pieces": {"N": "2"}, "cents": {"N": "$cents"}, "packed": {"BOOL": True}}
RECIPIENT = {"name": {"S": "person-$random"}, "city": {"S": "Rotterdam"}, "zip": {"S": "$cents"}}
ORDER = KEY | {
    "invoice": {"S": "invoice-$order"}, "depot": {"S": "depot-$depot"}, "changed": {"N": "$random"},
    "positions": {"L": [{"M": POSITION}] * 4}, "recipient": {"M": RECIPIENT}, "note": {"S": "$note"},
}


class Request(NamedTuple):
    operation: str
    body: dict[str, Any]
    # The number of items in an answer. 0 for a write.
    items: int = 0


def query(name: str, items: int, value: str = "", **more: object) -> Request:
    values = {":v": {"S": value or f"{name}-${name}"}}
    condition = {"KeyConditionExpression": f"{name} = :v", "ExpressionAttributeValues": values}
    return Request("Query", {"TableName": TABLE, **condition, **more}, items)


GET, PUT, PLAIN_PUT, TRANSACTION = "GetItem", "PutItem", "PutItem on a plain table", "TransactWriteItems of 3"
BATCH = "BatchGetItem of 20"
READS = {
    GET: Request("GetItem", {"TableName": TABLE, "Key": KEY}, 1),
    "GetItem, consistent": Request("GetItem", {"TableName": TABLE, "Key": KEY, "ConsistentRead": True}, 1),
    "Query of 20": query("customer", PAGE),
    "Query of 1, index": query("invoice", 1, "invoice-$order", IndexName="by-invoice"),
    "Query of 20, index": query("depot", PAGE, IndexName="by-depot", Limit=PAGE, ScanIndexForward=False),
    BATCH: Request("BatchGetItem", {"RequestItems": {TABLE: {"Keys": [KEY] * PAGE}}}, PAGE),
}
PUT_BODY = {"TableName": TABLE, "Item": ORDER}
WRITES = {
    PUT: Request("PutItem", PUT_BODY),
    PLAIN_PUT: Request("PutItem", PUT_BODY | {"TableName": PLAIN_TABLE}),
    TRANSACTION: Request(
        "TransactWriteItems", {"ClientRequestToken": "$random" * 4, "TransactItems": [{"Put": PUT_BODY}] * 3}
    ),
}


def expand(template: object, number: int, count: int) -> Any:
    """With order `number` of `count`. Each further $customer begins the next order, which another customer has."""
    is_first = True

    def value(found: re.Match[str]) -> str:
        nonlocal number, is_first
        match found[1]:
            case "customer":
                number, is_first = number if is_first else (number + 1) % count, False
                return str(number % (count // PAGE))
            case "order":
                return str(number)
            case "depot":
                return str(number % (count // PAGE // 2))
            case "note":
                start = random.randrange(len(TEXT) - NOTE_BYTES)
                return TEXT[start : start + NOTE_BYTES]
        return str(random.randrange(10**4, 10**5) if found[1] == "cents" else random.randrange(10**8, 10**9))

    return json.loads(re.sub(r"\$([a-z]+)", value, json.dumps(template)))


def load(endpoints: list[Endpoint], table: str, count: int) -> None:
    def schema(keys: list[str]) -> list[dict[str, str]]:
        return [{"AttributeName": it, "KeyType": "RANGE" if place else "HASH"} for place, it in enumerate(keys)]

    indexes = [
        {"IndexName": name, "KeySchema": schema(keys), "Projection": {"ProjectionType": "ALL"}}
        for name, keys in INDEXES.items()
    ]
    keys = sum(INDEXES.values(), [*KEY]) if table == TABLE else [*KEY]
    endpoints[0].call(
        "CreateTable", TableName=table, BillingMode="PAY_PER_REQUEST", KeySchema=schema([*KEY]),
        AttributeDefinitions=[{"AttributeName": it, "AttributeType": "N" if it == "changed" else "S"} for it in keys],
        Tags=[{"Key": "minidynamo:shards", "Value": str(SHARDS)}],
        **({"GlobalSecondaryIndexes": indexes, **STREAM} if table == TABLE else {}),
    )
    until_active(endpoints[0], table)
    fill(endpoints, table, count, lambda number: expand(ORDER, number, count))


def enable_recovery(endpoint: Endpoint) -> None:
    """Returns when the first full copy is done."""
    enabled = {"PointInTimeRecoveryEnabled": True}
    endpoint.call("UpdateContinuousBackups", TableName=TABLE, PointInTimeRecoverySpecification=enabled)
    wait_until("point-in-time recovery", lambda: archived_until(endpoint), 3600, pause=0.5)


def archived_until(endpoint: Endpoint) -> float:
    backups = endpoint.call("DescribeContinuousBackups", TableName=TABLE)["ContinuousBackupsDescription"]
    return float(backups["PointInTimeRecoveryDescription"].get("LatestRestorableDateTime", 0))


def index_lag(endpoint: Endpoint) -> float:
    """The seconds until both indexes show some new items, which wait behind all earlier changes of their shards."""
    begun, mark = time.monotonic(), uuid.uuid4().hex
    shared = {it: {"S": mark} for it in ("placed", "invoice", "depot")} | {"changed": {"N": "0"}}
    items = [shared | {"customer": {"S": f"probe-{it}"}} for it in range(2 * BATCH_ITEMS)]
    queries = [query(keys[0], 0, mark, IndexName=name, Select="COUNT").body for name, keys in INDEXES.items()]
    with endpoint.connect() as client:
        write_batch(client, TABLE, items[:BATCH_ITEMS])
        write_batch(client, TABLE, items[BATCH_ITEMS:])
        wait_until("the indexes", lambda: all(client.call("Query", **it)["Count"] == len(items) for it in queries))
    return time.monotonic() - begun


def check_answer(request: Request, body: Any, answer: Any) -> None:
    """Ends the benchmark unless the answer has enough different orders, each whole and with a requested key."""
    if request.operation == "Query":
        keys = [{body["KeyConditionExpression"].split()[0]: body["ExpressionAttributeValues"][":v"]}]
        items = answer["Items"]
    elif request.operation == "GetItem":
        keys, items = [body["Key"]], [answer.get("Item", {})]
    else:
        keys, items = body["RequestItems"][TABLE]["Keys"], answer["Responses"].get(TABLE, [])
    right = (it for it in items if it.keys() == ORDER.keys() and any(key.items() <= it.items() for key in keys))
    if not len({it["placed"]["S"] for it in right}) == len(items) == request.items:
        sys.exit(f"a wrong answer to {json.dumps(body):.300}: {json.dumps(answer):.300}")
