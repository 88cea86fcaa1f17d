"""The processes and clients of the tests that cases.py runs. All files go to the working directory."""

import functools
import itertools
import json
import os
import random
import re
import signal
import socket
import subprocess
import sys
import threading
import time
from contextlib import ExitStack, suppress
from pathlib import Path

import waiting

ROOT = Path(__file__).resolve().parents[4]
sys.path.insert(1, str(ROOT / "target/programs/python"))
import boto3  # noqa: E402
from botocore.config import Config  # noqa: E402
from botocore.exceptions import BotoCoreError, ClientError  # noqa: E402

# A loopback address of this test alone, so that no other takes the port of a killed process.
HOST = f"127.{128 + (os.getpid() >> 16)}.{os.getpid() >> 8 & 255}.{os.getpid() & 255}"
PORTS = itertools.count(6100)
# For each wait, in seconds. `sync` may need more than two minutes to settle doubtful writes.
TIME_LIMIT = int(os.environ.get("TIME_LIMIT", 240))
until = functools.partial(waiting.until, seconds=TIME_LIMIT, pause=0.1)
CLEANUP = ExitStack()
BEGUN = time.monotonic()
EVERY_TYPE = {
    "text": {"S": 'ü"\\\n\0🙂'},
    "number": {"N": "-1234567890123456789012345678.0123456789"},
    "bytes": {"B": bytes(range(256))},
    "list": {"L": [{"NULL": True}, {"BOOL": False}, {"M": {"empty": {"S": ""}}}]},
    "sets": {"L": [{"SS": ["a"]}, {"NS": ["1.5"]}, {"BS": [b"\xff"]}]},
}
# A table, an item's name, and its new value. None: it was deleted.
Change = tuple[str, str, str | None]


class Skipped(Exception):
    """This machine can't run the case."""


def say(text):
    print(f"[{time.monotonic() - BEGUN:5.1f} s] {text}", flush=True)


def new_address():
    return f"{HOST}:{next(PORTS)}"


def run(*arguments, code=0, env=None):
    """Runs the binary to its end. With `code=None`, any exit code is fine."""
    command, env = ["minidynamo", *map(str, arguments)], os.environ | (env or {})
    done = subprocess.run(command, capture_output=True, text=True, env=env, timeout=TIME_LIMIT)
    assert code in (None, done.returncode), f"expected exit code {code}: {done}"
    return done


class Process:
    """A process that can be killed with its children, and started again."""

    def __init__(self, name, *command, **options):
        self.log, self.command, self.options = Path(f"{name}.log"), list(map(str, command)), options
        self.start()
        CLEANUP.callback(self.kill)

    def start(self):
        with self.log.open("ab") as log:
            self.offset = log.tell()
            self.child = subprocess.Popen(self.command, stdout=log, stderr=log, process_group=0, **self.options)

    def output(self):
        """What it has printed since its last start."""
        return self.log.read_bytes()[self.offset :].decode(errors="replace")

    def assert_running(self):
        assert self.child.poll() is None, f"{self.log.stem} has ended with {self.child.returncode}"

    def until(self, condition, what):
        return until(lambda: condition() or self.assert_running(), what)

    def wait_for(self, text):
        self.until(lambda: text in self.output(), f"`{text}` in {self.log}")

    def wait_for_port(self, port):
        def listens():
            with socket.socket() as probe:
                return probe.connect_ex((HOST, port)) == 0

        self.until(listens, f"the port of {self.log.stem}")

    def stop(self):
        self.assert_running()
        self.child.terminate()
        assert self.child.wait(TIME_LIMIT) == 0

    def kill(self):
        if self.child.returncode is None:
            with suppress(ProcessLookupError):
                os.killpg(self.child.pid, signal.SIGKILL)
            self.child.wait()


class Shell(Process):
    """The shell of a page's reader."""

    def __init__(self):
        super().__init__("shell", "bash", stdin=subprocess.PIPE, text=True, bufsize=1)

    def run(self, command, codes=(0,)):
        """Returns what it has printed. `code` then has its exit code, and `job` the id of the last job."""
        say(f"$ {command}")
        before = len(self.output())
        self.child.stdin.write(f'{command}\necho "<exit $? job $!>"\n')
        ended = self.until(lambda: re.search(r"<exit (\d+) job (\d*)>\n", self.output()[before:]), command)
        self.code, self.job = int(ended[1]), int(ended[2]) if ended[2] else None
        assert self.code in codes, f"exit code {self.code}: {command}"
        return ended.string[: ended.start()]


def key(name):
    return {"id": {"S": name}, "at": {"N": "1.5"}}


def item(name, value):
    return key(name) | {"value": {"S": str(value)}}


