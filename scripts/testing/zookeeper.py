"""The ZooKeeper server that tests share if they don't disturb it (`zookeeper::testing::SharedServer`)."""

import contextlib
import socket
import sys
import time
from collections.abc import Iterator
from pathlib import Path

from .jobs import Job, Running, stop

JAVA = ["java", "-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Djava.net.preferIPv4Stack=true"]
CLASSES = "/usr/share/java/zookeeper.jar:/usr/share/java/slf4j-simple.jar"
# The times are those of a server that a test starts itself.
SETTINGS = """tickTime=250
minSessionTimeout=500
maxSessionTimeout=60000
maxClientCnxns=0
admin.enableServer=false
4lw.commands.whitelist=*
clientPortAddress=127.0.0.1
"""


def serves(port: int) -> bool:
    with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port), timeout=1) as connection:
        connection.sendall(b"srvr")
        return b"Mode: " in connection.makefile("rb").read()
    return False


@contextlib.contextmanager
def shared_server(scratch: Path) -> Iterator[str]:
    """Yields its address. Exits if it does not start."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    (scratch / "zoo.cfg").write_text(f"{SETTINGS}clientPort={port}\ndataDir=./zookeeper\n")
    command = [*JAVA, "-cp", CLASSES, "org.apache.zookeeper.server.quorum.QuorumPeerMain", "./zoo.cfg"]
    server = Running(Job("ZooKeeper", command, scratch, max_seconds=60))
    try:
        while not serves(port):
            if ended := server.result():
                sys.exit(f"{ended.output}\nZooKeeper does not start")
            time.sleep(0.05)
        yield f"127.0.0.1:{port}"
        if server.process.poll() is not None:
            print(f"The shared ZooKeeper has ended during the tests:\n{server.read()[-3000:]}")
    finally:
        stop([server])
