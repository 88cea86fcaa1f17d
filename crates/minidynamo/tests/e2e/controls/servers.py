"""Starts servers, and calls their controls and DynamoDB's operations."""

import contextlib
import functools
import http.client
import http.server
import json
import os
import subprocess
import sys
import tempfile
import threading
from pathlib import Path

import boto3
import pytest
from botocore.config import Config
from botocore.exceptions import ClientError

sys.path.append(str(Path(__file__).resolve().parents[1]))
import waiting

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[4]
NODE_MODULES = ROOT / "target/programs/node_modules"
# How many seconds a case waits for anything. Only a case that fails uses them up.
TIMEOUT = 60
ONE_ATTEMPT = Config(retries={"total_max_attempts": 1})
until = functools.partial(waiting.until, seconds=TIMEOUT, pause=0.02)


def error_of(call, **request):
    """The name of the exception that an SDK's call must raise."""
    with pytest.raises(ClientError) as raised:
        call(**request)
    return raised.value.response["Error"]["Code"]


def run(*command, code=0, env=None):
    """Runs a command, checks its exit code, and returns all its output."""
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=300, env=env)
    assert done.returncode == code, done.stdout
    return done.stdout


def order(number, customer="ada", **more):
    """An item of the table `orders`. Without `more`, it is also its key."""
    return {"customer": customer, "number": number, **more}


def puts(items, table="orders"):
    """The `RequestItems` of a batch."""
    return {table: [{"PutRequest": {"Item": item}} for item in items]}


def numbers(items):
    return [item["number"] for item in items]


def add_visit(user="ada"):
    """An update that shows how often it was applied."""
    return {
        "TableName": "users",
        "Key": {"id": user},
        "UpdateExpression": "ADD visits :one",
        "ExpressionAttributeValues": {":one": 1},
    }


def orders_of(customer, **more):
    return {
        "TableName": "orders",
        "KeyConditionExpression": "customer = :customer",
        "ExpressionAttributeValues": {":customer": customer},
        **more,
    }


def orders_with(dish):
    return {
        "TableName": "orders",
        "IndexName": "by-dish",
        "KeyConditionExpression": "dish = :dish",
        "ExpressionAttributeValues": {":dish": dish},
    }


def table(name, **more):
    """A request of `CreateTable` with the key `id`."""
    return {
        "TableName": name,
        "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
        "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
        "BillingMode": "PAY_PER_REQUEST",
        **more,
    }


