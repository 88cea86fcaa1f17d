"""Follows "Securing a running cluster", which is docs/operating/securing-a-cluster.md, while boto3 writes.

Usage: securing.py OLD_BINARY NEW_BINARY

The cluster has three ZooKeeper servers, three data nodes and two routers. Loopback may always use plaintext, so they
get other addresses, in a network namespace. The test is process 1 of its namespaces: no server outlives it.
"""

import contextlib
import functools
import itertools
import json
import os
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

import boto3
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

sys.path.append(str(Path(__file__).resolve().parents[1]))
import waiting

# If its parent dies, unshare dies too, and kills process 1 of the namespaces.
UNSHARE = ["setpriv", "--pdeathsig", "KILL", "unshare", "--map-root-user", "--net", "--pid", "--kill-child"]
UNSHARE += ["--mount-proc"]
INSIDE = "SECURING_IN_NAMESPACES"
HOSTS = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
ROUTERS = HOSTS[:2]
JARS = ["zookeeper", "slf4j-simple", "netty-codec", "netty-resolver", "netty-transport-native-unix-common"]
JAVA = ["java", "-Xmx96m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData"]
JAVA += ["-cp", ":".join(f"/usr/share/java/{jar}.jar" for jar in JARS)]
TABLE = "shop-orders"
# Seconds until a condition or a write counts as failed. Only a failing test waits this long.
PATIENCE = 180
until = functools.partial(waiting.until, seconds=PATIENCE, pause=0.2)

OPEN = "anyone who reaches these ports"
FLAG = "--insecure-listen lets in"
PLAINTEXT = "connections without TLS"


def ask(host, port, request, context=None):
    """The answer of a port, or the error."""
    try:
        with socket.create_connection((host, port), timeout=5) as plain:
            stream = context.wrap_socket(plain, server_hostname=host) if context else plain
            with stream:
                stream.sendall(request)
                return b"".join(iter(lambda: stream.recv(4096), b"")).decode(errors="replace")
    except OSError as error:
        return str(error)


def dynamodb(host, key, ca=None):
    return boto3.client(
        "dynamodb",
        endpoint_url=f"{'https' if ca else 'http'}://{host}:8000",
        verify=ca and str(ca),
        region_name="local",
        aws_access_key_id=key["id"],
        aws_secret_access_key=key["secret"],
        config=Config(retries={"total_max_attempts": 1}, connect_timeout=5, read_timeout=15),
    )


class Load(threading.Thread):
    """Writes numbered items. After an error it tries the other router, like an SDK behind a load balancer."""

    def __init__(self, clients):
        super().__init__(daemon=True)
        self.clients = clients
        self.confirmed = 0
        self.retries = 0
        self.longest = 0.0
        self.failure = None
        self.ending = threading.Event()

    def run(self):
        try:
            while not self.ending.wait(0.1):
                self.write(self.confirmed)
                self.confirmed += 1
        except Exception as error:
            self.failure = error

    def write(self, number):
        begun = time.monotonic()
        for turn in itertools.count(number):
            try:
                self.clients[turn % len(ROUTERS)].put_item(TableName=TABLE, Item={"id": {"N": str(number)}})
                self.longest = max(self.longest, time.monotonic() - begun)
                return
            except (BotoCoreError, ClientError) as error:
                # An SDK would not repeat a request that was refused for its key or for plaintext.
                is_final = isinstance(error, ClientError) and error.response["ResponseMetadata"]["HTTPStatusCode"] < 500
                if is_final or time.monotonic() - begun > PATIENCE:
                    raise
            self.retries += 1
            time.sleep(0.05)

    def goes_on(self):
        """Waits for new writes, so that each state of the cluster has served some."""
        goal = self.confirmed + 4
        until(lambda: self.failure or self.confirmed >= goal, "writes")
        assert not self.failure, f"write {self.confirmed} failed: {self.failure}"

    def finish(self):
        """Stops writing, and checks that each router has every confirmed item."""
        self.goes_on()
        self.ending.set()
        self.join()
        assert not self.failure, self.failure
        for client in self.clients:
            pages = client.get_paginator("scan").paginate(TableName=TABLE, ConsistentRead=True)
            lost = set(range(self.confirmed)) - {int(item["id"]["N"]) for page in pages for item in page["Items"]}
            assert not lost, f"lost writes: {sorted(lost)}"
        print(f"{self.confirmed} writes, none lost, {self.retries} retries, the longest took {self.longest:.1f} s")


