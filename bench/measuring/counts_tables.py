"""Creates and fills the tables that rows need, for bench/counts and bench/train."""

import sys
from collections.abc import Callable, Sequence
from typing import TypeVar

from .counts_calls import DIMENSIONS, INDEXED, VECTOR_INDEX, Call, Created, Effect
from .counts_rows import Row, Table
from .counts_shapes import Json, compact
from .items import create, fill, until_active
from .processes import Cluster, progress
from .protocol import Endpoint, Refused

T = TypeVar("T")

ATTEMPTS = 3
STREAM = {"StreamEnabled": True, "StreamViewType": "NEW_IMAGE"}
VECTOR_INDEX_DEFINITION = {
    "IndexName": VECTOR_INDEX,
    "VectorAttribute": {"AttributeName": "v"},
    "Dimensions": DIMENSIONS,
    "DistanceFunction": "EUCLIDEAN",
    "Projection": {"ProjectionType": "KEYS_ONLY"},
}


class Tables:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.created: dict[Table, Created] = {}

    @property
    def endpoint(self) -> Endpoint:
        return self.cluster.endpoints[0]

    def add(self, table: Table) -> None:
        self.create(table)
        described = until_active(self.endpoint, table.name)
        iterator = self.first_iterator(described["LatestStreamArn"]) if table.has_index_and_stream else None
        self.created[table] = Created(table.name, described["TableId"], iterator)
        self.store(table, table.first_items())

    def create(self, table: Table) -> None:
        if table.has_plain_values:
            self.cluster.binary.run("create-table", table.name, str(table.shards))
        elif table.has_index_and_stream:
            create(self.endpoint, table.name, table.shards, [INDEXED], StreamSpecification=STREAM)
        elif table.has_vector_index:
            create(self.endpoint, table.name, table.shards, VectorIndexes=[VECTOR_INDEX_DEFINITION])
        else:
            create(self.endpoint, table.name, table.shards)

    def first_iterator(self, stream: str) -> str:
        shard = self.endpoint.call("DescribeStream", StreamArn=stream)["StreamDescription"]["Shards"][0]
        request = {"StreamArn": stream, "ShardId": shard["ShardId"], "ShardIteratorType": "TRIM_HORIZON"}
        return str(self.endpoint.call("GetShardIterator", **request)["ShardIterator"])

    def store(self, table: Table, items: Sequence[Json]) -> None:
        if items:
            fill(self.cluster.endpoints, table.name, len(items), lambda number: items[number])

    def with_attempts(self, row: Row, send: Callable[[int], T]) -> T:
        """`send` gets the number of its attempt. It must choose other keys by that, because a write may be applied."""
        for attempt in range(ATTEMPTS):
            try:
                return send(attempt)
            except Refused as failure:
                progress(f"  {row.name}: an attempt with {self.cluster.binary.path} has failed: {failure}")
        raise self.cluster.running[0].failure(f"has failed {ATTEMPTS} attempts at `{row.name}`")

    def check(self, table: Table, effect: Effect) -> None:
        found = self.endpoint.call("GetItem", TableName=table.name, Key=effect.key, ConsistentRead=True).get("Item")
        if found != effect.item:
            sys.exit(f"the writes have left a WRONG item for {compact(effect.key)}: {compact(found)[:500]}")


def needed_items(waves: Sequence[Sequence[Call]]) -> list[Json]:
    by_text = {compact(item): item for wave in waves for call in wave for item in call.needs}
    return list(by_text.values())
