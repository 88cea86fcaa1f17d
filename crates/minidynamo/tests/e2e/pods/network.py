"""The network of the pods and its name server. Both exist only in the test's own namespaces."""

import socket
import struct
import threading
from collections.abc import Callable
from pathlib import Path

from machines import shell

OWN_ADDRESS = "10.0.0.1"
ADDRESSES = [f"10.0.0.{number}" for number in range(10, 130)]
RESOLVER = {
    "resolv.conf": f"nameserver {OWN_ADDRESS}\n",
    "nsswitch.conf": "hosts: files dns\n",
    "hosts": "127.0.0.1 localhost\n",
}


def create(look_up: Callable[[str], str | None]) -> None:
    shell(f"""mount -t tmpfs tmpfs /run; ip link set lo up
        ip link add switch address {hardware_address(OWN_ADDRESS)} type bridge
        ip address add {OWN_ADDRESS}/24 dev switch; ip link set switch up""")
    Path("/run/etc").mkdir()
    for name, text in RESOLVER.items():
        Path("/run/etc", name).write_text(text)
    shell("mount -t overlay overlay -o lowerdir=/run/etc:/etc /etc")
    server = socket.socket(type=socket.SOCK_DGRAM)
    server.bind((OWN_ADDRESS, 53))

    def serve() -> None:
        while True:
            query, client = server.recvfrom(512)
            server.sendto(answer(query, look_up), client)

    threading.Thread(target=serve, daemon=True).start()


def answer(query: bytes, look_up: Callable[[str], str | None]) -> bytes:
    """Answers a query of DNS. It has only records of type A."""
    labels, at = [], 12
    while length := query[at]:
        labels.append(query[at + 1 : at + 1 + length].decode())
        at += 1 + length
    address, record = look_up(".".join(labels)), b""
    if address and query[at + 1 : at + 3] == b"\0\1":
        record = struct.pack(">HHHIH", 0xC00C, 1, 1, 0, 4) + socket.inet_aton(address)
    found, no_such_name = 0x8580, 0x8583
    header = struct.pack(">5H", found if address else no_such_name, 1, bool(record), 0, 0)
    return query[:2] + header + query[12 : at + 5] + record


def hardware_address(address: str) -> str:
    return "02:00:" + socket.inet_aton(address).hex(":")


def plug(address: str) -> None:
    """Creates a network namespace named after its address. It needs no ARP, so an unused address is silent."""
    neighbours = "\n".join(f"neighbour add {it} lladdr {hardware_address(it)} dev eth0" for it in ADDRESSES)
    shell(f"""ip netns add {address}
        ip link add to{address} type veth peer eth0 address {hardware_address(address)} netns {address}
        ip link set to{address} master switch up
        ip -netns {address} -batch - <<<'link set lo up
            address add {address}/24 dev eth0
            link set eth0 up
            {neighbours}'""")


def unplug(address: str) -> None:
    shell(f"ip link delete to{address}; ip netns delete {address}")


def limit_rate(address: str, rate: str) -> None:
    """Slows down all that this address receives. The queue is short, so small requests still get through in time."""
    shell(f"tc qdisc add dev to{address} root tbf rate {rate} burst 16kb latency 50ms")


def lift_limit(address: str) -> None:
    shell(f"tc qdisc delete dev to{address} root")


def set_link(one: str, other: str, works: bool) -> None:
    """Packets over a cut link go to a card that does not exist."""
    for source, target in [(one, other), (other, one)]:
        card = hardware_address(target) if works else "02:00:00:00:00:ff"
        if Path("/run/netns", source).exists():
            shell(f"ip -netns {source} neighbour replace {target} lladdr {card} dev eth0")
