"""Starts and calls the processes of a cluster."""

import json
import os
import random
import select
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from pathlib import Path
from statistics import median
from typing import IO, Any, NamedTuple, TypeVar

from .protocol import Endpoint, headers

T = TypeVar("T")

ZOOKEEPER_JARS = "/usr/share/java/zookeeper.jar:/usr/share/java/slf4j-simple.jar"
TIMEOUT_SECONDS = 120
# Below the ports of outgoing connections, so that no client takes one before its server starts.
PORTS = iter(random.sample(range(15_000, 32_000), 17_000))


def free_address() -> str:
    for port in PORTS:
        with suppress(OSError), socket.create_server(("127.0.0.1", port)):
            return f"127.0.0.1:{port}"
    sys.exit("there is no free port from 15000 to 32000")


class Addresses(NamedTuple):
    zookeeper: str
    router: str
    dynamodb: list[str]


def new_addresses() -> Addresses:
    return Addresses(free_address(), free_address(), [free_address() for _ in range(3)])


# For the benchmarks that run one cluster at a time.
ADDRESSES = new_addresses()
ZOOKEEPER, ROUTER, DYNAMODB_OF_SERVERS = ADDRESSES
DYNAMODB = DYNAMODB_OF_SERVERS[0]
INDEX = {
    "IndexName": "other",
    "KeySchema": [{"AttributeName": "other", "KeyType": "HASH"}],
    "Projection": {"ProjectionType": "ALL"},
}


def report(line: str) -> None:
    print(line, flush=True)


def progress(line: str) -> None:
    print(line, file=sys.stderr, flush=True)


def wait_until(what: str, look: Callable[[], T | None], seconds: float = TIMEOUT_SECONDS, pause: float = 0.02) -> T:
    """Returns the first true result."""
    deadline = time.monotonic() + seconds
    while not (result := look()):
        if time.monotonic() > deadline:
            sys.exit(f"waited {seconds:g} s in vain for {what}")
        time.sleep(pause)
    return result


def spread(rounds: Iterable[float], digits: int = 0) -> str:
    """The median, with the lowest and the highest value."""
    values = sorted(rounds)
    return f"{median(values):,.{digits}f} ({values[0]:,.{digits}f} to {values[-1]:,.{digits}f})"


def call(operation: str, request: dict[str, Any], address: str = DYNAMODB) -> bytes:
    with Endpoint(address).connect() as connection:
        return connection.post(headers(operation), json.dumps(request))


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
    call("CreateTable", request)
    wait_until(f"the table {table}", lambda: describe(table)["TableStatus"] == "ACTIVE", pause=0.01)


def clean_environment() -> dict[str, str]:
    """The user's own settings must not change what is measured."""
    return {name: it for name, it in os.environ.items() if not name.startswith(("MINIDYNAMO_", "ETCD_"))}


class Process(subprocess.Popen[bytes]):
    def __init__(self, command: list[str], log: IO[bytes]) -> None:
        self.command, self.log = command, log
        variables = clean_environment()
        try:
            super().__init__(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=log, env=variables)
        except OSError as error:
            sys.exit(f"can't start {command[0]}: {error.strerror}")

    def flag(self, name: str) -> str:
        return self.command[self.command.index(name) + 1]

    def logged(self) -> str:
        self.log.seek(0)
        return self.log.read().decode(errors="replace")

    def failure(self, what: str) -> SystemExit:
        last_lines = self.logged().splitlines()[-15:]
        return SystemExit("\n".join([f"`{' '.join(self.command[:4])} …` {what}", *last_lines]))

    def check_running(self) -> None:
        if self.poll() is not None:
            raise self.failure(f"has ended with {self.returncode}")

    def until_ready(self) -> str:
        """Returns the line with which a process of `minidynamo` says that it is ready."""
        has_output = self.stdout and select.select([self.stdout], [], [], TIMEOUT_SECONDS)[0]
        line = self.stdout.readline().decode() if self.stdout and has_output else ""
        if not line.startswith("ready"):
            raise self.failure("did not start")
        if "this build is not optimised" in self.logged():
            raise self.failure("has the profile `quick`, which is not for measuring")
        return line

    def until_listening(self, address: str) -> None:
        host, port = address.split(":")

        def listens() -> bool:
            self.check_running()
            with socket.socket() as probe:
                return probe.connect_ex((host, int(port))) == 0

        wait_until(f"the start of {self.command[0]}", listens)


@contextmanager
def started(command: list[str], stop: signal.Signals = signal.SIGKILL) -> Iterator[Process]:
    with tempfile.TemporaryFile("a+b") as log, Process(command, log) as process:
        try:
            yield process
        finally:
            process.send_signal(stop)


def has_zookeeper() -> bool:
    return all(map(os.path.exists, ZOOKEEPER_JARS.split(":"))) and shutil.which("java") is not None


