"""A ZooKeeper server with TLS, and a client that only deletes znodes. No command of the binary does that."""

import socket
import ssl
import struct
from contextlib import suppress
from pathlib import Path

from .entries import Unknown
from .program import TIMEOUT_SECONDS, Program, until

JAVA = ["java", "-Xmx128m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData"]
JARS = ("zookeeper", "slf4j-simple", "netty-codec", "netty-resolver", "netty-transport-native-unix-common")
CLASSES = ":".join(f"/usr/share/java/{name}.jar" for name in JARS)
SETTINGS = """tickTime=250
maxSessionTimeout=60000
dataDir=./zookeeper
forceSync=no
admin.enableServer=false
secureClientPortAddress=127.0.0.1
serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory
ssl.clientAuth=need
"""
DELETE = 2
ANY_VERSION = -1
SESSION_MILLIS = 10_000


def with_length(data: bytes) -> bytes:
    return struct.pack(">i", len(data)) + data


class ZooKeeper:
    def __init__(self, program: Program, certs: Path) -> None:
        """`certs` is the directory `cluster` of `certs create`."""
        with socket.create_server(("127.0.0.1", 0)) as free:
            self.port = free.getsockname()[1]
        self.tls = ssl.create_default_context(cafile=certs / "ca.pem")
        self.tls.load_cert_chain(certs / "cert.pem", certs / "key.pem")
        stores = f"ssl.keyStore.location={certs}/zookeeper.pem\nssl.trustStore.location={certs}/ca.pem\n"
        (program.folder / "zoo.cfg").write_text(f"{SETTINGS}{stores}secureClientPort={self.port}\n")
        command = [*JAVA, "-cp", CLASSES, "org.apache.zookeeper.server.ZooKeeperServerMain", "./zoo.cfg"]
        self.process = program.start_other("zookeeper", command)
        until("ZooKeeper listens", self.listens)

    def connect(self) -> ssl.SSLSocket:
        plain = socket.create_connection(("127.0.0.1", self.port), TIMEOUT_SECONDS)
        return self.tls.wrap_socket(plain, server_hostname="127.0.0.1")

    def listens(self) -> bool:
        self.process.check_runs()
        with suppress(OSError), self.connect():
            return True
        return False

    def delete(self, path: str) -> None:
        with self.connect() as connection, connection.makefile("rb") as reader:

            def call(request: bytes) -> bytes:
                connection.sendall(with_length(request))
                [length] = struct.unpack(">i", reader.read(4))
                return reader.read(length)

            # The protocol's version, the last change seen, the timeout, no session yet, and no password.
            call(struct.pack(">iqiq", 0, 0, SESSION_MILLIS, 0) + with_length(bytes(16)))
            header = struct.pack(">ii", 1, DELETE)
            response = call(header + with_length(path.encode()) + struct.pack(">i", ANY_VERSION))
        _number, _change, error = struct.unpack(">iqi", response)
        if error:
            raise Unknown(f"ZooKeeper did not delete {path}: error {error}")
