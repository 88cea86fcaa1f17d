"""Starts and calls the processes of a cluster, for the benchmarks that need ZooKeeper."""

import http.client
import json
import os
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from pathlib import Path
from statistics import median
from typing import Any, cast

ZOOKEEPER_JARS = "/usr/share/java/zookeeper.jar:/usr/share/java/slf4j-simple.jar"


def free_address() -> str:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return f"127.0.0.1:{listener.getsockname()[1]}"


ZOOKEEPER, ROUTER, DYNAMODB = free_address(), free_address(), free_address()
DYNAMODB_OF_SERVERS = [DYNAMODB, free_address(), free_address()]
INDEX = {
    "IndexName": "other",
    "KeySchema": [{"AttributeName": "other", "KeyType": "HASH"}],
    "Projection": {"ProjectionType": "ALL"},
}


def report(line: str) -> None:
    print(line, flush=True)


def spread(rounds: Iterable[float], digits: int = 0) -> str:
    """The median, with the lowest and the highest value."""
    values = sorted(rounds)
    return f"{median(values):,.{digits}f} ({values[0]:,.{digits}f} to {values[-1]:,.{digits}f})"


def headers(operation: str, service: str = "DynamoDB") -> dict[str, str]:
    return {"Content-Type": "application/x-amz-json-1.0", "X-Amz-Target": f"{service}_20120810.{operation}"}


def call(operation: str, request: dict[str, Any], service: str = "DynamoDB", address: str = DYNAMODB) -> bytes:
    connection = http.client.HTTPConnection(address)
    connection.request("POST", "/", json.dumps(request).encode(), headers(operation, service))
    response = connection.getresponse()
    answer = response.read()
    connection.close()
    if response.status != http.client.OK:
        sys.exit(f"{operation}: {answer[:200]!r}")
    return answer


def describe(table: str) -> Any:
    return json.loads(call("DescribeTable", {"TableName": table}))["Table"]


def create_with_index_and_stream(table: str) -> None:
    attributes = [{"AttributeName": name, "AttributeType": "S"} for name in ("id", "other")]
    create_with_stream(table, AttributeDefinitions=attributes, GlobalSecondaryIndexes=[INDEX])


def create_with_stream(table: str, **more: object) -> None:
    request = {
        "TableName": table,
        "BillingMode": "PAY_PER_REQUEST",
        "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
        "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
        "StreamSpecification": {"StreamEnabled": True, "StreamViewType": "NEW_IMAGE"},
        **more,
    }
    deadline = time.monotonic() + 60
    described = json.loads(call("CreateTable", request))["TableDescription"]
    while described["TableStatus"] != "ACTIVE":
        if time.monotonic() > deadline:
            sys.exit(f"the table {table} is not active after a minute")
        time.sleep(0.01)
        described = describe(table)


@contextmanager
def started(command: list[str]) -> Iterator[subprocess.Popen[bytes]]:
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as process:
        try:
            yield process
        finally:
            process.kill()


def start_zookeeper(directory: Path, processes: ExitStack) -> None:
    host, port = ZOOKEEPER.split(":")
    settings = directory / "zoo.cfg"
    settings.write_text(
        f"clientPortAddress={host}\nclientPort={port}\ndataDir={directory}/zookeeper\nadmin.enableServer=false\n"
    )
    java = ["java", "-Xmx128m", "-cp", ZOOKEEPER_JARS, "org.apache.zookeeper.server.ZooKeeperServerMain"]
    zookeeper = processes.enter_context(started([*java, str(settings)]))
    while True:
        with socket.socket() as probe:
            if probe.connect_ex((host, int(port))) == 0:
                break
        if zookeeper.poll() is not None:
            sys.exit("ZooKeeper did not start: apt-get install zookeeper")
        time.sleep(0.1)


def megabytes(pid: int, name: str) -> float:
    lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith(name)) * 1024 / 10**6


def disk_bytes(directory: Path) -> int:
    total = 0
    for file in directory.rglob("*"):
        with suppress(FileNotFoundError):
            total += file.stat().st_blocks * 512
    return total


def cpu_seconds(pids: list[int]) -> float:
    fields = (Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split() for pid in pids)
    return sum(int(it) for each in fields for it in each[11:13]) / os.sysconf("SC_CLK_TCK")


