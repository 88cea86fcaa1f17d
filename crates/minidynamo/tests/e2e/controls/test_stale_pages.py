"""A stale page is the page that the same request got before the write."""

import random

from servers import table

KEYS = {name: {"AttributeName": name, "KeyType": "HASH" if name == "id" else "RANGE"} for name in ["id", "n", "x"]}
NOTES = table(
    "notes",
    KeySchema=[KEYS["id"], KEYS["n"]],
    AttributeDefinitions=[{"AttributeName": name, "AttributeType": "N"} for name in KEYS],
    LocalSecondaryIndexes=[
        {"IndexName": "by-x", "KeySchema": [KEYS["id"], KEYS["x"]], "Projection": {"ProjectionType": "KEYS_ONLY"}}
    ],
)


def any_item(rng):
    return {"id": rng.randrange(2), "n": rng.randrange(5), rng.choice("xxy"): rng.randrange(5), rng.choice("ab"): 1}


def any_read(rng, db):
    """The name of an operation, its method, and a request."""
    limit, index = rng.choice([1, 2, 3, 99]), rng.choice([{}, {"IndexName": "by-x"}])
    request = {"TableName": "notes", "Limit": limit, "ReturnConsumedCapacity": "TOTAL", **index}
    request |= rng.choice([{}, {"FilterExpression": "attribute_exists(a)"}])
    request |= rng.choice([{}, {"Select": "COUNT"}, {"ProjectionExpression": "n, b"}])
    request |= rng.choice([{}, {"ExclusiveStartKey": {"id": 0, "n": 2, **({"x": 2} if index else {})}}])
    query = {
        "KeyConditionExpression": f"id = :zero AND {'x' if index else 'n'} > :zero",
        "ExpressionAttributeValues": {":zero": 0},
        "ScanIndexForward": rng.choice([True, False]),
    }
    if index and "FilterExpression" in request and "ProjectionExpression" not in request:
        query["FilterExpression"] = "n > :zero"  # `local` refuses a query that fetches items only for its filter
    select = {"Statement": "SELECT * FROM notes WHERE " + rng.choice(["id = 0", "id = 0 AND n = 1", "a = 1"])}
    return rng.choice(
        [
            ("Scan", db.scan, request),
            ("Query", db.query, request | query),
            ("ExecuteStatement", db.execute_statement, select),
        ]
    )


def test_a_stale_page_lacks_just_the_last_write(server):
    db, rng, changed = server.db, random.Random(1), set()
    db.create_table(**NOTES)
    for _ in range(12):
        db.put_item(TableName="notes", Item=any_item(rng))
    server.control("snapshot", name="notes")

    def pages(reads):
        return [{**method(**request), "ResponseMetadata": None} for _, method, request in reads]

    for _ in range(20):
        server.reset(to="notes")
        reads, item = [any_read(rng, db) for _ in range(10)], any_item(rng)
        before = pages(reads)
        if rng.randrange(3):
            db.put_item(TableName="notes", Item=item)
        else:
            db.delete_item(TableName="notes", Key={"id": item["id"], "n": item["n"]})
        after = pages(reads)
        for operation in ["Scan", "Query", "ExecuteStatement"]:
            server.fault("stale", operation=operation, times=0)
        assert pages(reads) == before
        changed |= {(it[0], "IndexName" in it[2]) for at, it in enumerate(reads) if before[at] != after[at]}
    assert len(changed) == 5
