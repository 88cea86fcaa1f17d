"""Three servers of PostgreSQL with the table of records.py: a primary, and two standbys.

The clients write the messages of its protocol themselves, because a library would cost more than the server.
"""

import os
import signal
import socket
import struct
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path

from .items import BATCH_ITEMS
from .machine import first_line
from .processes import free_address, started, wait_until
from .record_servers import CACHE_MEBIBYTES, Servers
from .records import SCANNED_ITEMS, TABLE, Contents, Kind, connect

USER, NOBODY = "bench", "65534"
SETTINGS = {
    "shared_buffers": f"{CACHE_MEBIBYTES}MB",
    # The manual advises it for loads, so that no checkpoint comes before its time.
    "max_wal_size": "8GB",
    # A commit waits for the disk of the primary, and for that of one standby.
    "synchronous_commit": "on",
    "synchronous_standby_names": "ANY 1 (*)",
    "listen_addresses": "127.0.0.1",
    "unix_socket_directories": "",
}
# DynamoDB also sorts keys by their bytes.
CREATE = f'CREATE TABLE {TABLE} (id text COLLATE "C" PRIMARY KEY, item jsonb NOT NULL)'
PROTOCOL_VERSION = 3 << 16
LENGTH, COUNT = struct.Struct(">i"), struct.Struct(">h")
READY = b"Z\0\0\0\5I"


def upsert(rows: int) -> str:
    values = ", ".join(f"(${2 * row + 1}, ${2 * row + 2})" for row in range(rows))
    return f"INSERT INTO {TABLE} VALUES {values} ON CONFLICT (id) DO UPDATE SET item = excluded.item"


GET = f"SELECT id, item FROM {TABLE} WHERE id = $1"
STATEMENTS = {
    Kind.BATCH: upsert(BATCH_ITEMS),
    Kind.PUT: upsert(1),
    Kind.GET: GET,
    Kind.CONSISTENT_GET: GET,
    Kind.QUERY: GET,
    Kind.SCAN: f"SELECT id, item FROM {TABLE} WHERE id > $1 ORDER BY id LIMIT {SCANNED_ITEMS}",
}
WRITES = (Kind.BATCH, Kind.PUT)


def message(kind: bytes, content: bytes = b"") -> bytes:
    return kind + LENGTH.pack(LENGTH.size + len(content)) + content


SYNC = message(b"S")
EXECUTE = message(b"E", b"\0" + LENGTH.pack(0)) + SYNC


def execution(kind: Kind, parameters: Sequence[bytes]) -> bytes:
    """Runs a prepared statement in a transaction of its own. Parameters and results are text."""
    values = b"".join([LENGTH.pack(len(it)) + it for it in parameters])
    bind = b"\0%b\0%b%b%b%b" % (kind.name.encode(), COUNT.pack(0), COUNT.pack(len(parameters)), values, COUNT.pack(0))
    return message(b"B", bind) + EXECUTE


def message_kinds(received: bytes) -> bytes | None:
    """The first byte of each message, or None until the server is ready for the next request."""
    if not received.endswith(READY):
        return None
    kinds, at = b"", 0
    while at < len(received):
        kinds += received[at : at + 1]
        at += 1 + LENGTH.unpack_from(received, at + 1)[0]
    return kinds


def exchange(stream: socket.socket, request: bytes) -> None:
    stream.sendall(request)
    received = b""
    while (kinds := message_kinds(received)) is None:
        received += stream.recv(65_536) or sys.exit(f"PostgreSQL has closed a connection: {received!r}")
    if b"E" in kinds:
        sys.exit(f"PostgreSQL has refused a request: {received!r}")


def session(address: str) -> socket.socket:
    stream = connect(address)
    exchange(stream, message(b"", LENGTH.pack(PROTOCOL_VERSION) + b"user\0%b\0database\0postgres\0\0" % USER.encode()))
    parses = (message(b"P", f"{kind.name}\0{text}\0".encode() + COUNT.pack(0)) for kind, text in STATEMENTS.items())
    exchange(stream, b"".join(parses) + SYNC)
    return stream


def installed_programs() -> Path | None:
    """The folder of the newest version that Debian has installed."""
    servers = Path("/usr/lib/postgresql").glob("*/bin/postgres")
    return max((it.parent for it in servers), key=lambda it: float(it.parent.name), default=None)


