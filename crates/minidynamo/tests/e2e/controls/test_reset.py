"""Reset and snapshots."""

import itertools
import json
import threading
from concurrent.futures import ThreadPoolExecutor

from servers import (
    ONE_ATTEMPT,
    add_visit,
    error_of,
    number_in,
    numbers,
    order,
    orders_with,
    puts,
    table,
    until,
)

SEED = [1, 2, 3, 4, 5]


def state(server):
    """What a client can see of the tables and triggers, without times and sizes."""
    db, tables = server.db, {}
    for name in db.list_tables()["TableNames"]:
        it = db.describe_table(TableName=name)["Table"]
        indexes = [index["IndexName"] for index in it.get("GlobalSecondaryIndexes", [])]
        tables[name] = {
            "settings": [it.get(key) for key in ["TableArn", "LatestStreamArn", "StreamSpecification", "KeySchema"]],
            "protected": server.call("DescribeTable", TableName=name)["Table"].get("DeletionProtectionEnabled"),
            "expiry": db.describe_time_to_live(TableName=name)["TimeToLiveDescription"],
            "tags": db.list_tags_of_resource(ResourceArn=it["TableArn"])["Tags"],
            "items": server.scan(name),
            "indexes": {index: server.scan(name, IndexName=index) for index in indexes},
        }
    members = ["UUID", "EventSourceArn", "FunctionArn", "State", "BatchSize"]
    return tables, [[trigger[member] for member in members] for trigger in server.triggers()]


def test_a_reset_restores_items_tables_settings_and_triggers(server, function):
    db, before = server.db, state(server)
    assert numbers(before[0]["orders"]["indexes"]["by-dish"]) == SEED
    [trigger] = server.triggers()
    db.put_item(TableName="orders", Item=order(6, dish="soup"))
    db.delete_item(TableName="orders", Key=order(1))
    db.update_item(**add_visit())
    db.update_time_to_live(TableName="orders", TimeToLiveSpecification={"AttributeName": "expires", "Enabled": False})
    db.update_table(TableName="orders", GlobalSecondaryIndexUpdates=[{"Delete": {"IndexName": "by-dish"}}])
    db.tag_resource(ResourceArn=before[0]["users"]["settings"][0], Tags=[{"Key": "owner", "Value": "bob"}])
    db.delete_table(TableName="Receipts")
    stream = {"StreamEnabled": True, "StreamViewType": "KEYS_ONLY"}
    arn = db.create_table(**table("later", StreamSpecification=stream))["TableDescription"]["LatestStreamArn"]
    server.call("UpdateTable", TableName="later", DeletionProtectionEnabled=True)
    triggers = server.client("lambda")
    triggers.create_event_source_mapping(EventSourceArn=arn, FunctionName="Kitchen", StartingPosition="LATEST")
    triggers.delete_event_source_mapping(UUID=trigger["UUID"])

    server.reset()
    assert state(server) == before
    assert server.records() == []
    function.clear()
    db.put_item(TableName="orders", Item=order(7, dish="tea"))
    server.settle()
    assert function.numbers() == numbers(db.query(**orders_with("tea"))["Items"]) == [7]


def test_a_reset_removes_faults_holds_and_calls(server, function):
    server.control("hold", what="indexes")
    server.control("hold", what="triggers")
    server.db.put_item(TableName="orders", Item=order(6, dish="tea"))
    server.fault("fail", times=0)
    server.reset()
    assert server.control("faults") == {"faults": []}
    assert server.control("calls") == {"calls": [], "dropped": 0}
    server.db.put_item(TableName="orders", Item=order(7, dish="tea"))
    server.settle()
    assert function.numbers() == numbers(server.db.query(**orders_with("tea"))["Items"]) == [7]


def test_a_reset_forgets_tokens_and_remembered_retries(server):
    db = server.items(ONE_ATTEMPT)

    def make_it_a_retry(request, **_):
        request.headers["amz-sdk-invocation-id"] = "7b0c9a52-3f0e-4d0b-9a55-0d6f4c1e2a77"
        request.headers["amz-sdk-request"] = "attempt=2; max=3"

    db.meta.events.register("before-send.dynamodb.UpdateItem", make_it_a_retry)
    for _ in range(2):
        for _ in range(2):
            db.transact_write_items(TransactItems=[{"Update": add_visit()}], ClientRequestToken="once")
            db.update_item(**add_visit())
        assert server.visits() == 2
        server.reset()


def test_a_token_is_forgotten_even_if_its_transaction_changed_nothing(server):
    def check(user):
        it = {"TableName": "users", "Key": {"id": user}, "ConditionExpression": "attribute_not_exists(id)"}
        server.db.transact_write_items(TransactItems=[{"ConditionCheck": it}], ClientRequestToken="once")

    check("bob")
    assert error_of(check, user="eve") == "IdempotentParameterMismatchException"
    server.reset()
    check("eve")


