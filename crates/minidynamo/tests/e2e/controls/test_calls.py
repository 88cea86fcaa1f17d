"""The list of calls, and the variables of a function."""

import pytest
from servers import error_of, order, orders_with


def test_a_call_shows_its_request_its_result_and_its_units(server):
    db = server.db
    db.put_item(TableName="users", Item={"id": "bob", "text": "x" * 2500})
    db.query(**orders_with("soup"), FilterExpression="attribute_exists(note)")
    error_of(db.delete_item, TableName="users", Key={"id": "eve"}, ConditionExpression="attribute_exists(id)")
    db.delete_item(TableName="users", Key={"id": "bob"})
    db.batch_get_item(RequestItems={"users": {"Keys": [{"id": "ada"}]}, "orders": {"Keys": [order(1)]}})
    db.list_tables()

    recorded = server.control("calls")
    assert recorded["dropped"] == 0
    put, query, refused, delete, batch, listing = recorded["calls"]
    assert listing == {
        "operation": "ListTables",
        "tables": [],
        "status": 200,
        "request": {},
        "effects": [],
        "reasons": [],
        **dict.fromkeys(["index", "error", "message", "fault", "count", "scannedCount", "readUnits", "writeUnits"]),
    }
    assert (put["operation"], put["tables"], put["writeUnits"]) == ("PutItem", ["users"], 3)
    assert (query["index"], query["count"], query["scannedCount"], query["readUnits"]) == ("by-dish", 0, 5, 0.5)
    assert (refused["status"], refused["error"]) == (400, "ConditionalCheckFailedException")
    assert (delete["request"], delete["writeUnits"]) == ({"TableName": "users", "Key": {"id": {"S": "bob"}}}, 3)
    assert (sorted(batch["tables"]), batch["readUnits"]) == (["orders", "users"], 1)
    assert server.control("calls", clear=True) == recorded
    assert server.calls() == []


def test_a_failed_write_costs_the_stored_item_and_a_repeated_transaction_a_read(server):
    put = {"Put": {"TableName": "users", "Item": {"id": "bob", "text": "x" * 2500}}}
    for _ in range(2):
        server.db.transact_write_items(TransactItems=[put], ClientRequestToken="once")
    delete = {"TableName": "users", "Key": {"id": "bob"}, "ConditionExpression": "attribute_exists(absent)"}
    with pytest.raises(server.db.exceptions.ConditionalCheckFailedException) as failed:
        server.db.delete_item(**delete)
    assert "Item" not in failed.value.response
    error_of(server.db.transact_write_items, TransactItems=[{"Delete": delete}])
    units = [(call["readUnits"], call["writeUnits"]) for call in server.calls()]
    assert units == [(None, 6), (2, None), (None, 3), (None, 6)]


def test_recording_adds_nothing_to_an_answer(server):
    answer = server.call("PutItem", TableName="users", Item={"id": {"S": "ada"}})
    assert answer == {}


def test_a_large_request_is_cut(server):
    server.db.put_item(TableName="users", Item={"id": "bob", "text": "é" * 150_000})
    [call] = server.calls()
    assert call["request"].startswith('{"TableName"') and len(call["request"]) < 150_000


def test_the_requests_of_a_function_meet_faults_and_are_recorded(server, function):
    db = server.items()
    function.handle = lambda records: db.put_item(TableName="Receipts", Item={"id": "6"})
    server.fault("throttle", table="Receipts")
    server.db.put_item(TableName="orders", Item=order(6))
    server.settle()
    calls = sorted((call["tables"], call["status"]) for call in server.calls())
    assert calls == [(["Receipts"], 200), (["Receipts"], 400), (["orders"], 200)]


def test_a_function_has_the_variables_of_its_template(server):
    variables = {"ORDERS": "orders", "RECEIPTS": "Receipts", "MENU": "short"}
    assert server.control("environment", function="Kitchen") == {"variables": variables}
    assert "Cellar" in server.refusal(400, "environment", function="Cellar")


def test_a_call_and_the_report_have_an_errors_message_and_reasons(server):
    server.control("begin", test="errors")
    update = {"TableName": "users", "Key": {"id": "ada"}, "ExpressionAttributeValues": {":s": "x"}}
    for _ in range(2):
        error_of(server.db.update_item, **update, UpdateExpression="SET status = :s")
    check = {"TableName": "users", "Key": {"id": "eve"}, "ConditionExpression": "attribute_exists(id)"}
    actions = [{"Put": {"TableName": "users", "Item": {"id": "bob"}}}, {"ConditionCheck": check}]
    error_of(server.db.transact_write_items, TransactItems=actions)

    invalid, _, cancelled = server.calls()
    assert "reserved keyword: status" in invalid["message"]
    assert cancelled["reasons"] == [
        {"code": "None", "message": None},
        {"code": "ConditionalCheckFailed", "message": "The conditional request failed"},
    ]
    report = server.control("report")
    assert report["lines"] == []
    first, second = report["errors"]
    assert first == f"the UpdateItem of users failed with ValidationException: {invalid['message']} (1 more like this)"
    assert second.endswith("[None, ConditionalCheckFailed]; action 2: The conditional request failed")
    server.control("begin", test="another")
    assert server.control("report")["errors"] == []
