"""Each effect of a fault, as boto3 and the SDK for JavaScript see it."""

import time

import pytest
from botocore.config import Config
from botocore.exceptions import ConnectionClosedError, ReadTimeoutError
from servers import HERE, add_visit, error_of, numbers, order, orders_of, orders_with, puts, run, until

THROTTLED = "ProvisionedThroughputExceededException"


@pytest.mark.parametrize(
    ("rule", "error", "status", "visits"),
    [
        ({"effect": "throttle"}, THROTTLED, 400, 0),
        ({"effect": "throttle", "error": "ThrottlingException"}, "ThrottlingException", 400, 0),
        ({"effect": "fail"}, "InternalServerError", 500, 0),
        ({"effect": "lose-answer"}, "InternalServerError", 500, 1),
        ({"effect": "conflict"}, "TransactionConflictException", 400, 0),
    ],
)
def test_a_write_gets_an_error_once(server, rule, error, status, visits):
    server.fault(**rule)
    assert error_of(server.db.update_item, **add_visit()) == error
    [call] = server.calls()
    assert (call["status"], call["error"], call["fault"]) == (status, error, rule["effect"])
    assert server.visits() == visits
    server.db.update_item(**add_visit())


def test_each_attempt_of_the_sdk_is_a_request(server):
    server.fault("throttle")
    server.fault("fail", times=2)
    assert server.items().update_item(**add_visit())["ResponseMetadata"]["RetryAttempts"] == 3
    assert [call["fault"] for call in server.calls()] == ["throttle", "fail", "fail", None]
    assert server.visits() == 1


@pytest.mark.parametrize("close", [False, True])
def test_the_retry_after_a_lost_answer_applies_again_except_in_a_transaction(server, close):
    db = server.items()
    server.fault("lose-answer", close=close)
    db.update_item(**add_visit())
    assert server.visits() == 2
    server.fault("lose-answer", close=close)
    assert db.transact_write_items(TransactItems=[{"Update": add_visit()}])["ResponseMetadata"]["RetryAttempts"] == 1
    assert server.visits() == 3


def test_a_lost_answer_can_close_the_connection(server):
    server.fault("lose-answer", close=True)
    with pytest.raises(ConnectionClosedError):
        server.db.update_item(**add_visit())
    assert server.visits() == 1


def test_a_delay_holds_back_the_answer(server):
    server.fault("delay", milliseconds=200)
    begun = time.monotonic()
    server.db.update_item(**add_visit())
    assert time.monotonic() - begun >= 0.2
    assert server.visits() == 1


def test_a_delayed_write_is_applied_although_the_client_gives_up(server):
    server.fault("delay", operation="UpdateItem", milliseconds=30_000)
    impatient = server.items(Config(read_timeout=0.1, retries={"total_max_attempts": 1}))
    with pytest.raises(ReadTimeoutError):
        impatient.update_item(**add_visit())
    until(lambda: server.visits() == 1)


def test_the_last_parts_of_a_batch_come_back(server):
    items = [order(number, "bob") for number in range(5)]
    server.fault("unprocessed", count=2, times=2)
    assert server.db.batch_write_item(RequestItems=puts(items))["UnprocessedItems"] == puts(items[3:])
    assert server.db.query(**orders_of("bob"))["Items"] == items[:3]
    request = {"Keys": [order(number) for number in range(1, 6)], "ConsistentRead": True}
    answer = server.db.batch_get_item(RequestItems={"orders": request})
    assert sorted(numbers(answer["Responses"]["orders"])) == [1, 2, 3]
    assert answer["UnprocessedKeys"] == {"orders": {**request, "Keys": [order(4), order(5)]}}


def test_a_batch_never_comes_back_whole(server):
    items = [order(number, "bob") for number in range(2)]
    server.fault("unprocessed", count=25, times=0)
    assert server.db.batch_write_item(RequestItems=puts(items))["UnprocessedItems"] == puts(items[1:])
    assert error_of(server.db.batch_write_item, RequestItems=puts(items[1:])) == THROTTLED
    assert server.db.query(**orders_of("bob"))["Items"] == items[:1]