def start_zookeeper(directory: Path, processes: ExitStack, address: str = ZOOKEEPER) -> Process:
    if not has_zookeeper():
        sys.exit("ZooKeeper is missing: apt-get install zookeeper")
    host, port = address.split(":")
    settings = directory / "zoo.cfg"
    settings.write_text(
        f"clientPortAddress={host}\nclientPort={port}\ndataDir={directory}/zookeeper\nadmin.enableServer=false\n"
    )
    java = ["java", "-Xmx256m", "-cp", ZOOKEEPER_JARS, "org.apache.zookeeper.server.ZooKeeperServerMain"]
    zookeeper = processes.enter_context(started([*java, str(settings)]))
    zookeeper.until_listening(address)
    return zookeeper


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
    def __init__(
        self, path: str, *variables: str, addresses: Addresses = ADDRESSES, launcher: Sequence[str] = ()
    ) -> None:
        """`variables` are for the environment of servers, each as NAME=VALUE. The command `launcher` runs them."""
        self.path, self.variables, self.addresses = path, variables, addresses
        self.launcher = launcher
        self.command = [path, "--router", f"http://{addresses.router}", "--output", "json"]

    def run(self, *arguments: str) -> str:
        words = [*self.command, *arguments]
        done = subprocess.run(
            words, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False, env=clean_environment()
        )
        if done.returncode != 0:
            sys.exit(f"{' '.join(arguments)}: {done.stderr}")
        return done.stdout

    def timed(self, *arguments: str) -> float:
        begun = time.monotonic()
        self.run(*arguments)
        return time.monotonic() - begun

    @contextmanager
    def server(self, role: str, *flags: str) -> Iterator[Process]:
        command = ["env", *self.variables, *self.launcher, self.path, role, "--admin-listen", free_address(), *flags]
        if role != "dev":
            command += ["--zookeeper", f"{self.addresses.zookeeper}/bench"]
        with started(command) as process:
            process.until_ready()
            yield process

    @contextmanager
    def empty_cluster(self, *flags: str) -> Iterator["Cluster"]:
        """The flags are for each process that holds data."""
        with tempfile.TemporaryDirectory(prefix="minidynamo-bench-") as name, ExitStack() as processes:
            yield Cluster(self, Path(name), processes, flags)

    @contextmanager
    def cluster(self, *flags: str) -> Iterator["Cluster"]:
        """ZooKeeper, a backup store, and three servers with these flags."""
        with self.empty_cluster(*flags) as cluster:
            cluster.start_servers()
            yield cluster

    @contextmanager
    def one_node(self, *flags: str) -> Iterator["Cluster"]:
        """`dev` with one data node and these flags."""
        with self.empty_cluster(*flags) as cluster:
            cluster.start_dev(1)
            yield cluster


class Cluster:
    def __init__(self, binary: Binary, directory: Path, processes: ExitStack, flags: tuple[str, ...]) -> None:
        self.binary, self.directory, self.processes, self.flags = binary, directory, processes, flags
        # The data directory of each server, by its process id.
        self.servers: dict[int, Path] = {}
        self.running: list[Process] = []
        self.zookeeper: Process | None = None
        self.addresses = binary.addresses
        # Where clients send their requests.
        self.endpoints: list[Endpoint] = []

    def start_servers(self) -> None:
        (self.directory / "store").mkdir()
        self.zookeeper = start_zookeeper(self.directory, self.processes, self.addresses.zookeeper)
        for address in self.addresses.dynamodb:
            self.add_server(address)
            self.endpoints.append(Endpoint(address))

    def start_dev(self, nodes: int) -> None:
        self.add_router("dev", "--nodes", str(nodes), "--data-dir", str(self.directory / "dev"), *self.flags)

    def start_local(self) -> None:
        address = self.addresses.dynamodb[0]
        local = [self.binary.path, "local", "-inMemory", "-port", address.split(":")[1]]
        self.add_program(["env", *self.binary.variables, *local], address).until_ready()

    def start_nodes_and_router(self, *router_flags: str) -> None:
        """Separate processes, so that clients stay connected when a data node fails."""
        self.zookeeper = start_zookeeper(self.directory, self.processes, self.addresses.zookeeper)
        for _ in range(3):
            self.add_node()
        self.add_router("router", *router_flags)

    def next_directory(self) -> Path:
        return self.directory / f"server-{len(self.servers)}"

    def add(self, server: AbstractContextManager[Process], data: Path) -> None:
        self.running.append(self.processes.enter_context(server))
        self.servers[self.running[-1].pid] = data

    def add_server(self, dynamodb: str = "off") -> None:
        data, router = self.next_directory(), self.addresses.router
        # Not port 0, so that a server has the same ports after a restart.
        grpc, node = (it.split(":")[1] for it in (free_address() if self.servers else router, free_address()))
        flags = ["--grpc-port", grpc, "--datanode-port", node, "--dynamodb-listen", dynamodb, "--data-dir", str(data)]
        flags += ["--backup-store", f"file://{self.directory}/store", "--min-free-space", "256MiB", *self.flags]
        self.add(self.binary.server("server", *flags), data)

    def add_node(self) -> None:
        data = self.next_directory()
        self.add(self.binary.server("datanode", "--listen", free_address(), "--data-dir", str(data), *self.flags), data)

    def add_router(self, role: str, *flags: str) -> None:
        listen = ["--listen", self.addresses.router, "--dynamodb-listen", self.addresses.dynamodb[0]]
        self.add(self.binary.server(role, *listen, *flags), self.directory / role)
        self.endpoints.append(Endpoint(self.addresses.dynamodb[0]))

    def add_program(self, command: list[str], address: str) -> Process:
        """Starts any other server, and waits until it listens."""
        self.add(started(command), self.directory)
        self.endpoints.append(Endpoint(address))
        self.running[-1].until_listening(address)
        return self.running[-1]

    def kill(self) -> None:
        for process in self.running:
            process.kill()
        for process in self.running:
            process.wait()

    def start_again(self) -> None:
        """Starts the servers that have ended all at once, and does not wait until they are ready."""
        for number, process in enumerate(self.running):
            if process.poll() is not None:
                self.running[number] = self.processes.enter_context(started(process.command))
                self.servers[self.running[number].pid] = self.servers.pop(process.pid)

    def check_running(self) -> None:
        for process in filter(None, [*self.running, self.zookeeper]):
            process.check_running()
