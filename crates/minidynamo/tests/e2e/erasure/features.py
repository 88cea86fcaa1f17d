"""Writes marks through each feature, and deletes them again.

A function in `ITEM_FEATURES` writes up to its `yield`, and deletes after it. It runs twice: the store flushes the first
generation of marks to its tables, and has the second only in its journal.
"""

import json
from pathlib import Path

from cluster import HOUR, MINUTE
from search import Marks, search
from sites import run, say, until
from sync.function import TABLE as STREAMED

ALL = {"Projection": {"ProjectionType": "ALL"}}
# The tables that are not deleted.
TABLES = ["plain", "indexed", "unindexed", STREAMED, "archived", "split"]
# That of the items which stay. `Site.items` has only the last item of a partition, so any other would show.
FIRST_SORT_KEY = {"S": "!"}
# A shard remembers responses for two minutes, and a round waits for them.
RESPONSES_END = 3 * MINUTE
EXPIRES_AFTER = 10 * MINUTE


def schema(partition, sort):
    return {"KeySchema": [{"AttributeName": partition, "KeyType": "HASH"}, {"AttributeName": sort, "KeyType": "RANGE"}]}


def definition(table, *index_keys, **more):
    types = [{"AttributeName": it, "AttributeType": "S"} for it in ("id", "at", *index_keys)]
    return (
        {"TableName": table, "BillingMode": "PAY_PER_REQUEST", "AttributeDefinitions": types}
        | schema("id", "at")
        | more
    )


GLOBAL_INDEX = {"GlobalSecondaryIndexes": [{"IndexName": "global"} | schema("group", "rank") | ALL]}
LOCAL_INDEX = {"LocalSecondaryIndexes": [{"IndexName": "local"} | schema("id", "order") | ALL]}
VECTORS = {"VectorAttribute": {"AttributeName": "place"}, "Dimensions": 4, "DistanceFunction": "EUCLIDEAN"}
VECTOR_INDEX = {"VectorIndexes": [{"IndexName": "near"} | VECTORS | ALL]}
DEFINITIONS = [
    definition("plain"),
    definition("indexed", "group", "rank", "order", **GLOBAL_INDEX, **LOCAL_INDEX, **VECTOR_INDEX),
    definition("unindexed", "group", "rank", **GLOBAL_INDEX),
    definition("dropped", "group", "rank", **GLOBAL_INDEX),
    definition(STREAMED),
    definition("archived"),
    definition("split"),
]


def key_of(item):
    return {"id": item["id"], "at": item["at"]}


class Generation:
    """What a feature uses to write one generation of its marks."""

    def __init__(self, data, name):
        self.data, self.name, self.call = data, name, data.cluster.call

    def mark(self, what, repeats=1):
        return self.data.deleted.string(f"{self.name}, {what}", repeats)

    def item(self, what="item", **more):
        """An item that must go, with its keys."""
        parts = {"id": "partition key", "at": "sort key", "value": "value"}
        return {name: self.mark(f"{what}'s {part}") for name, part in parts.items()} | more

    def survivor(self, table, what="survivor", **more):
        """What the table must have in the end."""
        marks = {it: self.data.kept.string(f"{self.name}, {what}'s {it}") for it in ("id", "value")}
        item = marks | {"at": FIRST_SORT_KEY} | more
        self.data.expected[table, item["id"]["S"]] = item
        return item

    def put(self, table, item, **more):
        return self.call("put_item", TableName=table, Item=item, **more)

    def delete(self, table, item, **more):
        return self.call("delete_item", TableName=table, Key=key_of(item), **more)

    def update(self, table, item, expression, value=None, **more):
        """`#v` is the attribute `value`."""
        more |= {"ExpressionAttributeNames": {"#v": "value"}} if "#v" in expression else {}
        more |= {"ExpressionAttributeValues": {":v": value}} if value else {}
        return self.call("update_item", TableName=table, Key=key_of(item), UpdateExpression=expression, **more)

    def batch(self, table, writes):
        while writes:
            writes = self.call("batch_write_item", RequestItems={table: writes})["UnprocessedItems"].get(table)

    def put_and_delete(self, table, *items):
        for item in items:
            self.put(table, item)
        yield
        for item in items:
            self.delete(table, item)


def put(it):
    neighbour = it.survivor("plain")
    it.put("plain", neighbour)
    sibling = {"id": neighbour["id"], "at": it.mark("sort key in a partition that stays")}
    # Compression shortens this mark, so a search of the stored bytes misses it.
    yield from it.put_and_delete("plain", it.item(text=it.mark("repetitive value", repeats=8)), sibling)


