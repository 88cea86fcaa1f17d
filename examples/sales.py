#!/usr/bin/env python3
"""Follows the stream of the shop's orders, and counts the pieces that are sold.

    python3 examples/sales.py              # runs until it is stopped
    python3 examples/sales.py --until 400  # ends when it has counted 400 pieces

It works like the adapter of the Kinesis client library: a table has a checkpoint for each shard of
the stream, and a consumer that starts again continues there. The checkpoint and the count change in
one transaction. So each record counts once, even if several consumers run at the same time.
"""

import argparse
import os
import time

import boto3

from shop import ORDERS, config, create_table, create_tables, db, endpoint

SALES = "shop-sales"

streams = boto3.client(
    "dynamodbstreams",
    endpoint_url=os.environ.get("AWS_ENDPOINT_URL_DYNAMODB_STREAMS") or endpoint,
    config=config,
)


def shards(arn):
    """Yields all shards of the stream. In AWS they come and go, and children follow their parents."""
    after = {}
    while True:
        stream = streams.describe_stream(StreamArn=arn, **after)["StreamDescription"]
        yield from stream["Shards"]
        if "LastEvaluatedShardId" not in stream:
            return
        after = {"ExclusiveStartShardId": stream["LastEvaluatedShardId"]}


def sold(image):
    """The pieces that an order counts for."""
    return 0 if not image or image["progress"]["S"] == "cancelled" else int(image["pieces"]["N"])


def read_row(name):
    return db.get_item(TableName=SALES, Key={"row": name}, ConsistentRead=True).get("Item", {})


def consume(arn, shard):
    """Counts the next records of a shard. Returns whether the shard has ended."""
    checkpoint = read_row(shard).get("sequence_number")
    start = {"ShardIteratorType": "TRIM_HORIZON"}
    if checkpoint:
        start = {"ShardIteratorType": "AFTER_SEQUENCE_NUMBER", "SequenceNumber": checkpoint}
    iterator = streams.get_shard_iterator(StreamArn=arn, ShardId=shard, **start)["ShardIterator"]
    page = streams.get_records(ShardIterator=iterator)
    changes = [record["dynamodb"] for record in page["Records"]]
    if changes:
        pieces = sum(sold(it.get("NewImage")) - sold(it.get("OldImage")) for it in changes)
        advance = {
            "TableName": SALES,
            "Key": {"row": shard},
            "UpdateExpression": "SET sequence_number = :new",
            "ConditionExpression": "attribute_not_exists(sequence_number) OR sequence_number = :old",
            "ExpressionAttributeValues": {":new": changes[-1]["SequenceNumber"], ":old": checkpoint},
        }
        count = {
            "TableName": SALES,
            "Key": {"row": "total"},
            "UpdateExpression": "ADD pieces :pieces",
            "ExpressionAttributeValues": {":pieces": pieces},
        }
        try:
            db.transact_write_items(TransactItems=[{"Update": advance}, {"Update": count}])
        except db.exceptions.TransactionCanceledException:
            return False  # Another consumer was faster.
    return "NextShardIterator" not in page


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("--until", type=int, metavar="N", help="end when N pieces are counted")
    until = parser.parse_args().until
    create_tables()
    create_table(SALES, ["row"])
    arn = db.describe_table(TableName=ORDERS)["Table"]["LatestStreamArn"]
    ended, total = set(), 0
    while until is None or total < until:
        open_shards = {it["ShardId"]: it for it in shards(arn) if it["ShardId"] not in ended}
        for name, shard in open_shards.items():
            if shard.get("ParentShardId") not in open_shards and consume(arn, name):
                ended.add(name)
        before, total = total, read_row("total").get("pieces", 0)
        if total != before:
            print(f"{total} pieces sold", flush=True)
        time.sleep(0.5)
