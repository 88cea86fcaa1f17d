"""What indexes and streams cost, as ratios to a table without them on the same cluster."""

import random
import sys
import time
from argparse import Namespace
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager
from typing import Any

from .clients import Flood, Served, flooding, nearest_rank
from .items import PARTITION_ITEMS, Item, create, fill, index, key, until_active
from .processes import Binary, Cluster, progress, report, spread, wait_until
from .usage import observing, used_so_far

CLIENTS, ITEMS, BACKFILL_ITEMS = 64, 20_000, 1_000_000
# The indexed attributes of each table.
TABLES = {"none": "", "one": "a", "three": "abc", "stream": ""}
STREAM = {"StreamSpecification": {"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"}}
# A consumer has caught up if it gets fewer records.
SHORT_PAGE = 500


def nth_item(number: int) -> Item:
    """As in flood.lua: 300 B, and ten items share their partition key in the table and in each index."""
    group, at = divmod(number, PARTITION_ITEMS)
    indexed = {name: {"S": f"{name}{group:07}"} for name in "abc"}
    return key(f"user{group:010}", at) | indexed | {"notes": {"S": f"{random.getrandbits(40):0245}"}}


class Bench:
    def __init__(self, cluster: Cluster, seconds: float) -> None:
        self.cluster, self.router, self.seconds = cluster, cluster.endpoints[0], seconds

    def load(self, table: str, kind: str = "indexed puts", rate: float = 0) -> AbstractContextManager[Served]:
        return flooding(Flood(kind, CLIENTS, table, rate=rate, items=ITEMS), [self.router])

    def cost(self, table: str, kind: str = "indexed puts") -> tuple[float, float]:
        """The requests a second, and the CPU time of all processes for each."""
        before = used_so_far(self.cluster, Served())
        with observing(self.cluster, self.load(table, kind)) as seen:
            time.sleep(self.seconds)
        if seen.served.failed:
            sys.exit(f"{seen.served.failed} {kind} on the table {table} have failed")
        # The work on the last changes counts too.
        time.sleep(1)
        used = used_so_far(self.cluster, Served()).since(before)
        return seen.per_second, (used.servers + used.zookeeper) / seen.served.count

    def lags(self, rate: float) -> list[float]:
        """The milliseconds from confirmed puts until queries of the index show them."""
        with observing(self.cluster, self.load("one", rate=rate)), self.router.connect() as connection:

            def lag() -> float:
                probe = {"S": f"probe{random.getrandbits(64)}"}
                item = nth_item(ITEMS + random.randrange(ITEMS)) | {"a": probe}
                query = {"TableName": "one", "IndexName": "by-a", "KeyConditionExpression": "a = :a"}
                values = {"ExpressionAttributeValues": {":a": probe}}
                connection.call("PutItem", TableName="one", Item=item)
                written = time.monotonic()
                wait_until("the index", lambda: connection.call("Query", **query, **values)["Count"], 600, pause=0.001)
                return 1000 * (time.monotonic() - written)

            end, lags = time.monotonic() + self.seconds, [lag()]
            while time.monotonic() < end:
                lags.append(lag())
        time.sleep(1)
        return lags

    def consume(self) -> int:
        """Reads all shards of the stream for a while. Returns the number of records that still waited at the end."""
        arn = until_active(self.router, "stream")["LatestStreamArn"]
        shards = self.router.call("DescribeStream", StreamArn=arn)["StreamDescription"]["Shards"]
        end = time.monotonic() + self.seconds

        def read(shard: Any) -> int:
            with self.router.connect() as connection:
                start = {"StreamArn": arn, "ShardId": shard["ShardId"], "ShardIteratorType": "LATEST"}
                iterator, waiting = connection.call("GetShardIterator", **start)["ShardIterator"], 0
                while True:
                    is_over = time.monotonic() >= end
                    page = connection.call("GetRecords", ShardIterator=iterator)
                    iterator = page["NextShardIterator"]
                    waiting += len(page["Records"]) if is_over else 0
                    if len(page["Records"]) < SHORT_PAGE:
                        if is_over:
                            return waiting
                        time.sleep(0.1)

        with ThreadPoolExecutor(len(shards)) as threads:
            return sum(threads.map(read, shards))

    def one_round(self) -> dict[str, float]:
        (plain_rate, plain), (peak, one), (_, three) = map(self.cost, ("none", "one", "three"))
        (_, of_table), (_, of_index) = self.cost("one", "table queries"), self.cost("one", "index queries")
        half, full = self.lags(peak / 2), self.lags(0)
        with observing(self.cluster, self.load("stream")) as streamed:
            waiting = self.consume()
        time.sleep(1)
        return {
            "PutItem with one global index: CPU against none": one / plain,
            "PutItem with three global indexes: CPU against none": three / plain,
            "Query of 10 on an index: CPU against the table": of_index / of_table,
            "lag of one index at half of the peak: p50 in ms": nearest_rank(half, 50),
            "lag of one index at half of the peak: p99 in ms": nearest_rank(half, 99),
            "lag of one index at the peak: p99 in ms": nearest_rank(full, 99),
            "PutItem with a stream and its consumer: throughput against none": streamed.per_second / plain_rate,
            "the consumer is behind at the end by the puts of so many seconds": waiting / streamed.per_second,
        }

    def backfill(self, items: int) -> str:
        progress(f"writing {items:,} items for a backfill")
        fill([self.router], "none", items, nth_item)
        before, _ = self.cost("none")
        with observing(self.cluster, self.load("none")) as seen:
            self.router.call(
                "UpdateTable", TableName="none", GlobalSecondaryIndexUpdates=[{"Create": index("a")}],
                AttributeDefinitions=[{"AttributeName": "a", "AttributeType": "S"}],
            )
            entries = until_active(self.router, "none", 4 * 3600)["GlobalSecondaryIndexes"][0]["ItemCount"]
        kept = f"{seen.per_second / before:.2f} of the throughput before"
        return f"backfill of {entries} items under full load: {seen.used.seconds:.0f} s, with {kept}"


def measure_indexes(options: Namespace) -> None:
    with Binary(options.binary).empty_cluster() as cluster:
        cluster.start_nodes_and_router()
        bench, rounds = Bench(cluster, options.seconds), []
        for table, indexed in TABLES.items():
            stream: dict[str, Any] = STREAM if table == "stream" else {}
            create(bench.router, table, None, indexed, **stream)
            fill([bench.router], table, ITEMS, nth_item)
        for number in range(1, options.rounds + 1):
            progress(f"indexes and streams, round {number}")
            rounds.append(bench.one_round())
        for name in rounds[0]:
            report(f"{name:<70} {spread((it[name] for it in rounds), 2)}")
        report(bench.backfill(BACKFILL_ITEMS))