def overwrite(it):
    item = it.survivor("plain")
    it.put("plain", item | {"value": it.mark("value")})
    yield
    it.put("plain", item)


def update(it):
    item = it.survivor("plain")
    it.put("plain", key_of(item))
    it.update("plain", item, "SET #v = :v", it.mark("replaced value"))
    it.update("plain", item, "SET extra = :v", {"M": {it.mark("removed name")["S"]: it.mark("removed value")}})
    yield
    it.update("plain", item, "SET #v = :v REMOVE extra", item["value"])


def batch(it):
    items = [it.item(f"item {number}") for number in range(3)]
    it.batch("plain", [{"PutRequest": {"Item": item}} for item in [*items, it.survivor("plain")]])
    yield
    it.batch("plain", [{"DeleteRequest": {"Key": key_of(item)}} for item in items])


def transaction(it):
    # With two tables it spans shards, which then store it as prepared.
    items = {table: it.item(f"{table} item") for table in ("plain", "indexed")}
    puts = [{"Put": {"TableName": table, "Item": item}} for table, item in items.items()]
    it.call(
        "transact_write_items", TransactItems=[*puts, {"Put": {"TableName": "plain", "Item": it.survivor("plain")}}]
    )
    yield
    deletes = [{"Delete": {"TableName": table, "Key": key_of(item)}} for table, item in items.items()]
    it.call("transact_write_items", TransactItems=deletes)


def partiql(it):
    item = it.item()
    insert = "INSERT INTO plain VALUE {'id': ?, 'at': ?, 'value': ?}"
    it.call("execute_statement", Statement=insert, Parameters=list(item.values()))
    yield
    delete = 'DELETE FROM plain WHERE id = ? AND "at" = ? RETURNING ALL OLD *'
    assert it.call("execute_statement", Statement=delete, Parameters=list(key_of(item).values()))["Items"] == [item]


def old_images(it):
    deleted, replaced = it.item(), it.survivor("plain")
    it.put("plain", deleted)
    it.put("plain", replaced | {"value": it.mark("replaced value")})
    yield
    assert it.delete("plain", deleted, ReturnValues="ALL_OLD")["Attributes"] == deleted
    assert it.put("plain", replaced, ReturnValues="ALL_OLD")["Attributes"]["value"] == it.mark("replaced value")


def large_value(it):
    yield from it.put_and_delete("plain", it.item(large={"S": "filler " * 50_000 + it.mark("end")["S"]}))


