"""One cluster in three regions, which are network namespaces with slow links. Clients reach each without delay."""

import ctypes
import json
import mmap
import os
import shutil
import socket
import subprocess
import sys
import urllib.request
from contextlib import ExitStack, suppress
from pathlib import Path

from .processes import ZOOKEEPER_JARS, Process, started, wait_until
from .protocol import Endpoint

REGIONS = ("a", "b", "c")
# A private mount covers it. `ip netns` keeps its names there too.
SCRATCH = Path("/run")
ISOLATED = "BENCH_IS_ISOLATED"


class Links(ctypes.Structure):
    """The `struct control` of slow_links.c."""

    _fields_ = [(name, ctypes.c_int64) for name in ("one_way_us", "lost_per_million", "cut_regions")]


def isolate() -> None:
    """Starts this program again in namespaces of its own. All processes, links and files end with it."""
    if os.getpid() == 1 and ISOLATED in os.environ:
        return
    missing = [it for it in ("cc", "ip", "java", "unshare") if not shutil.which(it)]
    missing += [it for it in ("/dev/net/tun", *ZOOKEEPER_JARS.split(":")) if not os.path.exists(it)]
    if missing or os.geteuid() != 0:
        sys.exit(f"this benchmark needs {', '.join(missing) or 'root'}")
    unshare = ["unshare", "--net", "--pid", "--kill-child", "--mount-proc"]
    os.execvpe(unshare[0], [*unshare, sys.executable, *sys.argv], os.environ | {ISOLATED: "1"})


def shell(script: str) -> None:
    if subprocess.run(["sh", "-ec", script], check=False).returncode != 0:
        sys.exit("can't set up the regions")


def host(region: int, number: int = 1) -> str:
    return f"10.77.{region}.{number}"


def zookeeper_serves(region: int) -> bool:
    with suppress(OSError), socket.create_connection((host(region), 2181), 2) as connection:
        connection.sendall(b"srvr")
        return b"Mode: " in connection.makefile("rb").read()
    return False


class Regions:
    """The first region begins with ZooKeeper's leader and the controller."""

    def __init__(self, binary: str, processes: ExitStack, round_trip: float, tcp: str) -> None:
        self.binary, self.processes, self.round_trip = binary, processes, round_trip
        self.endpoints: list[Endpoint] = []
        self.links = self.start_links(tcp)
        # Of the first two, the one with the higher id is elected.
        self.start_zookeepers(0, 1)
        self.start_zookeepers(2)
        self.add_servers(0)
        self.add_servers(1, 2)

    def start_links(self, tcp: str) -> Links:
        shell(f"mount -t tmpfs tmpfs {SCRATCH}; ip link set lo up")
        program, control = SCRATCH / "slow_links", SCRATCH / "control"
        subprocess.run(["cc", "-O2", "-o", program, Path(__file__).with_name("slow_links.c")], check=True)
        control.write_bytes(bytes(Links(int(self.round_trip / 2 * 10**6))))
        self.processes.enter_context(started([str(program), str(control)])).until_ready()
        for region, name in enumerate(REGIONS):
            shell(f"""ip netns add {name}; ip link set wan{region} netns {name}
                ip link add to{region} type veth peer name clients netns {name}
                ip address add {host(region, 100)}/24 dev to{region}; ip link set to{region} up
                ip -n {name} link set lo up; ip -n {name} link set clients up
                ip -n {name} link set wan{region} txqueuelen 20000 up
                ip -n {name} address add {host(region, 1)}/24 dev clients
                ip -n {name} address add {host(region, 2)}/24 dev clients
                ip -n {name} route add 10.77.0.0/16 dev wan{region} src {host(region)} congctl {tcp}""")
        with control.open("r+b") as file:
            return Links.from_buffer(mmap.mmap(file.fileno(), 0))

    def start(self, region: int, *command: str) -> Process:
        return self.processes.enter_context(started(["nsenter", f"--net=/run/netns/{REGIONS[region]}", *command]))

    def start_zookeepers(self, *regions: int) -> None:
        for region in regions:
            folder = SCRATCH / f"zookeeper-{region}"
            folder.mkdir()
            (folder / "myid").write_text(str(3 - region))
            settings = ["tickTime=1000", "initLimit=10", "syncLimit=5", "clientPort=2181", "admin.enableServer=false"]
            settings += [f"dataDir={folder}", *(f"server.{3 - it}={host(it)}:2888:3888" for it in range(3))]
            (folder / "zoo.cfg").write_text("\n".join(settings))
            java = ["java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData", "-cp", ZOOKEEPER_JARS]
            self.start(region, *java, "org.apache.zookeeper.server.quorum.QuorumPeerMain", f"{folder}/zoo.cfg")
        wait_until("ZooKeeper", lambda: all(map(zookeeper_serves, regions)), pause=0.2)

    def add_servers(self, *regions: int) -> None:
        zookeeper, servers = ",".join(f"{host(it)}:2181" for it in range(3)), []
        for region in regions:
            address = host(region, 1 + len(self.endpoints) // 3)
            flags = ["--address", address, "--zone", REGIONS[region], "--zookeeper", f"{zookeeper}/bench"]
            flags += ["--insecure-listen", "--dynamodb-listen", f"{address}:8000", "--admin-listen", f"{address}:7480"]
            flags += ["--data-dir", f"{SCRATCH}/{address}", "--cache-memory", "256MiB"]
            servers.append(self.start(region, self.binary, "server", *flags))
            self.endpoints.append(Endpoint(f"{address}:8000"))
        for server in servers:
            server.until_ready()

    def leaders(self, table: str) -> list[str]:
        """The region of each shard's leader."""
        command = [self.binary, "--router", f"http://{host(1)}:7400", "--output", "json", "describe-table", table]
        shards = json.loads(subprocess.check_output(command, env={"PATH": os.environ["PATH"]}))["shards"]
        leaders = [it for shard in shards for it in shard["replicas"] if it["node"] == shard.get("leader")]
        return [REGIONS[int(it["address"].split(".")[2])] for it in leaders]

    def terms(self) -> float:
        """The sum of the terms of the first server's shards. Each election raises it."""
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with direct.open(f"http://{host(0)}:7480/metrics") as metrics:
            return sum(float(line.split()[-1]) for line in metrics if line.startswith(b"minidynamo_raft_terms"))
