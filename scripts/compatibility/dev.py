"""A running `dev`."""

import json
import urllib.request

from .program import ANY_PORT, TIMEOUT_SECONDS, Program


class Dev:
    def __init__(self, program: Program, name: str, flags: str) -> None:
        """`name` names its data directory and its log."""
        ports = f"--listen {ANY_PORT} --admin-listen {ANY_PORT} --dynamodb-listen {ANY_PORT}"
        line = f"dev --data-dir {name} --default-shards 1 --min-free-space 1MiB --log-level info {ports} {flags}"
        process = program.start(name, line)
        self.router = process.wait_for(r"(?m)^ready.*?(http://[\d.:]+)")
        self.dynamodb = process.wait_for(r"(?m)^ready.*?http://.*?(http://[\d.:]+)")
        self.admin = process.wait_for(r"admin HTTP listens on (http://[\d.:]+)")

    def call(self, operation: str, request: object) -> None:
        headers = {"Content-Type": "application/x-amz-json-1.0", "X-Amz-Target": f"DynamoDB_20120810.{operation}"}
        post = urllib.request.Request(self.dynamodb, json.dumps(request).encode(), headers)
        urllib.request.build_opener(urllib.request.ProxyHandler({})).open(post, timeout=TIMEOUT_SECONDS).close()
