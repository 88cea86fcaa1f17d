"""Creates and fills tables. The items have the same shape as those of the kinds "item …" in flood.lua."""

import base64
import json
import random
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor, as_completed
from typing import Any

from .processes import progress, wait_until
from .protocol import Connection, Endpoint, Refused

Item = dict[str, dict[str, str]]

SHARDS, REPLICAS = 12, 3
ITEM_BYTES, PARTITION_ITEMS, BATCH_ITEMS = 300, 10, 25
WRITERS = 9
BATCH_TIMEOUT_SECONDS = 60
# Items take their texts from random places in this one, so that compression gains little.
TEXT = base64.b64encode(random.randbytes(3 << 20), b"ab").decode()


def key(partition: str, at: int = 0) -> Item:
    return {"id": {"S": partition}, "at": {"N": str(at)}}


def nth_key(number: int, items: int) -> Item:
    at, partition = divmod(number, items // PARTITION_ITEMS)
    return key(f"user{partition:010}", at)


def item_with(attributes: Item, size: int = ITEM_BYTES) -> Item:
    # The key, the counter and all names have 47 bytes.
    item, length = attributes | {"visits": {"N": "0"}}, (size - 47) // 4
    for name in ("name", "street", "city", "notes"):
        start = random.randrange(len(TEXT) - length)
        item[name] = {"S": TEXT[start : start + length]}
    return item


def index(attribute: str) -> dict[str, object]:
    schema = [{"AttributeName": attribute, "KeyType": "HASH"}]
    return {"IndexName": f"by-{attribute}", "KeySchema": schema, "Projection": {"ProjectionType": "ALL"}}


def create(
    endpoint: Endpoint,
    table: str,
    shards: int | None,
    indexed: Sequence[str] = (),
    *,
    attributes: Mapping[str, str] | None = None,
    **more: object,
) -> None:
    """`attributes` has the types of those that the indexes in `more` need."""
    if shards:
        more["Tags"] = [{"Key": "minidynamo:shards", "Value": str(shards)}]
    if indexed:
        more["GlobalSecondaryIndexes"] = [index(it) for it in indexed]
    types = {**dict.fromkeys(["id", *indexed], "S"), "at": "N", **(attributes or {})}
    endpoint.call(
        "CreateTable", TableName=table, BillingMode="PAY_PER_REQUEST",
        KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}, {"AttributeName": "at", "KeyType": "RANGE"}],
        AttributeDefinitions=[{"AttributeName": name, "AttributeType": kind} for name, kind in types.items()],
        **more,
    )
    until_active(endpoint, table)


def until_active(endpoint: Endpoint, table: str, seconds: float = 60) -> Any:
    """Waits for the table and its indexes, and returns its description."""

    def active() -> Any:
        described = endpoint.call("DescribeTable", TableName=table)["Table"]
        return "CREATING" not in json.dumps(described) and described

    return wait_until(f"the table {table}", active, seconds, pause=0.2)


def write_batch(connection: Connection, table: str, puts: Sequence[Item] = (), deletes: Sequence[Item] = ()) -> None:
    """Repeats what the server refuses or leaves unprocessed."""
    writes = [{"PutRequest": {"Item": it}} for it in puts] + [{"DeleteRequest": {"Key": it}} for it in deletes]
    left, deadline = {table: writes}, time.monotonic() + BATCH_TIMEOUT_SECONDS
    while True:
        try:
            if not (left := connection.call("BatchWriteItem", RequestItems=left).get("UnprocessedItems")):
                return
            raise Refused(f"items of the table {table} stay unprocessed")
        except Refused:
            if time.monotonic() > deadline:
                raise
        time.sleep(0.05)


def in_batches(endpoints: Sequence[Endpoint], count: int, write: Callable[[Connection, range], None]) -> None:
    """Several clients call `write` for all numbers below `count`."""
    stopped = threading.Event()

    def work(writer: int) -> None:
        with endpoints[writer % len(endpoints)].connect() as connection:
            for first in range(writer * BATCH_ITEMS, count, WRITERS * BATCH_ITEMS):
                if stopped.is_set():
                    return
                if first and first % 500_000 == 0:
                    progress(f"  {first:,} of {count:,} items")
                write(connection, range(first, min(count, first + BATCH_ITEMS)))

    with ThreadPoolExecutor(WRITERS) as threads:
        try:
            for done in as_completed(threads.submit(work, it) for it in range(WRITERS)):
                done.result()
        finally:
            stopped.set()


def fill(endpoints: Sequence[Endpoint], table: str, count: int, nth_item: Callable[[int], Item]) -> None:
    in_batches(endpoints, count, lambda connection, numbers: write_batch(connection, table, [*map(nth_item, numbers)]))