def stream(view):
    return {"StreamSpecification": {"StreamEnabled": True, "StreamViewType": view}}


class Site:
    """Any server of DynamoDB's protocol."""

    def __init__(self, urls, secret="any", ca=None):
        self.url, self.secret, self.ca = ",".join(urls), secret, ca
        config = Config(retries={"total_max_attempts": 1}, parameter_validation=False)
        options = {"aws_access_key_id": "sync", "aws_secret_access_key": secret, "verify": ca, "config": config}
        self.clients = [boto3.client("dynamodb", "eu-west-1", endpoint_url=url, **options) for url in urls]

    def attempt(self, operation, **request):
        """None if the site is unavailable or busy."""
        try:
            return getattr(random.choice(self.clients), operation)(**request)
        except BotoCoreError:
            return None
        except ClientError as error:
            is_busy = error.response["Error"]["Code"].startswith(("Transaction", "Throttling", "Provisioned"))
            if is_busy or error.response["ResponseMetadata"]["HTTPStatusCode"] >= 500:
                return None
            raise

    def call(self, operation, **request):
        return until(lambda: self.attempt(operation, **request), f"{operation} at {self.url}")

    def describe(self, table):
        return self.call("describe_table", TableName=table)["Table"]

    def expiry(self, table):
        described = self.call("describe_time_to_live", TableName=table)["TimeToLiveDescription"]
        return described["AttributeName"] if described["TimeToLiveStatus"].startswith("ENABL") else None

    def create(self, table, view, count=50):
        """A table with an index, expiry, and items that no writer changes."""
        types = {"id": "S", "at": "N", "value": "S"}
        index = {"IndexName": "by-value", "KeySchema": [{"AttributeName": "value", "KeyType": "HASH"}]}
        self.call(
            "create_table",
            TableName=table,
            BillingMode="PAY_PER_REQUEST",
            KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}, {"AttributeName": "at", "KeyType": "RANGE"}],
            AttributeDefinitions=[{"AttributeName": name, "AttributeType": it} for name, it in types.items()],
            GlobalSecondaryIndexes=[index | {"Projection": {"ProjectionType": "KEYS_ONLY"}}],
            **(stream(view) if view else {}),
        )
        self.wait_until_active(table)
        expiry = {"Enabled": True, "AttributeName": "expires"}
        self.call("update_time_to_live", TableName=table, TimeToLiveSpecification=expiry)
        puts = [{"PutRequest": {"Item": item(f"old-{number}", number) | EVERY_TYPE}} for number in range(count)]
        while puts:
            answer = self.call("batch_write_item", RequestItems={table: puts[:25]})
            puts[:25] = answer.get("UnprocessedItems", {}).get(table, [])

    def wait_until_active(self, table):
        until(lambda: self.describe(table)["TableStatus"] == "ACTIVE", f"the table {table}")

    def put(self, table, name, value):
        self.call("put_item", TableName=table, Item=item(name, value))

    def delete(self, table, name):
        self.call("delete_item", TableName=table, Key=key(name))

    def plant(self, table: str, write: dict) -> None:
        """Writes to a standby as its `sync` does."""
        tags = self.call("list_tags_of_resource", ResourceArn=self.describe(table)["TableArn"])["Tags"]
        (owner,) = (it["Value"] for it in tags if it["Key"] == "minidynamo:sync")

        def add_id(params: dict, **_: object) -> None:
            params["body"] = json.dumps(json.loads(params["body"]) | {"SyncId": owner}).encode()

        event = "before-call.dynamodb.BatchWriteItem"
        for client in self.clients:
            client.meta.events.register(event, add_id)
        self.call("batch_write_item", RequestItems={table: [write]})
        for client in self.clients:
            client.meta.events.unregister(event, add_id)

    def get(self, table, name):
        return self.call("get_item", TableName=table, Key=key(name), ConsistentRead=True).get("Item")

    def items(self, tables):
        """All items, by their table and name."""
        found = {}
        for table in tables:
            start = {}
            while True:
                page = self.call("scan", TableName=table, ConsistentRead=True, **start)
                found |= {(table, it["id"]["S"]): it for it in page["Items"]}
                if "LastEvaluatedKey" not in page:
                    break
                start = {"ExclusiveStartKey": page["LastEvaluatedKey"]}
        return found

    def assert_has(self, tables, expected):
        found = self.items(tables)
        wrong = [(it, found.get(it), expected.get(it)) for it in found | expected if found.get(it) != expected.get(it)]
        assert not wrong, f"{len(wrong)} items at {self.url} are wrong; key, found, expected: {wrong[:3]}"


