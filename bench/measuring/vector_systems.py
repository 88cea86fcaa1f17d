"""Starts, loads and searches the systems of bench/vectors. Requests are encoded ahead, so that clients cost little."""

import http.client
import json
import os
import socket
import struct
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, closing, contextmanager, nullcontext
from typing import Any

import faiss
import numpy as np
import orjson
import psycopg
from numpy.typing import NDArray

from .processes import DYNAMODB, free_address, started
from .protocol import headers
from .vector_data import CACHE, FILTERS, NEAREST, Data

# Gets the number of a query, and returns the numbers of the vectors that it finds.
Search = Callable[[int], list[int]]
# Connects the client with this number.
Connect = Callable[[int], AbstractContextManager[Search]]

TABLE = "vectors"
BATCH, LOADERS = 25, 12
ADMIN, POSTGRES = free_address(), free_address()
# Dynoxide demands a signature, but does not check it.
SIGNATURE = {
    "Authorization": "AWS4-HMAC-SHA256 Credential=a/20260101/local/dynamodb/aws4_request, SignedHeaders=a, Signature=0",
    "X-Amz-Date": "20260101T000000Z",
}


def wait_until(what: str, is_done: Callable[[], object], seconds: float = 30) -> None:
    deadline = time.monotonic() + seconds
    while not is_done():
        if time.monotonic() > deadline:
            sys.exit(f"{what} has not happened after {seconds} s")
        time.sleep(0.05)


def message(operation: str, body: bytes) -> bytes:
    fields = {"Host": "127.0.0.1", **headers(operation), **SIGNATURE, "Content-Length": len(body)}
    return "\r\n".join(["POST / HTTP/1.1", *(f"{name}: {it}" for name, it in fields.items()), "", ""]).encode() + body


class Connection:
    """Speaks DynamoDB's protocol. http.client would take a large part of a search's time."""

    def __init__(self, address: str) -> None:
        host, port = address.split(":")
        self.socket = socket.create_connection((host, int(port)), timeout=120)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.reader = self.socket.makefile("rb")

    def close(self) -> None:
        self.reader.close()
        self.socket.close()

    def send(self, request: bytes) -> Any:
        """Repeats a request that an SDK would repeat, for up to a minute."""
        deadline = time.monotonic() + 60
        while True:
            self.socket.sendall(request)
            status, length = self.reader.readline()[9:12], 0
            while line := self.reader.readline().strip():
                if line.lower().startswith(b"content-length:"):
                    length = int(line[15:])
            body = self.reader.read(length)
            if status == b"200":
                return orjson.loads(body)
            is_passing = status.startswith(b"5") or b"Throttling" in body or b"ThroughputExceeded" in body
            if not is_passing or time.monotonic() > deadline:
                sys.exit(f"a request has failed with the status {status!r}: {body[:300]!r}")
            time.sleep(0.05)

    def call(self, operation: str, **request: object) -> Any:
        return self.send(message(operation, orjson.dumps(request)))

    def search(self, request: bytes) -> list[int]:
        return [int(it["Item"]["id"]["N"]) for it in self.send(request)["SearchResults"]]


def numbers(vector: NDArray[np.float32]) -> object:
    plain = orjson.dumps(vector, option=orjson.OPT_SERIALIZE_NUMPY)[1:-1]
    return orjson.Fragment(b'[{"N":"%s"}]' % plain.replace(b",", b'"},{"N":"'))


def attributes(number: int) -> dict[str, int]:
    return {"id": number} | {name: number % values for name, values in FILTERS.items()}


def search_body(vector: NDArray[np.float32], by: str | None = None, number: int = 0) -> bytes:
    request = {"TableName": TABLE, "IndexName": "near", "SearchVector": numbers(vector), "TopK": NEAREST}
    request["ProjectionExpression"] = "id"
    if by:
        request["SearchConditionExpression"] = f"{by} = :value"
        request["ExpressionAttributeValues"] = {":value": {"N": str(attributes(number)[by])}}
    return bytes(orjson.dumps(request))