def test_a_short_page_ends_after_so_many_evaluated_items(server):
    db = server.db
    server.fault("short-page", count=2, times=0)
    pages = list(db.get_paginator("query").paginate(**orders_of("ada")))
    assert [numbers(page["Items"]) for page in pages] == [[1, 2], [3, 4], [5]]
    assert db.query(**orders_with("soup"))["LastEvaluatedKey"] == order(2, dish="soup")
    page = db.scan(TableName="orders", FilterExpression="attribute_exists(note)")
    assert (page["Items"], page["ScannedCount"], page["LastEvaluatedKey"]) == ([], 2, order(2))
    assert db.query(**orders_of("ada", Limit=1))["Count"] == 1


def test_a_conflict_cancels_a_transaction(server):
    server.fault("conflict", table="users")
    parts = [{"Put": {"TableName": "orders", "Item": order(6)}}, {"Update": add_visit()}]
    with pytest.raises(server.db.exceptions.TransactionCanceledException) as raised:
        server.db.transact_write_items(TransactItems=parts)
    assert [reason["Code"] for reason in raised.value.response["CancellationReasons"]] == [
        "None",
        "TransactionConflict",
    ]
    assert (server.visits(), server.get("orders", order(6))) == (0, None)


def test_a_stale_read_shows_the_item_before_its_last_write(server):
    db = server.db
    db.update_item(**add_visit())
    db.update_item(**add_visit())
    db.delete_item(TableName="orders", Key=order(1))
    db.put_item(TableName="orders", Item=order(6))
    server.fault("stale", times=0)
    assert db.get_item(TableName="users", Key={"id": "ada"})["Item"]["visits"] == 1
    assert server.visits() == 2
    # The seed wrote order 2, and a stale read does not undo that.
    answer = db.batch_get_item(RequestItems={"orders": {"Keys": [order(1), order(2), order(6)]}})
    assert sorted(numbers(answer["Responses"]["orders"])) == [1, 2]
    server.reset()
    server.fault("stale")
    assert db.get_item(TableName="users", Key={"id": "ada"})["Item"]["visits"] == 0


def test_a_rule_hits_only_what_it_names_and_counts_its_hits(server):
    db = server.db
    first = server.fault("throttle", operation="Q*", table="ord*", index="by-dish", skip=1, times=2)
    second = server.fault("fail", table="users", times=0)
    db.query(**orders_of("ada"))
    db.scan(TableName="orders", IndexName="by-dish")
    db.describe_table(TableName="users")
    db.query(**orders_with("soup"))
    assert [error_of(db.query, **orders_with("soup")) for _ in range(2)] == [THROTTLED] * 2
    db.query(**orders_with("soup"))
    assert [error_of(db.scan, TableName="users") for _ in range(3)] == ["InternalServerError"] * 3
    hits = {rule["id"]: rule["hits"] for rule in server.control("faults", clear=True)["faults"]}
    assert hits == {first: 2, second: 3}
    db.scan(TableName="users")


def test_an_invalid_request_gets_its_own_error_and_uses_no_rule(server):
    server.fault("fail")
    assert error_of(server.db.update_item, **{**add_visit(), "UpdateExpression": "ADD"}) == "ValidationException"
    assert error_of(server.db.put_item, TableName="users", Item={"name": "bob"}) == "ValidationException"
    assert error_of(server.db.scan, TableName="missing") == "ResourceNotFoundException"
    assert error_of(server.db.update_item, **add_visit()) == "InternalServerError"


@pytest.mark.parametrize(
    ("rule", "member"),
    [
        ({}, "effect"),
        ({"effect": "explode"}, "effect"),
        ({"effect": "fail", "tabel": "users"}, "tabel"),
        ({"effect": "fail", "times": -1}, "times"),
        ({"effect": "short-page", "count": 1, "operation": "PutItem"}, "operation"),
    ],
)
def test_a_wrong_rule_is_refused_by_the_name_of_its_member(server, rule, member):
    assert member in server.refusal(400, "fault", **rule)
    assert server.control("faults") == {"faults": []}


def test_rules_have_a_limit(server):
    for count in range(2000):
        status, answer = server.ask("fault", {"effect": "fail", "table": f"table-{count}"})
        if status != 200:
            break
    assert status == 400 and str(count) in answer["message"]
    assert server.visits() == 0


def test_the_sdk_for_javascript_understands_the_faults(server):
    run("node", HERE / "faults.cjs", server.endpoint)
