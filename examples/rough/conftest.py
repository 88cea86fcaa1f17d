"""Gives each test a new table on the server at AWS_ENDPOINT_URL_DYNAMODB, by default http://127.0.0.1:8000."""

import importlib
import os
import uuid

import boto3
import pytest


def pytest_addoption(parser):
    parser.addoption("--mended", action="store_true", help="test tasks_mended.py instead of tasks.py")


@pytest.fixture
def tasks(pytestconfig):
    return importlib.import_module("tasks_mended" if pytestconfig.getoption("mended") else "tasks")


@pytest.fixture
def table():
    db = boto3.resource(
        "dynamodb",
        endpoint_url=os.environ.get("AWS_ENDPOINT_URL_DYNAMODB") or "http://127.0.0.1:8000",
        region_name="local",
        aws_access_key_id="any",
        aws_secret_access_key="any",
    )
    table = db.create_table(
        TableName=f"tasks-{uuid.uuid4()}",
        BillingMode="PAY_PER_REQUEST",
        AttributeDefinitions=[{"AttributeName": name, "AttributeType": "S"} for name in ["project", "title", "person"]],
        KeySchema=[{"AttributeName": "project", "KeyType": "HASH"}, {"AttributeName": "title", "KeyType": "RANGE"}],
        GlobalSecondaryIndexes=[
            {
                "IndexName": "by-person",
                "KeySchema": [{"AttributeName": "person", "KeyType": "HASH"}],
                "Projection": {"ProjectionType": "KEYS_ONLY"},
            }
        ],
    )
    yield table
    table.delete()