def test_a_snapshot_can_be_restored_again_and_again_beside_the_seed(server):
    db, seed = server.db, state(server)
    db.create_table(**table("later"))
    db.put_item(TableName="later", Item={"id": "a"})
    db.put_item(TableName="orders", Item=order(6, dish="tea"))
    server.client("lambda").update_event_source_mapping(UUID=server.triggers()[0]["UUID"], BatchSize=7)
    assert server.control("snapshot", name="prepared") == {}
    prepared = state(server)
    assert prepared != seed
    for _ in range(2):
        db.delete_item(TableName="later", Key={"id": "a"})
        db.put_item(TableName="orders", Item=order(6, dish="rice"))
        server.reset(to="prepared")
        assert state(server) == prepared
        assert server.records() == []
    server.reset()
    assert state(server) == seed
    server.reset(to="prepared")
    assert state(server) == prepared


def test_backups_stay(server):
    db = server.db
    db.update_item(**add_visit())
    arn = db.create_backup(TableName="users", BackupName="kept")["BackupDetails"]["BackupArn"]
    until(lambda: db.describe_backup(BackupArn=arn)["BackupDescription"]["BackupDetails"]["BackupStatus"] != "CREATING")
    server.reset()
    db.restore_table_from_backup(TargetTableName="restored", BackupArn=arn)
    until(lambda: db.describe_table(TableName="restored")["Table"]["TableStatus"] == "ACTIVE")
    assert server.scan("restored") == [{"id": "ada", "visits": 1}]


def test_a_reset_does_not_read_the_seed_again(start, tmp_path):
    seed = tmp_path / "users.json"
    seed.write_text(json.dumps(table("users")) + '\n{"id": "ada", "visits": 0}')
    server = start("local", "-inMemory", f"--seed={seed}")
    seed.unlink()
    server.db.update_item(**add_visit())
    server.reset()
    assert server.visits() == 0


def test_nothing_of_the_old_state_outlives_a_reset_while_clients_write_and_a_trigger_runs(server, function):
    """Each write has its own number. A write that overlaps with a reset may be on either side of it."""
    db, counter, acknowledged, stop = server.db, itertools.count(100), [], threading.Event()
    writes = [
        lambda item: db.put_item(TableName="orders", Item=item),
        lambda item: db.batch_write_item(RequestItems=puts([item])),
        lambda item: db.transact_write_items(TransactItems=[{"Put": {"TableName": "orders", "Item": item}}]),
    ]

    def keep_writing(write):
        # The pause lets the function keep up, and so keeps the tables small.
        while not stop.wait(0.02):
            number = next(counter)
            assert not write(order(number, f"customer-{number % 7}", dish="tea")).get("UnprocessedItems")
            acknowledged.append(number)

    def write_receipts(records):
        for record in records:
            db.put_item(TableName="Receipts", Item={"id": str(number_in(record))})

    def traces():
        return {
            "table": set(numbers(server.scan("orders"))) - set(SEED),
            "index": set(numbers(server.scan("orders", IndexName="by-dish"))) - set(SEED),
            "stream": {number_in(record) for record in server.records()},
            "the function's calls": set(function.numbers()),
            "the function's writes": {int(item["id"]) for item in server.scan("Receipts")},
        }

    def wait_for_new_writes():
        first = next(counter)
        until(lambda: any(it.done() for it in writers) or sum(number > first for number in function.numbers()) >= 10)

    function.handle = write_receipts
    with ThreadPoolExecutor() as pool:
        writers = [pool.submit(keep_writing, write) for write in writes]
        try:
            wait_for_new_writes()
            for _ in range(3):
                old = set(acknowledged)
                server.reset()
                function.batches = []
                first_new = next(counter)
                wait_for_new_writes()
                assert {place: found & old for place, found in traces().items() if found & old} == {}
        finally:
            stop.set()
    for writer in writers:
        writer.result()
    server.settle()
    found = traces()
    new = {number for number in acknowledged if number > first_new}
    # The function may have got an overlapping write before this test cleared its list.
    assert new <= found.pop("the function's calls") <= found["table"]
    assert found == dict.fromkeys(found, found["table"])


def test_a_reset_that_a_function_holds_up_is_refused_and_so_is_another_one_meanwhile(server, function):
    with function.blocked(), ThreadPoolExecutor() as pool:
        server.db.put_item(TableName="orders", Item=order(6))
        until(function.numbers)
        for message in pool.map(lambda _: server.refusal(409, "reset"), range(2)):
            assert "reset" in message or "function" in message
    server.db.put_item(TableName="orders", Item=order(7))
    server.settle()
    assert set(function.numbers()) == {6, 7}
    assert numbers(server.scan("orders")) == [*SEED, 6, 7]


def test_an_unknown_snapshot_is_refused_and_changes_nothing(server):
    server.db.update_item(**add_visit())
    server.fault("fail", operation="Scan")
    assert "nowhere" in server.refusal(400, "reset", to="nowhere")
    assert server.visits() == len(server.control("faults")["faults"]) == 1


def test_snapshots_have_a_limit(start):
    server = start("local", "-inMemory")
    for count in range(2000):
        status, answer = server.ask("snapshot", {"name": f"number-{count}"})
        if status != 200:
            break
    assert status == 400 and str(count) in answer["message"]
    server.reset(to="number-0")
