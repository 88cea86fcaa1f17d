"""Loses a cluster that has every setting, restores it with one command, and compares the two.

check.py BINARY dev|local
"""

import contextlib
import difflib
import http.client
import http.server
import json
import os
import re
import subprocess
import sys
import tempfile
import threading
from pathlib import Path

import settings

sys.path.append(str(Path(__file__).resolve().parents[1]))
import waiting

BINARY = Path(sys.argv[1]).resolve()
SIGNATURE = "AWS4-HMAC-SHA256 Credential=any/20260101/local/dynamodb/aws4_request, SignedHeaders=host, Signature=0"
# Ids and times, the note on the restore itself, and how far a trigger has come.
MAY_DIFFER = re.compile(
    r"DateTime$|SequenceNumber$|^(TableId|ShardId|UUID|EventSourceMappingArn|LastModified)$"
    r"|^(RestoreSummary|LastProcessingResult|LagSeconds)$"
)
STREAM_LABEL = re.compile(r"\d{4}-\d\d-\d\dT[\d:.]+")
delivered = []


def until(condition, what):
    return waiting.until(condition, what, seconds=90, pause=0.1)


class Function(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        event = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        delivered.extend(it["dynamodb"]["Keys"]["p"]["S"] for it in event["Records"])
        self.send_response(200)
        self.send_header("Content-Length", "2")
        self.end_headers()
        self.wfile.write(b"{}")


class Site:
    role = sys.argv[2]

    def __init__(self, name, function, stack):
        words = ["--nodes", "1", "--data-dir", name] if self.role == "dev" else ["--inMemory"]
        words += ["--port", "0", "--backup-store", Path("store").resolve().as_uri()]
        words += ["--function", f"ship={function}", "--function", f"mail={function}"]
        self.process = subprocess.Popen([BINARY, self.role, *words], stdout=subprocess.PIPE, text=True)
        stack.callback(self.kill)
        self.address = re.findall(r"http://([\w.]+:\d+)", self.process.stdout.readline())[-1]

    def kill(self):
        self.process.kill()
        self.process.wait()

    def send(self, method, path, body=None, headers=None):
        headers = {"Authorization": SIGNATURE, "X-Amz-Date": "20260101T000000Z"} | (headers or {})
        with contextlib.closing(http.client.HTTPConnection(self.address, timeout=90)) as connection:
            connection.request(method, path, None if body is None else json.dumps(body), headers)
            return json.loads(connection.getresponse().read() or "{}")

    def call(self, operation, request):
        service = "DynamoDBStreams" if operation in ("ListStreams", "DescribeStream") else "DynamoDB"
        headers = {"Content-Type": "application/x-amz-json-1.0", "X-Amz-Target": f"{service}_20120810.{operation}"}
        return self.send("POST", "/", request, headers)

    def ok(self, operation, request):
        response = self.call(operation, request)
        assert "__type" not in response, f"{operation}: {response}"
        return response

    def describe(self, name):
        return self.ok("DescribeTable", {"TableName": name})["Table"]

    def create(self, request):
        self.ok("CreateTable", request)
        until(lambda: self.describe(request["TableName"])["TableStatus"] == "ACTIVE", "a new table")

    def run(self, words, code=0):
        command = [BINARY, "--router", f"http://{self.address}", *words.split()]
        done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True)
        print(f"$ {words}\n{done.stderr}{done.stdout}")
        assert done.returncode == code
        return done.stderr + done.stdout

    def state(self):
        return json.dumps(without_ids(settings.read_all(self)), indent=1, sort_keys=True)


def without_ids(value):
    if isinstance(value, dict):
        return {name: without_ids(it) for name, it in value.items() if not MAY_DIFFER.search(name)}
    if isinstance(value, list):
        return [without_ids(it) for it in value]
    return STREAM_LABEL.sub("LABEL", value) if isinstance(value, str) else value


def item(key):
    return {name: {"S": key} for name in "psgl"} | {"v": {"L": [{"N": "1"}, {"N": "2"}]}}


def catalogued_triggers():
    files = Path("store").glob("*/catalogue.json")
    return sum(len(json.loads(it.read_text())["content"]["contents"]["triggers"]) for it in files)


def fill(site):
    for request in [*settings.TABLES, settings.table("deleted")]:
        site.create(request)
        for number in range(20):
            site.ok("PutItem", {"TableName": request["TableName"], "Item": item(str(number))})
    site.run("backup create changed deleted")
    site.run("delete-table deleted")
    settings.apply_all(site)
    # This waits for the first copies.
    site.run("backup enable orders --days 21")
    site.run("backup enable provisioned --days 3")
    until(lambda: not re.search("CREATING|UPDATING|ENABLING", site.state()), "the indexes")
    until(lambda: catalogued_triggers() == 2, "the catalogue")


def assert_same(site, expected):
    try:
        until(lambda: site.state() == expected, "the same state")
    except AssertionError:
        print("\n".join(difflib.unified_diff(expected.split("\n"), site.state().split("\n"), n=8)))
        raise


def drill(function, stack):
    old = Site("old", function, stack)
    fill(old)
    expected = old.state()
    old.kill()
    [lost] = os.listdir("store")
    new = Site("new", function, stack)
    assert lost in new.run("restore --everything", code=2)

    # The first table fails, and stops no other.
    restore = f"restore --everything --from-cluster {lost}"
    new.create(settings.table("changed"))
    output = new.run(restore, code=1)
    assert re.findall("missing: ([^:]+)", output) == ["table changed", "trigger mail of table changed"]
    new.ok("PutItem", {"TableName": "orders", "Item": item("after")})
    new.run("delete-table changed")
    output = new.run(restore)
    assert "leaving out 1 deleted table" in output and "nothing is missing" in output

    states = [it["State"] for it in new.send("GET", settings.MAPPINGS)["EventSourceMappings"]]
    assert states == ["Disabled"] * 2 and not delivered
    new.run(re.search("(?m)^minidynamo (trigger enable .*)", output)[1])
    until(lambda: "after" in delivered, "the write since the restore")
    assert set(delivered) == {"after"}, "the stream has loaded items"
    new.ok("DeleteItem", {"TableName": "orders", "Key": {"p": {"S": "after"}, "s": {"S": "after"}}})
    assert_same(new, expected)


def main():
    os.environ.update(AWS_ACCESS_KEY_ID="dummy", AWS_SECRET_ACCESS_KEY="dummy", AWS_EC2_METADATA_DISABLED="true")
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Function)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    with contextlib.ExitStack() as stack:
        os.chdir(stack.enter_context(tempfile.TemporaryDirectory()))
        os.mkdir("store")
        drill(f"http://127.0.0.1:{server.server_port}/", stack)


main()