class Postgres(Servers):
    def __init__(self, programs: Path, directory: Path, running: ExitStack) -> None:
        self.programs, self.directory, self.running = programs, directory, running
        self.name = first_line(str(programs / "postgres"), "--version")
        self.contents = Contents(b'"%b"')
        # The primary is first.
        self.addresses = [free_address() for _ in range(3)]
        self.postmasters: list[int] = []
        # They stay open, because a new session is slow until it has mapped the shared buffers.
        self.sessions: dict[str, list[socket.socket]] = {it: [] for it in self.addresses}

    def command(self, program: str, *arguments: str) -> list[str]:
        # PostgreSQL does not run as root.
        as_user = ["setpriv", "--reuid", NOBODY, "--regid", NOBODY, "--clear-groups"] if os.geteuid() == 0 else []
        return [*as_user, "env", "--ignore-environment", "--chdir=/", str(self.programs / program), *arguments]

    def run(self, program: str, *arguments: str) -> str:
        done = subprocess.run(self.command(program, *arguments), capture_output=True, text=True, check=False)
        if done.returncode != 0:
            sys.exit(f"{program}: {done.stderr}")
        return done.stdout.strip()

    def sql(self, statement: str) -> str:
        return self.run("psql", "--no-psqlrc", "--tuples-only", "--no-align", self.url(0), "--command", statement)

    def url(self, number: int) -> str:
        return f"postgresql://{USER}@{self.addresses[number]}/postgres"

    def start(self, number: int) -> None:
        data = str(self.directory / str(number))
        if number == 0:
            self.run("initdb", "--auth=trust", f"--username={USER}", "--encoding=UTF8", data)
        else:
            slot = ["--create-slot", f"--slot=standby_{number}", "--write-recovery-conf"]
            self.run("pg_basebackup", "--dbname", self.url(0), "--pgdata", data, "--checkpoint=fast", *slot)
        settings = SETTINGS | {"port": self.addresses[number].split(":")[1]}
        command = self.command("postgres", "-D", data, *(f"--{name}={it}" for name, it in settings.items()))
        # This signal also ends its other processes at once.
        server = self.running.enter_context(started(command, stop=signal.SIGQUIT))
        self.postmasters.append(server.pid)

        def is_ready() -> bool:
            server.check_running()
            probe = self.command("pg_isready", "--quiet", "--dbname", self.url(number))
            return subprocess.run(probe, check=False).returncode == 0

        wait_until("the start of PostgreSQL", is_ready)

    def pids(self) -> list[int]:
        children = (Path(f"/proc/{it}/task/{it}/children").read_text().split() for it in self.postmasters)
        return self.postmasters + [int(pid) for each in children for pid in each]

    @contextmanager
    def connected(self, kind: Kind, clients: int) -> Iterator[list[socket.socket]]:
        addresses = self.addresses[:1] if kind in (*WRITES, Kind.CONSISTENT_GET) else self.addresses
        streams = []
        for client in range(clients):
            place, server = divmod(client, len(addresses))
            sessions = self.sessions[addresses[server]]
            if place == len(sessions):
                sessions.append(self.running.enter_context(session(addresses[server])))
            streams.append(sessions[place])
        yield streams

    def request(self, kind: Kind, keys: Sequence[bytes]) -> bytes:
        if kind in WRITES:
            return execution(kind, [it for key in keys for it in (key, b"{%b}" % self.contents.next())])
        return execution(kind, keys)

    def judge(self, kind: Kind, received: bytes) -> bool | None:
        if (kinds := message_kinds(received)) is None:
            return None
        return b"E" not in kinds and (kind in (*WRITES, Kind.SCAN) or b"D" in kinds)

    def is_behind(self) -> bool:
        # A standby gets only what the primary has synced.
        current = "SELECT count(*) FROM pg_stat_replication WHERE replay_lsn >= pg_current_wal_flush_lsn()"
        return int(self.sql(current)) < len(self.addresses) - 1


@contextmanager
def postgres(programs: Path) -> Iterator[Postgres]:
    with tempfile.TemporaryDirectory(prefix="minidynamo-bench-") as directory, ExitStack() as running:
        if os.geteuid() == 0:
            os.chown(directory, int(NOBODY), -1)
        servers = Postgres(programs, Path(directory), running)
        for number in range(len(servers.addresses)):
            servers.start(number)
        servers.sql(CREATE)
        wait_until("both standbys", lambda: not servers.is_behind())
        yield servers