class Cluster:
    def __init__(self, folder, new):
        self.folder = folder
        self.new = new
        self.certs = folder / "certs/cluster"
        self.processes = {}
        self.load = None
        # How the operator's commands reach the routers.
        self.client_flags = ["--router", ",".join(f"http://{host}:7400" for host in ROUTERS)]

    def start(self, name, command):
        self.stop(name)
        with open(self.folder / f"{name}.log", "a") as log:
            self.processes[name] = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def stop(self, name):
        if process := self.processes.get(name):
            assert process.poll() is None, f"{name} has ended by itself"
            process.terminate()
            process.wait(PATIENCE)

    def kill(self):
        for process in self.processes.values():
            process.kill()
            process.wait()

    def wait_for(self, what, condition):
        def checked():
            for name, process in self.processes.items():
                assert process.poll() is None, f"{name} has ended by itself"
            return condition()

        return until(checked, what)

    def attempt(self, *arguments):
        return subprocess.run([self.new, *arguments], capture_output=True, text=True, timeout=PATIENCE)

    def run(self, *arguments):
        done = self.attempt(*arguments)
        assert done.returncode == 0, f"{arguments}: {done.stderr}"
        return done.stdout

    def start_zookeeper(self, host, settings):
        data = self.folder / f"zookeeper-{host}"
        data.mkdir(exist_ok=True)
        (data / "myid").write_text(str(HOSTS.index(host) + 1))
        lines = [f"dataDir={data}", "tickTime=1000", "initLimit=20", "syncLimit=10", "admin.enableServer=false"]
        lines += [f"server.{number}={peer}:2888:3888" for number, peer in enumerate(HOSTS, 1)]
        # The servers share one network, so none may listen on all addresses.
        ports = [line.split("=")[0] for line in settings if line.startswith(("clientPort=", "secureClientPort="))]
        lines += [f"{port}Address={host}" for port in ports]
        (data / "zoo.cfg").write_text("\n".join([*lines, *settings, ""]))
        self.start(data.name, [*JAVA, "org.apache.zookeeper.server.quorum.QuorumPeerMain", data / "zoo.cfg"])

    def wait_for_zookeeper(self, settings):
        port, context = 2181, None
        if "clientPort=2181" not in settings:
            port, context = 2281, ssl.create_default_context(cafile=self.certs / "ca.pem")
            context.load_cert_chain(self.certs / "zookeeper.pem")
        self.wait_for("ZooKeeper", lambda: all("Mode: " in ask(host, port, b"srvr", context) for host in HOSTS))

    def restart_zookeeper(self, settings):
        for host in HOSTS:
            self.start_zookeeper(host, settings)
            self.wait_for_zookeeper(settings)
            self.load.goes_on()

    def start_process(self, role, host, binary, zookeeper_port, flags):
        zookeeper = ",".join(f"{peer}:{zookeeper_port}" for peer in HOSTS) + "/minidynamo"
        if role == "router":
            own = ["--listen", f"{host}:7400", "--dynamodb-listen", f"{host}:8000"]
        else:
            own = ["--listen", f"{host}:7500", "--data-dir", self.folder / f"data-{host}", "--min-free-space", "1MiB"]
        own += ["--admin-listen", f"{host}:{self.admin_port(role)}"]
        self.start(f"{role}-{host}", [binary, role, "--zookeeper", zookeeper, *own, *flags])

    @staticmethod
    def admin_port(role):
        return 7480 if role == "router" else 7580

    def wait_until_ready(self, role, host):
        request = b"GET /health/ready HTTP/1.0\r\n\r\n"
        self.wait_for(f"{role} {host}", lambda: " 200 " in ask(host, self.admin_port(role), request)[:16])

    def restart_processes(self, flags):
        # Routers and data nodes alternate, so that old and new ones of both roles call each other.
        for host in HOSTS:
            for role in ["datanode", "router"] if host in ROUTERS else ["datanode"]:
                self.start_process(role, host, self.new, 2281, flags)
                self.wait_until_ready(role, host)
                self.expect_status()
                self.load.goes_on()

    def expect_status(self, has=(), lacks=()):
        """Waits until `status` shows a healthy cluster, with and without these texts."""
        text = ""

        def fits():
            nonlocal text
            done = self.attempt(*self.client_flags, "status")
            text = done.stdout + done.stderr
            unwanted = [*lacks, "UNDER-REPLICATED", "BEHIND", "OUTDATED"]
            return done.returncode == 0 and all(it in text for it in has) and not any(it in text for it in unwanted)

        try:
            self.wait_for(f"a status with {has} and without {lacks}", fits)
        except AssertionError:
            print(text)
            raise
        return text