class Table:
    """A table with a vector index, in Mini-DynamoDB or Dynoxide."""

    def __init__(self, data: Data, addresses: list[str]) -> None:
        self.data, self.addresses = data, addresses
        index = {
            "IndexName": "near",
            "VectorAttribute": {"AttributeName": "v"},
            "Dimensions": data.dimensions,
            "DistanceFunction": data.distance,
            "SearchSchema": [{"AttributeName": it, "SearchSchemaElementType": "INLINE_FILTER"} for it in FILTERS],
            "Projection": {"ProjectionType": "KEYS_ONLY"},
        }
        with self.connect(0) as connection:
            connection.call(
                "CreateTable",
                TableName=TABLE,
                BillingMode="PAY_PER_REQUEST",
                KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
                AttributeDefinitions=[{"AttributeName": it, "AttributeType": "N"} for it in attributes(0)],
                VectorIndexes=[index],
            )
            describe = message("DescribeTable", json.dumps({"TableName": TABLE}).encode())
            wait_until("the table's creation", lambda: "CREATING" not in str(connection.send(describe)))

    def connect(self, client: int) -> closing[Connection]:
        return closing(Connection(self.addresses[client % len(self.addresses)]))

    def batch(self, first: int) -> bytes:
        writes = []
        for number, vector in enumerate(self.data.vectors[first : first + BATCH], first):
            plain = {name: {"N": str(it)} for name, it in attributes(number).items()}
            writes.append({"PutRequest": {"Item": {**plain, "v": {"L": numbers(vector)}}}})
        return message("BatchWriteItem", orjson.dumps({"RequestItems": {TABLE: writes}}))

    def load(self, ahead: bool = True, probes: int = 3 * BATCH) -> float:
        """The seconds until searches find the last `probes` items. Each shard feeds the index in order."""
        count = len(self.data.vectors)
        encoded = {first: self.batch(first) for first in range(0, count, BATCH) if ahead}
        firsts = iter(range(0, count, BATCH))
        written: list[int] = []

        def write(client: int) -> None:
            with self.connect(client) as connection:
                for first in firsts:
                    answer = connection.send(encoded.get(first) or self.batch(first))
                    while left := answer.get("UnprocessedItems"):
                        time.sleep(0.05)
                        answer = connection.call("BatchWriteItem", RequestItems=left)
                    written.extend(range(first, min(count, first + BATCH)))

        begun = time.monotonic()
        with ThreadPoolExecutor(LOADERS) as threads:
            list(threads.map(write, range(LOADERS)))
        for number in reversed(written[-probes:]):
            self.await_item(number)
        return time.monotonic() - begun

    def await_item(self, number: int) -> None:
        request = message("SearchVectors", search_body(self.data.vectors[number], "rare", number))
        with self.connect(number) as connection:
            wait_until(f"the indexing of item {number}", lambda: number in connection.search(request), 180)

    def searches(self, by: str | None) -> Connect:
        bodies = (search_body(query, by, number) for number, query in enumerate(self.data.queries))
        requests = [message("SearchVectors", it) for it in bodies]

        @contextmanager
        def connect(client: int) -> Iterator[Search]:
            with self.connect(client) as connection:
                yield lambda number: connection.search(requests[number])

        return connect


@contextmanager
def one_node(binary: str, dynamodb: str = DYNAMODB, admin: str = ADMIN) -> Iterator[int]:
    """Syncs its writes, as PostgreSQL does. Gives the id of the process."""
    with tempfile.TemporaryDirectory() as directory:
        command = [binary, "dev", "--nodes", "1", "--data-dir", directory, "--fresh-index-reads", "false"]
        command += ["--listen", "127.0.0.1:0", "--admin-listen", admin, "--dynamodb-listen", dynamodb]
        with started(command) as process:
            process.until_ready()
            yield process.pid


def code_bytes() -> float:
    with closing(http.client.HTTPConnection(ADMIN)) as connection:
        connection.request("GET", "/metrics")
        lines = connection.getresponse().read().splitlines()
    return sum(float(it.split()[-1]) for it in lines if it.startswith(b"minidynamo_vector_code_bytes"))


@contextmanager
def dynoxide(program: str) -> Iterator[str]:
    """Has its data in memory. Gives its address."""
    host, port = free_address().split(":")
    with started([program, "--host", host, "--port", port]) as process:
        process.until_listening(f"{host}:{port}")
        yield f"{host}:{port}"


def flat_index(data: Data) -> Connect:
    """faiss, in this process. It uses one thread for one query."""
    faiss.omp_set_num_threads(1)
    index = (faiss.IndexFlatIP if data.distance == "COSINE" else faiss.IndexFlatL2)(data.dimensions)
    index.add(data.vectors)
    return lambda _: nullcontext(lambda number: index.search(data.queries[[number]], NEAREST)[1][0].tolist())


