"""The recipes of docs/guides/migrations.md."""

import json

from reader import Reader
from shop import SCHEDULE, TABLE, Clients, Shop, order
from sites import until

PAGE = "migrations.md"


def with_key(item):
    return item | {"gsi1pk": {"S": f"{item['status']['S']}#{item['due']['S']}"}}


def renamed(item):
    return {"phone" if name == "tel" else name: value for name, value in item.items()}


def clean_up(reader, shop, scratch_table=None):
    with reader.section("Clean up") as blocks:
        reader.type(blocks.pop(0))
        reader.assert_no_file_is_left()
        deletion = blocks.pop(0)
    if scratch_table:
        until(lambda: len(shop.backups(scratch_table)) >= 2, "a history and a scheduled backup")
        reader.type(deletion.replace("orders-snapshot", scratch_table))
        assert scratch_table not in shop.call("list_tables")["TableNames"]
        assert not shop.backups(scratch_table)
        assert shop.backups(TABLE)


def backfill_and_rename():
    shop = Shop()
    # In a rolling release, an old client has changed a part after a new one had written the key.
    shop.add(order("stale") | {"gsi1pk": {"S": "void#2025-01"}}, order("null") | {"tel": {"NULL": True}})
    reader = Reader(PAGE, shop)
    for heading, release in [("Backfill a key", with_key), ("Rename an attribute", lambda it: renamed(with_key(it)))]:
        clients = Clients(shop, release)
        with reader.section(heading) as blocks:
            reader.type(blocks.pop(0))
        shop.assert_has([TABLE], {name: release(it) for name, it in clients.stop().items()})
    assert "by-status" in [it["IndexName"] for it in shop.describe(TABLE)["GlobalSecondaryIndexes"]]
    clean_up(reader, shop)


def new_key_schema():
    shop = Shop(SCHEDULE)
    moved, kept = order("moved"), order("kept")
    shop.add(moved, kept, order("deleted"))
    reader, clients = Reader(PAGE, shop), Clients(shop)
    with reader.section("Change the key schema") as blocks:
        reader.type(blocks.pop(0))
        clients.stop()
        shop.add(moved | {"customer": {"S": "another"}}, kept | {"status": {"S": "void"}}, order("new"))
        shop.remove("deleted")
        reader.type(blocks.pop(0))
    assert shop.orders("orders-v2") == shop.orders()
    # `orders` would hide an item that has also stayed under its old key.
    assert shop.call("scan", TableName="orders-v2", ConsistentRead=True)["Count"] == len(shop.orders())
    clean_up(reader, shop, "orders-snapshot")


def masked_copy():
    shop = Shop(SCHEDULE)
    shop.add(order("secret-id") | {"status": {"M": {"by": {"S": "secret"}}}, "gsi1pk": {"S": "secret-ada#open"}})
    shop.command("update-table", TABLE, "--tag", "owner=secret")
    reader = Reader(PAGE, shop)
    with reader.section("Make a masked copy") as blocks:
        reader.type(blocks.pop(0))
    real, masked = shop.orders(), shop.orders("orders-masked")
    definition = shop.command("describe-table", "orders-masked", "--definition")
    assert "secret" not in json.dumps(masked) + definition
    assert not real.keys() & masked.keys()

    def totals_by_customer(orders):
        totals = {}
        for it in orders.values():
            totals.setdefault(it["customer"]["S"], []).append(it["total"]["N"])
        return sorted(map(sorted, totals.values()))

    assert totals_by_customer(masked) == totals_by_customer(real)
    clean_up(reader, shop, "orders-masked")