def secure(cluster, old):
    """Takes the steps of the page. Returns ZooKeeper's last settings."""
    certs = cluster.certs
    print("A cluster of the last release", flush=True)
    plain = ["clientPort=2181"]
    for host in HOSTS:
        cluster.start_zookeeper(host, plain)
    cluster.wait_for_zookeeper(plain)
    for role, hosts, flags in [("datanode", HOSTS, []), ("router", ROUTERS, ["--insecure-listen"])]:
        for host in hosts:
            cluster.start_process(role, host, old, 2181, flags)
        for host in hosts:
            cluster.wait_until_ready(role, host)
    cluster.run(*cluster.client_flags, "create-table", TABLE, "2", "--key", "id:N")
    stranger = {"id": "dummy", "secret": "dummy"}
    load = cluster.load = Load([dynamodb(host, stranger) for host in ROUTERS])
    load.start()
    load.goes_on()

    print("1. Certificates and keys", flush=True)
    cluster.run("certs", "create", certs.parent, "--hosts", ",".join(HOSTS), "--installed-at", certs)
    rights = ["--rights", "write", "--tables", "shop-*"]
    key = json.loads(cluster.run("key", "create", "shop", *rights, "--certs", certs, "--output", "json"))
    load.clients = [dynamodb(host, key) for host in ROUTERS]
    load.goes_on()

    print("2. ZooKeeper's port for TLS", flush=True)
    tls = [line for line in (certs / "zoo.cfg").read_text().splitlines() if line != "sslQuorum=true"]
    cluster.restart_zookeeper(plain + tls)

    print("3. --certs with --insecure-listen", flush=True)
    cluster.restart_processes(["--certs", certs, "--insecure-listen"])
    print(cluster.expect_status(has=[FLAG, PLAINTEXT], lacks=[OPEN]))

    print("4. Clients use TLS", flush=True)
    load.clients = [dynamodb(host, key, certs / "ca.pem") for host in ROUTERS]
    cluster.client_flags = ["--router", ",".join(f"https://{host}:7400" for host in ROUTERS), "--certs", certs]
    print(cluster.expect_status(has=[FLAG], lacks=[PLAINTEXT]))

    print("5. Without --insecure-listen", flush=True)
    cluster.restart_processes(["--certs", certs])
    cluster.expect_status(lacks=["Security"])

    print("6. TLS among ZooKeeper's servers", flush=True)
    cluster.restart_zookeeper([*plain, *tls, "portUnification=true"])
    cluster.restart_zookeeper([*plain, *tls, "portUnification=true", "sslQuorum=true"])
    last = [*tls, "sslQuorum=true"]
    cluster.restart_zookeeper(last)
    print(cluster.expect_status(lacks=["Security"]))
    # This needs ZooKeeper, unlike the writes.
    cluster.run(*cluster.client_flags, "create-table", "afterwards", "1")

    for host in HOSTS:
        assert "refused" in ask(host, 2181, b"srvr")
        assert "Use TLS" in ask(host, 7500, b"GET / HTTP/1.0\r\n\r\n")
    for host in ROUTERS:
        assert "needs TLS" in cluster.attempt("--router", f"http://{host}:7400", "status").stderr
        assert "needs TLS" in refusal(dynamodb(host, key))
        assert "UnrecognizedClient" in refusal(dynamodb(host, stranger, certs / "ca.pem"))
    return last


def refusal(client):
    try:
        return f"served: {client.list_tables()}"
    except ClientError as error:
        return str(error)


@contextlib.contextmanager
def site(new):
    """Gives the network its addresses. Removes processes and files at the end, and shows the logs after a failure."""
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    for host in HOSTS:
        subprocess.run(["ip", "address", "add", f"{host}/32", "dev", "lo"], check=True)
    with tempfile.TemporaryDirectory(prefix="minidynamo-securing-") as folder:
        cluster = Cluster(Path(folder), new)
        try:
            yield cluster
        except Exception:
            for log in sorted(cluster.folder.glob("*.log")):
                print(f"--- {log.name}", *log.read_text(errors="replace").splitlines()[-20:], sep="\n")
            raise
        finally:
            cluster.kill()


def enter_namespaces():
    """Starts this program again as process 1 of new namespaces, without the user's settings."""
    if os.getpid() == 1 and os.environ.get(INSIDE):
        # Process 1 ignores signals for which it has no handler.
        signal.signal(signal.SIGTERM, signal.default_int_handler)
        return
    trial = subprocess.run([*UNSHARE, "true"], capture_output=True, text=True)
    if trial.returncode != 0:
        sys.exit(f"this test needs namespaces: {trial.stderr.strip()}")
    variables = {name: os.environ[name] for name in ["PATH", "PYTHONPATH", "TMPDIR"] if name in os.environ}
    variables |= {"AWS_ACCESS_KEY_ID": "dummy", "AWS_SECRET_ACCESS_KEY": "dummy", "AWS_EC2_METADATA_DISABLED": "true"}
    variables |= {"AWS_CONFIG_FILE": os.devnull, "AWS_SHARED_CREDENTIALS_FILE": os.devnull}
    os.execvpe(UNSHARE[0], [*UNSHARE, sys.executable, "-B", *sys.argv], variables | {INSIDE: "1"})


def main():
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    enter_namespaces()
    old, new = (Path(binary).resolve() for binary in sys.argv[1:])
    with site(new) as cluster:
        secure(cluster, old)
        cluster.load.finish()


if __name__ == "__main__":
    main()
