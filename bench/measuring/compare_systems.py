"""Starts the systems of bench/compare. Each has its own addresses and directory, so they can run side by side."""

import http.client
import json
from argparse import Namespace
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress

from .items import item_with, nth_key
from .processes import Binary, Cluster, free_address, new_addresses, wait_until
from .protocol import KEYS_FILE, Endpoint


@contextmanager
def running(system: str, options: Namespace) -> Iterator[Cluster]:
    binary = options.other if system == "other" else options.binary
    with Binary(binary, addresses=new_addresses()).empty_cluster() as cluster:
        address = free_address()
        host, port = address.split(":")
        match system:
            case "servers" | "other" | "plain":
                cluster.start_servers()
            case "keys" | "certs":
                start_secured(cluster, with_tls=system == "certs")
            case "dev" | "single" | "grown":
                cluster.start_dev(3 if system == "dev" else 1)
            case "local":
                cluster.add_program([options.binary, "local", "-inMemory", "-port", port], address).until_ready()
            case "emulator":
                cluster.add_program([options.dynoxide, "--host", host, "--port", port], address)
            case "nginx":
                start_nginx(cluster, options.nginx, address)
            case "redis":
                # It syncs its log before it confirms a write, and never rewrites it.
                flags = ["--appendonly", "yes", "--appendfsync", "always", "--auto-aof-rewrite-percentage", "0"]
                flags += ["--save", "", "--logfile", "/dev/stderr", "--dir", str(cluster.directory)]
                cluster.add_program([options.redis, "--bind", host, "--port", port, *flags], address)
            case "etcd":
                start_etcd(cluster, options.etcd)
        yield cluster


def start_secured(cluster: Cluster, with_tls: bool) -> None:
    certs = cluster.directory / "certs/cluster"
    cluster.binary.run("certs", "create", "--hosts", "localhost,127.0.0.1", str(certs.parent))
    (certs / "keys.toml").write_text(KEYS_FILE)
    flags = ("--zookeeper-plaintext", f"--certs={certs}") if with_tls else (f"--access-keys={certs}/keys.toml",)
    cluster.flags += flags
    cluster.start_servers()
    if with_tls:
        cluster.endpoints = [Endpoint(it.address, f"{certs}/ca.pem") for it in cluster.endpoints]


def start_nginx(cluster: Cluster, program: str, address: str) -> None:
    """It answers every request with the same item."""
    answer = json.dumps({"Item": item_with(nth_key(0, 10))}, separators=(",", ":"))
    (cluster.directory / "nginx.conf").write_text(f"""
        daemon off; master_process off; pid nginx.pid;
        events {{ worker_connections 1024; }}
        http {{
            access_log off; keepalive_requests 1000000000;
            client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
            default_type application/x-amz-json-1.0;
            server {{ listen {address}; return 200 '{answer}'; }}
        }}""")
    cluster.add_program([program, "-e", "stderr", "-c", "nginx.conf", "-p", str(cluster.directory)], address)


def start_etcd(cluster: Cluster, program: str) -> None:
    peers = {f"etcd-{number}": f"http://{free_address()}" for number in range(3)}
    for name, peer in peers.items():
        address = free_address()
        flags = ["--name", name, "--data-dir", str(cluster.directory / name)]
        flags += ["--listen-client-urls", f"http://{address}", "--advertise-client-urls", f"http://{address}"]
        flags += ["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer]
        flags += ["--initial-cluster", ",".join(map("=".join, peers.items()))]
        # By default, a member refuses all writes after 2 GiB of history.
        cluster.add_program([program, *flags, "--quota-backend-bytes", str(8 << 30)], address)


def etcd_leader(cluster: Cluster) -> str:
    """Its address. Puts go there, because another member would have to forward them."""

    def leader() -> str | None:
        cluster.check_running()
        for endpoint in cluster.endpoints:
            with suppress(OSError), closing(http.client.HTTPConnection(endpoint.address, timeout=5)) as connection:
                connection.request("GET", "/metrics")
                if b"\netcd_server_is_leader 1\n" in connection.getresponse().read():
                    return endpoint.address
        return None

    return wait_until("a leader of etcd", leader, pause=0.2)
