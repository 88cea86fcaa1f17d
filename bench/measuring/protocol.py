"""Signs and sends requests of DynamoDB's protocol, with the headers of AWS's SDK for JavaScript."""

import functools
import hashlib
import hmac
import http.client
import json
import re
import ssl
import time
import uuid
from contextlib import closing
from typing import Any, NamedTuple

SDK = "aws-sdk-js/3.940.0"
USER_AGENT = f"{SDK} ua/2.1 os/linux#6.1.0 lang/js md/nodejs#20.19.2 api/dynamodb#3.940.0 m/E,N"
STREAM_OPERATIONS = ("ListStreams", "DescribeStream", "GetShardIterator", "GetRecords")
TIMEOUT_SECONDS = 600


class Key(NamedTuple):
    id: str
    secret: str
    token: str = ""


# It opens only the benchmarks' own servers, on loopback.
KEY = Key("AKIABENCHMARKEXAMPLE", "only-for-the-benchmark-0123456789abcdefg")
KEYS_FILE = f'[[key]]\nid = "{KEY.id}"\nrights = "admin"\nsecret = "{KEY.secret}"\n'


class Refused(SystemExit):
    """A request has failed. That ends the benchmark, unless the caller expects it."""


def headers(operation: str) -> dict[str, str]:
    service = "DynamoDBStreams" if operation in STREAM_OPERATIONS else "DynamoDB"
    return {"content-type": "application/x-amz-json-1.0", "x-amz-target": f"{service}_20120810.{operation}"}


def sha256(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()


@functools.cache
def signing_key(secret: str, scope: str) -> bytes:
    key = f"AWS4{secret}".encode()
    for part in scope.split("/"):
        key = hmac.digest(key, part.encode(), "sha256")
    return key


def signed(unsigned: dict[str, str], body: str, key: Key = KEY, service: str = "dynamodb") -> dict[str, str]:
    """All headers of a request, with Signature Version 4. Each server on loopback accepts them for five minutes."""
    date, content = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime()), sha256(body)
    fields = unsigned | {
        "amz-sdk-invocation-id": str(uuid.uuid4()),
        "amz-sdk-request": unsigned.get("amz-sdk-request", "attempt=1; max=3"),
        "content-length": str(len(body.encode())),
        "host": "localhost",
        "x-amz-content-sha256": content,
        "x-amz-date": date,
        "x-amz-user-agent": SDK,
    }
    if key.token:
        fields["x-amz-security-token"] = key.token
    names, scope = ";".join(sorted(fields)), f"{date[:8]}/local/{service}/aws4_request"
    lines = "".join(f"{name}:{value}\n" for name, value in sorted(fields.items()))
    canonical = sha256(f"POST\n/\n\n{lines}\n{names}\n{content}")
    text = f"AWS4-HMAC-SHA256\n{date}\n{scope}\n{canonical}"
    signature = hmac.digest(signing_key(key.secret, scope), text.encode(), "sha256").hex()
    authorization = f"AWS4-HMAC-SHA256 Credential={key.id}/{scope}, SignedHeaders={names}, Signature={signature}"
    return fields | {"authorization": authorization, "user-agent": USER_AGENT, "connection": "keep-alive"}


def request_text(operation: str, body: str, key: Key = KEY, attempt: int = 1) -> str:
    unsigned = headers(operation) | {"amz-sdk-request": f"attempt={attempt}; max=4"}
    lines = "".join(f"{name}: {value}\r\n" for name, value in signed(unsigned, body, key).items())
    return f"POST / HTTP/1.1\r\n{lines}\r\n{body}"


class Response(NamedTuple):
    status: int
    body: bytes


def parse_response(received: bytes) -> Response | None:
    """Returns None until the response is complete."""
    head, separator, body = received.partition(b"\r\n\r\n")
    if not separator:
        return None
    length = re.search(rb"(?i)\ncontent-length: *(\d+)", head)
    if not length:
        raise Refused(f"a response has no length: {head[:300]!r}")
    if len(body) < int(length[1]):
        return None
    return Response(int(head.split(maxsplit=2)[1]), body)


class Endpoint(NamedTuple):
    address: str
    # For TLS: the file of the CA's certificate.
    ca: str | None = None

    @property
    def url(self) -> str:
        return f"{'https' if self.ca else 'http'}://{self.address}"

    def connect(self, key: Key = KEY) -> "closing[Connection]":
        return closing(Connection(self, key))

    def call(self, operation: str, **request: object) -> Any:
        with self.connect() as connection:
            return connection.call(operation, **request)


class Connection:
    """Opens at the first request, and again after it broke. It repeats no request."""

    def __init__(self, endpoint: Endpoint, key: Key) -> None:
        self.key = key
        self.http = http.client.HTTPConnection(endpoint.address, timeout=TIMEOUT_SECONDS)
        if endpoint.ca:
            context = ssl.create_default_context(cafile=endpoint.ca)
            self.http = http.client.HTTPSConnection(endpoint.address, timeout=TIMEOUT_SECONDS, context=context)

    def post(self, unsigned: dict[str, str], body: str, service: str = "dynamodb") -> bytes:
        return self.send(signed(unsigned, body, self.key, service), body)

    def send(self, fields: dict[str, str], body: str) -> bytes:
        what = fields.get("x-amz-target", body[:50])
        try:
            self.http.request("POST", "/", body.encode(), fields)
            response = self.http.getresponse()
            answer = response.read()
        except (OSError, http.client.HTTPException) as error:
            self.close()
            raise Refused(f"{what}: {error!r}") from error
        if response.status != http.client.OK:
            raise Refused(f"{what}: {answer[:300]!r}")
        return answer

    def call(self, operation: str, **request: object) -> Any:
        return json.loads(self.post(headers(operation), json.dumps(request)))

    def close(self) -> None:
        self.http.close()
