"""The reset for each test, with fixtures of each scope, and functions in the test's process. The order matters."""

import asyncio

import boto3
import pytest
from minidynamo import ControlError

db = boto3.client("dynamodb")


def put(key, table="orders"):
    db.put_item(TableName=table, Item={"id": {"S": key}})


def kitchen(event, _context):
    for record in event["Records"]:
        put(record["dynamodb"]["Keys"]["id"]["S"], "tickets")


@pytest.fixture
def finds(minidynamo):
    """Checks the orders and their tickets, and leaves a mess."""

    def finds(expected):
        for table in "orders", "tickets":
            assert " ".join(sorted(item["id"]["S"] for item in db.scan(TableName=table)["Items"])) == expected
        minidynamo.handle("Kitchen", lambda *_: None)
        put("mess")
        minidynamo.hold("triggers")
        minidynamo.fault("fail", times=0)

    return finds


put("a")


@pytest.fixture(scope="module")
def of_module():
    put("m")


@pytest.fixture(scope="module")
def on_demand():
    put("n")


@pytest.fixture(scope="class")
def of_class():
    put("c")
    yield
    assert "Item" in db.get_item(TableName="orders", Key={"id": {"S": "c"}})


@pytest.fixture(scope="class")
def with_teardown():
    put("t", "tickets")
    yield
    db.delete_item(TableName="tickets", Key={"id": {"S": "t"}})


@pytest.mark.usefixtures("of_class")
class TestClass:
    def test_first(self, finds):
        finds("a c")

    def test_a_wider_fixture_without_data_does_not_keep_that_of_the_class(self, finds, tmp_path_factory):
        finds("a c")


class TestParameters:
    @pytest.fixture(scope="class", params=["p", "q"])
    def key(self, request):
        put(request.param)
        return request.param

    def test_each_has_its_own_data(self, finds, key):
        finds(f"a {key}")


@pytest.mark.usefixtures("with_teardown")
class TestWiderFixture:
    def test_before(self, minidynamo):
        assert minidynamo.calls() == []

    def test_it_comes_later(self, of_module):
        assert db.scan(TableName="tickets")["Count"] == 3


def test_the_wider_fixture_stays_and_so_does_the_teardown(finds, of_module):
    finds("a m")


@pytest.mark.parametrize("round", [1, 2])
def test_a_fixture_that_the_test_asks_for(request, finds, round):
    request.getfixturevalue("on_demand")
    finds("a m n")


def test_an_async_handler(minidynamo):
    names = []

    async def handler(_event, context):
        await asyncio.sleep(0)
        print("the handler's output")
        names.append(context.function_name)

    minidynamo.handle("Kitchen", handler)
    put("b")
    minidynamo.settle(60)
    assert names == ["Kitchen"]


def test_a_handler_that_fails(minidynamo):
    minidynamo.handle("Kitchen", lambda *_: pytest.fail("no soup"))
    put("b")
    with pytest.raises(ControlError, match="no soup") as error:
        minidynamo.settle(60)
    assert isinstance(error.value.__cause__, pytest.fail.Exception)
