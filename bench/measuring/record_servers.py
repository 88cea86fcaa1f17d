"""What a paired benchmark needs of a system with the table of records.py, and how Mini-DynamoDB gives it."""

import socket
import time
from abc import ABC, abstractmethod
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from http import HTTPStatus
from pathlib import Path

from .cheap_client import head_template
from .items import SHARDS
from .metrics import Metrics
from .processes import Binary, Cluster, new_addresses, wait_until
from .protocol import Refused, parse_response
from .records import ITEM_BYTES, SCANNED_ITEMS, TABLE, Contents, Kind, connect

CACHE_MEBIBYTES = 256
# So many keys reach all shards.
PROBED_KEYS = 100
ADD_ONE = b'"UpdateExpression":"ADD visits :one","ExpressionAttributeValues":{":one":{"N":"1"}}'


class Servers(ABC):
    """Three servers, of which two have each write on disk before it is acknowledged."""

    name: str
    directory: Path

    @abstractmethod
    def pids(self) -> list[int]:
        """Of all their processes."""

    @abstractmethod
    def connected(self, kind: Kind, clients: int) -> AbstractContextManager[list[socket.socket]]:
        """A connection for each client, spread over the servers that can serve this kind."""

    @abstractmethod
    def request(self, kind: Kind, keys: Sequence[bytes]) -> bytes:
        """Only a batch has more than one key."""

    @abstractmethod
    def judge(self, kind: Kind, received: bytes) -> bool | None:
        """See `Judge`. A get or a query that finds no item has failed."""

    @abstractmethod
    def is_behind(self) -> bool:
        """Whether earlier writes have left work that may use little CPU time."""


class MiniDynamo(Servers):
    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.directory = cluster, cluster.directory
        self.name = cluster.binary.run("--version").strip()
        self.contents = Contents(b'{"S":"%b"}')
        cluster.binary.run("create-table", TABLE, str(SHARDS), "--key", "id:S")

    def pids(self) -> list[int]:
        self.cluster.check_running()
        return list(self.cluster.servers)

    @contextmanager
    def connected(self, kind: Kind, clients: int) -> Iterator[list[socket.socket]]:
        addresses = self.cluster.addresses.dynamodb
        with ExitStack() as streams:
            yield [streams.enter_context(connect(addresses[it % len(addresses)])) for it in range(clients)]

    def item(self, key: bytes) -> bytes:
        return b'"Item":{"id":{"S":"%b"},%b}' % (key, self.contents.next())

    def request(self, kind: Kind, keys: Sequence[bytes]) -> bytes:
        operation, table, key = kind.value, TABLE.encode(), b'{"id":{"S":"%b"}}' % keys[0]
        match kind:
            case Kind.BATCH:
                writes = b",".join([b'{"PutRequest":{%b}}' % self.item(it) for it in keys])
                members = b'"RequestItems":{"%b":[%b]}' % (table, writes)
            case Kind.PUT:
                members = self.item(keys[0])
            case Kind.UPDATE:
                members = b'"Key":%b,%b' % (key, ADD_ONE)
            case Kind.GET:
                members = b'"Key":' + key
            case Kind.CONSISTENT_GET:
                operation, members = Kind.GET.value, b'"ConsistentRead":true,"Key":' + key
            case Kind.QUERY:
                members = b'"KeyConditionExpression":"id = :k","ExpressionAttributeValues":{":k":{"S":"%b"}}' % keys[0]
            case Kind.SCAN:
                members = b'"Limit":%d,"ExclusiveStartKey":%b' % (SCANNED_ITEMS, key)
        body = b"{%b}" % members if kind is Kind.BATCH else b'{"TableName":"%b",%b}' % (table, members)
        return head_template(operation) % len(body) + body

    def judge(self, kind: Kind, received: bytes) -> bool | None:
        if (response := parse_response(received)) is None:
            return None
        if response.status != HTTPStatus.OK:
            return False
        if kind in (Kind.GET, Kind.CONSISTENT_GET, Kind.QUERY):
            return len(response.body) > ITEM_BYTES
        return kind is not Kind.BATCH or b"PutRequest" not in response.body

    def is_behind(self) -> bool:
        return any(self.merge_backlogs())

    def merge_backlogs(self) -> list[float]:
        """For each server: the bytes of the first level, if their large merge is due or running."""
        return Metrics(*self.cluster.running).all("compaction_backlog_bytes")

    def restart_seconds(self) -> float:
        """Kills all servers. Returns the time from their start until all shards answer."""
        keys = [{"id": {"S": f"probe-{number}"}} for number in range(PROBED_KEYS)]

        def answers() -> bool:
            self.cluster.check_running()
            try:
                request = {TABLE: {"Keys": keys, "ConsistentRead": True}}
                return not self.cluster.endpoints[0].call("BatchGetItem", RequestItems=request).get("UnprocessedKeys")
            except Refused:
                return False

        self.cluster.kill()
        begun = time.monotonic()
        self.cluster.start_again()
        wait_until("the servers to answer", answers, 600)
        seconds = time.monotonic() - begun
        for server in self.cluster.running:
            server.until_ready()
        return seconds


@contextmanager
def minidynamo(binary: str, *variables: str, cache_mebibytes: int = CACHE_MEBIBYTES) -> Iterator[MiniDynamo]:
    own = Binary(binary, *variables, addresses=new_addresses())
    with own.cluster("--cache-memory", f"{cache_mebibytes}MiB") as cluster:
        yield MiniDynamo(cluster)