class Dev(Site):
    """A cluster in one process. A secure one has its own CA, and the key `sync` with the right `admin`."""

    def __init__(self, name, secure=False, more_flags=()):
        address, router, scheme = new_address(), new_address(), "https" if secure else "http"
        flags = ["--dynamodb-listen", address, "--listen", router, "--admin-listen", new_address()]
        flags += ["--data-dir", f"{name}-data", "--nodes", 1, "--default-shards", 2, *more_flags]
        access = {}
        if secure:
            certs = ["--certs", f"{name}-certs/cluster"]
            run("certs", "create", f"{name}-certs", "--hosts", HOST)
            created = run("key", "create", "sync", "--rights", "admin", *certs, "--output", "json")
            access = {"secret": json.loads(created.stdout)["secret"], "ca": f"{name}-certs/cluster/ca.pem"}
            flags += certs
        self.router = f"{scheme}://{router}"
        self.process = Process(name, "minidynamo", "dev", *flags)
        super().__init__([f"{scheme}://{address}"], **access)
        self.process.wait_for("ready:")


class ForeignWriter:
    """A program that has a standby's address by mistake. It repeats one put until the site takes it."""

    def __init__(self, site: Site, table: str, name: str) -> None:
        self.site, self.table, self.name = site, table, name
        self.refusals, self.failure, self.stopped = 0, None, threading.Event()
        self.thread = threading.Thread(target=self.work, daemon=True)
        self.thread.start()
        CLEANUP.callback(self.stopped.set)
        until(lambda: self.refusals or not self.thread.is_alive(), "the foreign writer")
        self.assert_refused()

    def work(self) -> None:
        while not self.stopped.wait(0.05):
            try:
                if self.site.attempt("put_item", TableName=self.table, Item=item(self.name, "foreign")):
                    return
            except ClientError as error:
                if error.response["Error"]["Code"] != "AccessDeniedException" or "--promote" not in str(error):
                    self.failure = error
                    return
                self.refusals += 1

    def assert_refused(self) -> None:
        assert self.thread.is_alive(), self.failure or "the standby has taken a foreign write"

    def acknowledged(self) -> dict:
        """Waits until the site has taken the put, and returns what it must have from then on."""
        until(lambda: not self.thread.is_alive(), "the foreign write")
        assert not self.failure, self.failure
        return {(self.table, self.name): item(self.name, "foreign")}


class Writers:
    """Threads that put, update, delete and transact, each on its own keys, and repeat a write until it is confirmed."""

    def __init__(self, site, tables, count=2):
        self.site, self.tables = site, tables
        # What the site must have, if no write had an unknown outcome.
        self.expected = site.items(tables)
        # What its streams must have.
        self.changes: list[Change] = []
        self.confirmed, self.failure, self.stopped = 0, None, threading.Event()
        self.threads = [threading.Thread(target=self.work, args=[number], daemon=True) for number in range(count)]
        for thread in self.threads:
            thread.start()
        CLEANUP.callback(self.stopped.set)

    def work(self, number):
        try:
            for turn in itertools.count():
                if self.stopped.wait(0.01):
                    return
                # The keys move on, so that later writes don't hide one that was lost.
                self.write(*(f"{number}-{turn // 2 + it}" for it in random.sample(range(6), 3)))
                self.confirmed += 1
        except Exception as error:
            self.failure = error

    def write(self, name, second, third):
        table, other = random.choices(self.tables, k=2)
        value, kind = random.getrandbits(64), random.choice(["put", "update", "delete", "transaction"])
        self.note(table, name, None if kind == "delete" else str(value))
        if kind == "put":
            self.site.put(table, name, value)
        elif kind == "update":
            update = {"UpdateExpression": "SET #v = :v", "ExpressionAttributeNames": {"#v": "value"}}
            update["ExpressionAttributeValues"] = {":v": {"S": str(value)}}
            self.site.call("update_item", TableName=table, Key=key(name), **update)
        elif kind == "delete":
            self.site.delete(table, name)
        else:
            writes = [
                {"Put": {"TableName": table, "Item": item(name, value)}},
                {"Put": {"TableName": other, "Item": item(second, value)}},
                {"Delete": {"TableName": other, "Key": key(third)}},
            ]
            self.site.call("transact_write_items", TransactItems=writes)
            self.note(other, second, str(value))
            self.note(other, third, None)

    def note(self, table: str, name: str, value: str | None) -> None:
        if value is not None:
            self.expected[table, name] = item(name, value)
        elif self.expected.pop((table, name), None) is None:
            return
        self.changes.append((table, name, value))

    def advance(self, writes=30):
        goal = self.confirmed + writes
        until(lambda: self.failure or self.confirmed >= goal, "the writers")
        assert not self.failure, self.failure

    def stop(self):
        self.advance()
        self.stopped.set()
        for thread in self.threads:
            thread.join()
        assert not self.failure, self.failure
        return self.expected