class Function(http.server.ThreadingHTTPServer):
    """A trigger's function. It keeps the batches that it gets, and fails if `handle` raises an exception."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            records = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["Records"]
            self.server.batches.append(records)
            try:
                self.server.handle(records)
                status, answer = 200, b"null"
            except Exception as error:
                status, answer = 500, json.dumps({"errorType": "Error", "errorMessage": str(error)}).encode()
            self.send_response(status)
            self.send_header("Content-Length", str(len(answer)))
            self.end_headers()
            self.wfile.write(answer)

        def log_message(self, *_):
            pass

    def __init__(self):
        super().__init__(("127.0.0.1", 0), self.Handler)
        self.flag = f"--function=Kitchen=http://127.0.0.1:{self.server_port}"
        self.clear()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def clear(self):
        self.batches, self.handle = [], lambda records: None

    def numbers(self):
        """The numbers of the orders in all batches so far."""
        return [number_in(record) for batch in self.batches for record in batch]

    @contextlib.contextmanager
    def blocked(self):
        """Calls return only at the end of this block."""
        end = threading.Event()
        self.handle = lambda records: end.wait(TIMEOUT)
        try:
            yield
        finally:
            end.set()


def number_in(record):
    return int(record["dynamodb"]["Keys"]["number"]["N"])


class Server(contextlib.AbstractContextManager):
    """A process of `local` or `dev`, with clients that don't retry."""

    def __init__(self, binary, *arguments, env=None):
        self.log = tempfile.TemporaryFile("w+")  # noqa: SIM115
        variables = {**os.environ, "MINIDYNAMO_PARENT_PID": str(os.getpid()), **(env or {})}
        command = [binary, *arguments, "--port=0"]
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=self.log, text=True, env=variables)
        ready = self.process.stdout.readline()
        if not ready.startswith("ready:"):
            self.__exit__()
            pytest.fail(f"the server did not start: {command}")
        self.endpoint = ready.split()[-1]
        self.db = self.items(ONE_ATTEMPT)

    def __exit__(self, *_):
        if self.log.closed:
            return
        self.process.terminate()
        try:
            self.process.communicate(timeout=TIMEOUT)
        finally:
            self.process.kill()
            self.log.seek(0)
            print(log := self.log.read())
            self.log.close()
        assert "panicked" not in log

    def client(self, service):
        return boto3.client(service, endpoint_url=self.endpoint, config=ONE_ATTEMPT)

    def items(self, config=None):
        """A client that takes Python's types. By default, it retries as boto3 does."""
        return boto3.resource("dynamodb", endpoint_url=self.endpoint, config=config).meta.client

    def send(self, path, body, headers, method="POST"):
        """Returns the status, the headers and the body of the answer."""
        connection = http.client.HTTPConnection(self.endpoint.removeprefix("http://"), timeout=TIMEOUT)
        with contextlib.closing(connection):
            connection.request(method, path, body, headers)
            answer = connection.getresponse()
            return answer.status, answer.headers, answer.read().decode()

    def ask(self, control, request=None, headers=None):
        """Returns the status and the JSON of a control's answer."""
        body = request if isinstance(request, str) else json.dumps(request or {})
        headers = {"Content-Type": "application/json", **(headers or {})}
        status, _, answer = self.send(f"/_minidynamo/{control}", body, headers)
        return status, json.loads(answer)

    def control(self, control, /, **request):
        """Tries again after 408, because a hold may wait too long on a busy machine."""
        status, answer = until(lambda: (result := self.ask(control, request))[0] != 408 and result)
        assert status == 200, answer
        return answer

    def refusal(self, status, control, /, **request):
        """The message of a control that must answer with this status."""
        actual, answer = self.ask(control, request)
        assert actual == status, answer
        return answer["message"]

    def reset(self, **request):
        """Tries again after 409, because a function may need more than 2 s on a busy machine."""
        status, answer = until(lambda: (result := self.ask("reset", request))[0] != 409 and result)
        assert (status, answer) == (200, {})

    def settle(self):
        assert self.control("settle", timeout=TIMEOUT - 10) == {}

    def fault(self, effect, **rule):
        return self.control("fault", effect=effect, **rule)["id"]

    def calls(self):
        """Returns the calls since the last time."""
        return self.control("calls", clear=True)["calls"]

    def call(self, operation, **request):
        """For operations that this version of boto3 lacks."""
        headers = {"Content-Type": "application/x-amz-json-1.0", "X-Amz-Target": f"DynamoDB_20120810.{operation}"}
        headers["Authorization"] = "AWS4-HMAC-SHA256 Credential=dummy/20260101/local/dynamodb/aws4_request"
        status, _, answer = self.send("/", json.dumps(request), headers)
        assert status == 200, answer
        return json.loads(answer)

    def get(self, table, key):
        return self.db.get_item(TableName=table, Key=key, ConsistentRead=True).get("Item")

    def visits(self):
        return self.get("users", {"id": "ada"})["visits"]

    def scan(self, table, **more):
        pages = self.db.get_paginator("scan").paginate(TableName=table, **more)
        return [item for page in pages for item in page["Items"]]

    def stream_arn(self):
        return self.db.describe_table(TableName="orders")["Table"]["LatestStreamArn"]

    def records(self):
        """All records in the stream of `orders`."""
        streams, arn, records = self.client("dynamodbstreams"), self.stream_arn(), []
        for shard in streams.describe_stream(StreamArn=arn)["StreamDescription"]["Shards"]:
            start = {"StreamArn": arn, "ShardId": shard["ShardId"], "ShardIteratorType": "TRIM_HORIZON"}
            iterator = streams.get_shard_iterator(**start)["ShardIterator"]
            while iterator and (page := streams.get_records(ShardIterator=iterator))["Records"]:
                records += page["Records"]
                iterator = page.get("NextShardIterator")
        return records

    def triggers(self):
        return self.client("lambda").list_event_source_mappings()["EventSourceMappings"]
