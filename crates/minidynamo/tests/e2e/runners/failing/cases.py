"""Tests that fail on purpose, for test_reports.py. They have no reset, and the effect `short-page`."""

from contextlib import suppress

import boto3
import pytest
from botocore.exceptions import ClientError


def users(server):
    return boto3.resource("dynamodb", **server.config).Table("users")


@pytest.fixture(scope="module")
def filled(minidynamo):
    minidynamo.pause()
    table = users(minidynamo)
    for key in "abcdefgh":
        table.put_item(Item={"id": key})
    return table


@pytest.mark.parametrize("name", ["it's $HOME `cut`"])
def test_cut(filled, name):
    assert filled.scan()["Count"] == 9


def test_raises_in_a_pause(minidynamo):
    minidynamo.pause()
    with suppress(ClientError):
        users(minidynamo).get_item(Key={"other": "a"})
    raise KeyError


def test_passes_with_an_effect(minidynamo, filled):
    assert minidynamo.status()["test"] == "test_it's.py::test_passes_with_an_effect"
    assert filled.scan()["Count"] < 9


@pytest.fixture(scope="module")
def broken(filled):
    assert filled.scan()["Count"] == 9


@pytest.mark.parametrize("round", [1, 2])
def test_never_runs(broken, round):
    pass


def test_fails_in_its_teardown(minidynamo_fresh, request):
    minidynamo_fresh.fault("delay", milliseconds=1)
    request.addfinalizer(lambda: users(minidynamo_fresh).get_item(Key={"id": "absent"})["Item"])


def test_passes_without_its_server(minidynamo_fresh):
    minidynamo_fresh.stop()
