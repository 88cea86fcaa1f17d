"""Expiry, holds and `settle`."""

import time

from servers import ROOT, number_in, numbers, order, orders_of, orders_with, table, until

DAY = 24 * 3600
YEAR = 365 * DAY


def test_an_expired_item_stays_until_the_test_expires_it(server, start):
    now = int(time.time())
    for number, expires in enumerate([now - 60, now + DAY, now + 10 * YEAR, now - 6 * YEAR, "soon"]):
        server.db.put_item(TableName="orders", Item=order(number, "bob", dish="tea", expires=expires))

    # Meanwhile a server without the flag deletes such an item.
    plain = start("local", "-inMemory")
    plain.db.create_table(**table("sessions"))
    plain.db.update_time_to_live(TableName="sessions", TimeToLiveSpecification={"AttributeName": "t", "Enabled": True})
    plain.db.put_item(TableName="sessions", Item={"id": "a", "t": now - 60})
    until(lambda: not plain.scan("sessions"))

    def left():
        return numbers(server.db.query(**orders_of("bob"))["Items"])

    assert left() == [0, 1, 2, 3, 4]
    assert (server.control("expire"), left()) == ({"expired": 1}, [1, 2, 3, 4])
    # The five years after which an expiry is ignored count from the real time.
    assert (server.control("expire", at=now + 9 * YEAR), left()) == ({"expired": 1}, [2, 3, 4])
    # That has moved no clock.
    server.db.put_item(TableName="orders", Item=order(5, "bob", expires=now + DAY))
    assert server.control("expire") == {"expired": 0}
    assert numbers(server.db.query(**orders_with("tea"))["Items"]) == [2, 3, 4]
    removals = [(number_in(it), it["userIdentity"]) for it in server.records() if it["eventName"] == "REMOVE"]
    service = {"Type": "Service", "PrincipalId": "dynamodb.amazonaws.com"}
    assert removals == [(0, service), (1, service)]


def test_a_held_index_shows_the_earlier_writes_and_no_later_ones(server, function):
    db = server.db
    db.put_item(TableName="orders", Item=order(6, dish="tea"))
    assert server.control("hold", what="indexes") == {}
    db.put_item(TableName="orders", Item=order(7, dish="tea"))
    until(lambda: 7 in function.numbers())
    assert numbers(db.query(**orders_with("tea"))["Items"]) == [6]
    assert "indexes" in server.refusal(409, "settle")
    assert server.control("release", what="indexes") == {}
    server.settle()
    assert numbers(db.query(**orders_with("tea"))["Items"]) == [6, 7]


def test_a_new_index_is_filled_during_a_hold(server):
    server.control("hold", what="indexes")
    index = {
        "IndexName": "by-visits",
        "KeySchema": [{"AttributeName": "visits", "KeyType": "HASH"}],
        "Projection": {"ProjectionType": "ALL"},
    }
    server.db.update_table(
        TableName="users",
        AttributeDefinitions=[{"AttributeName": "visits", "AttributeType": "N"}],
        GlobalSecondaryIndexUpdates=[{"Create": index}],
    )

    def status():
        return server.db.describe_table(TableName="users")["Table"]["GlobalSecondaryIndexes"][0]["IndexStatus"]

    until(lambda: status() == "ACTIVE")
    assert server.scan("users", IndexName="by-visits") == [{"id": "ada", "visits": 0}]


def test_a_vector_index_is_held_too(start):
    server = start("local", "-inMemory", f"--seed={ROOT / 'examples/films.json'}")

    def nearest():
        vector = [{"N": number} for number in "0001"]
        answer = server.call("SearchVectors", TableName="films", IndexName="by-mood", SearchVector=vector, TopK=1)
        return answer["SearchResults"][0]["Item"]["title"]["S"]

    before = nearest()
    server.control("hold", what="indexes")
    server.db.put_item(TableName="films", Item={"title": "Amour", "mood": [0, 0, 0, 1]})
    assert nearest() == before
    server.control("release", what="indexes")
    server.settle()
    assert nearest() == "Amour"
    server.reset()
    assert nearest() == before


def test_held_triggers_make_no_calls_and_cannot_settle(server, function):
    server.db.put_item(TableName="orders", Item=order(6))
    server.control("hold", what="triggers")
    assert function.numbers() == [6]
    server.db.put_item(TableName="orders", Item=order(7))
    assert [number_in(record) for record in server.records()] == [6, 7]
    assert "triggers" in server.refusal(409, "settle")
    assert function.numbers() == [6]
    server.control("release", what="triggers")
    server.settle()
    assert function.numbers() == [6, 7]


def test_settle_ends_batching_windows_and_waits_for_the_writes_of_functions(server, function):
    def order_the_next(records):
        if (number := number_in(records[-1])) < 9:
            server.db.put_item(TableName="orders", Item=order(number + 1))

    function.handle = order_the_next
    uuid = server.triggers()[0]["UUID"]
    server.client("lambda").update_event_source_mapping(UUID=uuid, MaximumBatchingWindowInSeconds=300)
    server.db.put_item(TableName="orders", Item=order(6))
    server.settle()
    assert sorted(set(function.numbers())) == [6, 7, 8, 9]


def test_settle_ignores_a_disabled_trigger(server, function):
    server.client("lambda").update_event_source_mapping(UUID=server.triggers()[0]["UUID"], Enabled=False)
    server.settle()
    server.db.put_item(TableName="orders", Item=order(6))
    server.settle()
    assert function.numbers() == []


def test_settle_reports_a_function_that_throws(server, function):
    def throw(records):
        raise ValueError("the oven is cold")

    function.handle = throw
    server.db.put_item(TableName="orders", Item=order(6))
    message = server.refusal(409, "settle", timeout=50)
    assert "Kitchen" in message and "the oven is cold" in message
    server.reset()
    function.clear()
    server.db.put_item(TableName="orders", Item=order(7))
    server.settle()
    assert function.numbers() == [7]


def test_settle_gives_up_at_its_timeout(server, function):
    with function.blocked():
        server.db.put_item(TableName="orders", Item=order(6))
        assert server.refusal(408, "settle", timeout=0.2)
    server.settle()