class Postgres:
    """pgvector with HNSW's default parameters, and a B-tree for each filter."""

    URL = f"postgresql://bench@{POSTGRES}/postgres?sslmode=disable&gssencmode=disable"

    def __init__(self, data: Data) -> None:
        self.data = data
        # For vectors of the length 1, the inner product gives the cosine's order with less work.
        self.operator, self.family = ("<#>", "ip") if data.distance == "COSINE" else ("<->", "l2")

    @staticmethod
    def packed(vector: NDArray[np.float32]) -> bytes:
        return struct.pack(">HH", len(vector), 0) + bytes(vector.astype(">f4").tobytes())

    def load(self) -> float:
        """The seconds of a binary COPY, and of building the indexes afterwards on all cores."""
        rows = [b"PGCOPY\n\xff\r\n\0" + bytes(8)]
        for number, vector in enumerate(self.data.vectors):
            fields = [*(struct.pack(">i", it) for it in attributes(number).values()), self.packed(vector)]
            rows.append(struct.pack(">h", len(fields)) + b"".join(struct.pack(">i", len(it)) + it for it in fields))
        content = b"".join([*rows, b"\xff\xff"])
        columns = "".join(f"{it} int, " for it in attributes(0))
        with psycopg.connect(self.URL, autocommit=True) as connection:
            connection.execute("CREATE EXTENSION vector")
            connection.execute(f"CREATE TABLE {TABLE} ({columns}v vector({self.data.dimensions}) STORAGE PLAIN)")
            begun = time.monotonic()
            with connection.cursor().copy(f"COPY {TABLE} FROM STDIN (FORMAT BINARY)") as copy:
                copy.write(content)
            connection.execute(f"CREATE INDEX graph ON {TABLE} USING hnsw (v vector_{self.family}_ops)")
            for name in attributes(0):
                connection.execute(f"CREATE INDEX ON {TABLE} ({name})")
            seconds = time.monotonic() - begun
            connection.execute(f"VACUUM ANALYZE {TABLE}")
            connection.execute(f"CREATE EXTENSION pg_prewarm; SELECT pg_prewarm('{TABLE}'), pg_prewarm('graph')")
            connection.execute("CHECKPOINT")
        return seconds

    def searches(self, by: str | None, ef_search: int | None) -> Connect:
        """Without `ef_search`, it ranks all rows that the filter's B-tree finds. `+ 0` rules out the other index."""
        order = f"v {self.operator} $1" if ef_search else f"(v {self.operator} $1) + 0"
        where = f"WHERE {by}{' + 0' if ef_search else ''} = $2" if by else ""
        statement = f"SELECT id FROM {TABLE} {where} ORDER BY {order} LIMIT {NEAREST}"
        parameters = [
            [self.packed(query), *([struct.pack(">i", attributes(number)[by])] if by else [])]
            for number, query in enumerate(self.data.queries)
        ]

        @contextmanager
        def connect(_: int) -> Iterator[Search]:
            def search(number: int) -> list[int]:
                result = connection.pgconn.exec_prepared(b"search", parameters[number], [1] * len(parameters[number]))
                if result.error_message:
                    sys.exit(f"PostgreSQL: {result.error_message.decode()}")
                return [int(result.get_value(it, 0)) for it in range(result.ntuples)]

            with psycopg.connect(self.URL, autocommit=True) as connection:
                connection.execute("SET enable_seqscan = off; SET plan_cache_mode = force_generic_plan")
                if ef_search:
                    connection.execute(f"SET hnsw.ef_search = {ef_search}")
                    connection.execute(f"SET hnsw.iterative_scan = {'relaxed_order' if by else 'off'}")
                connection.execute(f"PREPARE search AS {statement}")
                yield search

        return connect


@contextmanager
def postgres(data: Data) -> Iterator[Postgres]:
    host, port = POSTGRES.split(":")
    programs = CACHE / "postgres/bin"
    settings = ["shared_buffers=2GB", "maintenance_work_mem=1GB", "work_mem=64MB", "max_wal_size=8GB", "jit=off"]
    settings += [f"max_parallel_maintenance_workers={len(os.sched_getaffinity(0))}", "unix_socket_directories="]
    # Starting a worker for a query takes longer than these queries do.
    settings += ["max_parallel_workers_per_gather=0", f"listen_addresses={host}", f"port={port}"]
    with tempfile.TemporaryDirectory() as directory:
        # PostgreSQL does not run as root, so root starts it as nobody.
        user = os.geteuid() or 65534
        os.chown(directory, user, -1)
        how: dict[str, Any] = {"user": user, "cwd": directory, "stdout": subprocess.DEVNULL}
        subprocess.run([programs / "initdb", "--no-sync", "--auth=trust", "--username=bench", "."], check=True, **how)
        command = [str(programs / "postgres"), "-D", ".", *(f"--{it}" for it in settings)]
        with subprocess.Popen(command, stderr=subprocess.DEVNULL, **how) as process:
            try:
                url = Postgres.URL.encode()
                wait_until("the start of PostgreSQL", lambda: psycopg.pq.PGconn.ping(url) == psycopg.pq.Ping.OK)
                yield Postgres(data)
            finally:
                process.terminate()