def expiry(it):
    it.put("plain", it.item(expires={"N": str((it.data.cluster.clock.now() + EXPIRES_AFTER) // 1000)}))
    yield


def plain_value(it):
    key = it.mark("key")["S"]
    run("put", "values", key, it.mark("value")["S"])
    yield
    run("delete", "values", key)


def index_keys(it, what):
    return {"group": it.mark(f"{what}'s index partition key"), "rank": it.mark(f"{what}'s index sort key")}


def local_index(it):
    moved = it.survivor("indexed", order={"S": "new"})
    it.put("indexed", moved | {"order": it.mark("replaced index key")})
    yield from it.put_and_delete("indexed", it.item(order=it.mark("index key")))
    it.put("indexed", moved)


def global_index(it):
    moved = it.survivor("indexed", group={"S": "new"}, rank={"S": "new"})
    it.put("indexed", moved | index_keys(it, "moved item"))
    yield from it.put_and_delete("indexed", it.item(**index_keys(it, "item")))
    it.put("indexed", moved)


def vector_index(it):
    moved = it.survivor("indexed", place={"L": [{"N": "1"}] * 4})
    it.put("indexed", moved | {"place": it.data.deleted.vector(f"{it.name}, replaced vector")})
    yield from it.put_and_delete("indexed", it.item(place=it.data.deleted.vector(f"{it.name}, vector")))
    it.put("indexed", moved)


def deleted_index(it):
    it.put("unindexed", it.survivor("unindexed", group={"S": "kept"}, rank={"S": "kept"}))
    yield from it.put_and_delete("unindexed", it.item(**index_keys(it, "item")))


def deleted_table(it):
    it.put("dropped", it.item(**index_keys(it, "item")))
    yield


def stream_and_trigger(it):
    it.put(STREAMED, it.survivor(STREAMED))
    yield from it.put_and_delete(STREAMED, it.item())


def backup_and_history(it):
    it.put("archived", it.survivor("archived"))
    yield from it.put_and_delete("archived", it.item())


def split(it):
    for number in range(4):
        it.put("split", it.survivor("split", f"survivor {number}"))
    yield from it.put_and_delete("split", *(it.item(f"item {number}") for number in range(4)))


ITEM_FEATURES = [
    put,
    overwrite,
    update,
    batch,
    transaction,
    partiql,
    old_images,
    large_value,
    expiry,
    plain_value,
    local_index,
    global_index,
    vector_index,
    deleted_index,
    deleted_table,
    stream_and_trigger,
    backup_and_history,
    split,
]


class Data:
    """The marks in a cluster's tables."""

    def __init__(self, cluster):
        self.cluster, self.deleted, self.kept = cluster, Marks(), Marks()
        # The items that stay, in the form of `Site.items`.
        self.expected = {}
        # The features that wait at their `yield`.
        self.deletions = []
        self.before_deletions = self.after_deletions = None

    def use_all_features(self):
        """The search must find each mark on each node, or its absence would prove nothing later."""
        self.create_tables()
        self.write("flushed")
        self.flush()
        self.start_change_logs()
        self.write("recent")
        recent = self.deleted.named("recent")
        self.cluster.wait_for_marks(recent, lambda it: it.file.suffix == ".jnl")
        self.cluster.wait_for_marks(recent, lambda it: it.file.parent.name == "log")
        self.copy()

    def create_tables(self):
        for table in DEFINITIONS:
            # This version of boto3 does not know vector indexes.
            file = Path(f"{table['TableName']}.json")
            file.write_text(json.dumps(table))
            run("import", f"./{file}")
        run("create-table", "values", 1)
        run("update-table", "plain", "--ttl", "expires")
        say("the tables exist")

    def start_change_logs(self):
        """They come after the flush, whose round would wait for them."""
        run("backup", "enable", "archived")
        run("update-table", STREAMED, "--stream", "new-and-old-images")

    def write(self, generation, features=ITEM_FEATURES):
        for feature in features:
            steps = feature(Generation(self, f"{feature.__name__}, {generation}"))
            next(steps)
            self.deletions.append(steps)
        say(f"the {generation} marks are written")

    def flush(self):
        """A round flushes the store. It also makes later rounds skip what has not changed since."""
        self.cluster.clock.skip(RESPONSES_END)
        self.cluster.erase()
        self.cluster.wait_for_marks(self.deleted, lambda it: it.is_compressed)
        for node in self.cluster.nodes:
            finds = search(node.directory, self.deleted.named("repetitive"))
            assert all(it.is_compressed for it in finds), finds

    def copy(self):
        """Uses the features that copy stored items."""
        self.before_deletions = self.cluster.clock.now()
        run("split-shard", "split", "--to", 4)
        run("backup", "create", "archived", "--name", "marked")
        run("restore", "--backup", "marked", "--to", "copy")
        say("the copies exist")

    def delete(self):
        # The index and the copy must not learn of the deletions of their items.
        run("update-table", "unindexed", "--delete-index", "global", "--yes")
        for table in "dropped", "copy":
            run("delete-table", table, "--yes")
        self.cluster.clock.skip(HOUR)
        self.delete_items()
        until(lambda: not any("expires" in it for it in self.cluster.items(["plain"]).values()), "the expiry")
        self.after_deletions = self.cluster.clock.now() + 1
        say("the marks are deleted")

    def delete_items(self):
        for steps in self.deletions:
            next(steps, None)

    def assert_erased(self):
        """The files have no deleted mark, and nothing else is lost."""
        self.cluster.assert_no_file_has(self.deleted)
        self.cluster.wait_for_marks(self.kept, lambda it: it.is_compressed)
        self.cluster.assert_has(TABLES, self.expected)
        for index, key in ("local", "order"), ("global", "group"), ("near", "place"):
            expected = {name for (table, name), item in self.expected.items() if table == "indexed" and key in item}
            assert self.ids_in(index) == expected, index
        say("the marks are erased")

    def ids_in(self, index):
        if index != "near":
            return {it["id"]["S"] for it in self.cluster.call("scan", TableName="indexed", IndexName=index)["Items"]}
        command = ["search", "indexed", "--index", index, "--vector", "[0,0,0,0]", "--output", "json"]
        done = until(lambda: (it := run(*command, code=None)).returncode == 0 and it, "a search")
        return {json.loads(line)["Item"]["id"]["S"] for line in done.stdout.splitlines()}