def share_of_a_core(pids: list[int], settle_seconds: float, seconds: float) -> float:
    """What these processes use together, once they have settled."""
    time.sleep(settle_seconds)
    before = cpu_seconds(pids)
    time.sleep(seconds)
    return (cpu_seconds(pids) - before) / seconds


class Binary:
    def __init__(self, path: str, *variables: str) -> None:
        """`variables` are for the environment of servers, each as NAME=VALUE."""
        self.path, self.variables = path, variables
        self.command = [path, "--router", f"http://{ROUTER}", "--output", "json"]

    def run(self, *arguments: str) -> str:
        done = subprocess.run([*self.command, *arguments], capture_output=True, text=True, check=False)
        if done.returncode != 0:
            sys.exit(f"{' '.join(arguments)}: {done.stderr}")
        return done.stdout

    def timed(self, *arguments: str) -> float:
        begun = time.monotonic()
        self.run(*arguments)
        return time.monotonic() - begun

    @contextmanager
    def server(self, role: str, *flags: str) -> Iterator[subprocess.Popen[bytes]]:
        command = ["env", *self.variables, self.path, role, "--admin-listen", "127.0.0.1:0", *flags]
        if role != "dev":
            command += ["--zookeeper", f"{ZOOKEEPER}/bench"]
        with started(command) as process:
            if not (process.stdout and process.stdout.readline().startswith(b"ready")):
                sys.exit(f"the {role} did not start")
            yield process

    @contextmanager
    def cluster(self, *flags: str) -> Iterator["Cluster"]:
        """ZooKeeper, a backup store, and three servers with these flags."""
        with tempfile.TemporaryDirectory() as name, ExitStack() as processes:
            directory = Path(name)
            (directory / "store").mkdir()
            start_zookeeper(directory, processes)
            cluster = Cluster(self, directory, processes, flags)
            for address in DYNAMODB_OF_SERVERS:
                cluster.add_server(address)
            yield cluster

    @contextmanager
    def one_node(self, *flags: str) -> Iterator["Cluster"]:
        """`dev` with one data node and these flags."""
        with tempfile.TemporaryDirectory() as name, ExitStack() as processes:
            cluster, data = Cluster(self, Path(name), processes, flags), Path(name, "dev")
            own = ["--nodes", "1", "--listen", ROUTER, "--dynamodb-listen", DYNAMODB, "--data-dir", str(data)]
            cluster.add(self.server("dev", *own, *flags), data)
            yield cluster


class Cluster:
    def __init__(self, binary: Binary, directory: Path, processes: ExitStack, flags: tuple[str, ...]) -> None:
        self.binary, self.directory, self.processes, self.flags = binary, directory, processes, flags
        # The data directory of each server, by its process id.
        self.servers: dict[int, Path] = {}
        self.running: list[subprocess.Popen[bytes]] = []

    def add(self, server: AbstractContextManager[subprocess.Popen[bytes]], data: Path) -> None:
        self.running.append(self.processes.enter_context(server))
        self.servers[self.running[-1].pid] = data

    def add_server(self, dynamodb: str = "off") -> None:
        data = self.directory / f"server-{len(self.servers)}"
        # Not port 0, so that a server has the same ports after a restart.
        grpc, node = (it.split(":")[1] for it in (free_address() if self.servers else ROUTER, free_address()))
        flags = ["--grpc-port", grpc, "--datanode-port", node, "--dynamodb-listen", dynamodb, "--data-dir", str(data)]
        flags += ["--backup-store", f"file://{self.directory}/store", "--min-free-space", "256MiB", *self.flags]
        self.add(self.binary.server("server", *flags), data)

    def kill(self) -> None:
        for process in self.running:
            process.kill()
        for process in self.running:
            process.wait()

    def start_again(self) -> None:
        """Starts the killed servers all at once, and does not wait until they are ready."""
        killed, self.running = self.running, []
        for process in killed:
            self.add(started(cast(list[str], process.args)), self.servers.pop(process.pid))

    def check_running(self) -> None:
        for process in self.running:
            if process.poll() is not None:
                sys.exit(f"{self.servers[process.pid].name} has ended with {process.returncode}")
