"""Runs the operations of docs/reference/ansible.md under load. See lab.py."""

import json
import re
import ssl
import sys

from lab import CERTS, HOME, SERVERS, Lab, Load, blocks, main, until, zookeeper_mode
from recovery_page import Section
from strangers import served_certificate

FOURTH, FIFTH, SIXTH = "10.0.0.4", "10.0.0.5", "10.0.0.6"


def play_under_load(lab, title, words="apply"):
    load = Load()
    lab.play(words)
    load.report(title)
    load.stop()


def check_members(lab):
    addresses = sorted(server.address for server in lab.servers)
    assert sorted(node["address"] for node in lab.status()["nodes"]) == [f"{it}:7500" for it in addresses]
    [targets] = json.loads((HOME / "prometheus-targets.json").read_text())
    assert targets["targets"] == [f"{it}:7480" for it in addresses]
    for server in lab.servers:
        assert bool(zookeeper_mode(server)) == ("minidynamo_zookeeper_id" in lab.hosts[server.address])
    until(lambda: not re.search("DOWN|TROUBLE|UNDER-REPLICATED|CAN'T", lab.db("status")))


def reboot(lab):
    def boots():
        return {server.run("cat /proc/sys/kernel/random/boot_id") for server in lab.servers}

    before = boots()
    play_under_load(lab, "a rolling reboot", "restart -e reboot=true")
    assert not boots() & before


def renew(lab):
    before, old = lab.processes(), served_certificate(SERVERS[0], 8000)
    play_under_load(lab, "a renewal", "apply -e renew=true")
    new = ssl.PEM_cert_to_DER_cert((CERTS / "cert.pem").read_text())
    assert new != old and len(lab.processes() - before) == 3, "only ZooKeeper restarts"
    assert {served_certificate(address, port) for address in SERVERS for port in (2281, 7400, 7500, 8000)} == {new}


def move_zookeepers_directory(lab: Lab) -> None:
    server = lab.machines[SERVERS[1]]
    lab.hosts[server.address]["minidynamo_zookeeper_dir"] = "/var/zookeeper"
    lab.refuses("has ZooKeeper's data in /var/lib/minidynamo-zookeeper")
    [move] = [it for it in blocks("operating/zookeeper.md", "sh") if "mv -T" in it]
    server.run(move.replace("/data/", "/var/"))
    play_under_load(lab, "a move of ZooKeeper's directory")
    server.run("test ! -e /var/lib/minidynamo-zookeeper/version-2")
    check_members(lab)


def replace(lab):
    lab.machines[SERVERS[0]].kill()
    lab.hosts.update(Section(lab, "One machine is lost").hosts())
    lab.boot(FIFTH)
    until(lambda: "of 3 ZooKeeper servers DOWN" in lab.db("status || true"))
    play_under_load(lab, "a replacement")
    check_members(lab)
    del lab.hosts[SERVERS[0]]


def grow(lab):
    lab.hosts[FOURTH] = {}
    lab.boot(FOURTH)
    play_under_load(lab, "a fourth machine")
    check_members(lab)


def shrink(lab):
    [leader] = [server.address for server in lab.servers if zookeeper_mode(server) == "leader"]
    lab.hosts[FOURTH], lab.hosts[leader] = lab.hosts[leader], {"minidynamo_state": "drained"}
    play_under_load(lab, "a drain, with a move of ZooKeeper's leader")
    check_members(lab)
    lab.check_second_run()
    lab.machines[leader].run("! pgrep -x 'minidynamo|java' && ls /var/lib/minidynamo/identity.json")
    lab.machines.pop(leader).kill()
    del lab.hosts[leader]


def reinstall(lab):
    address = lab.servers[0].address
    lab.machines.pop(address).kill()
    lab.boot(address)
    until(lambda: "UNDER-REPLICATED" in lab.db("status || true", FOURTH))
    play_under_load(lab, "an empty machine at the old address")
    lab.db(f"forget-node {address}:7500")
    check_members(lab)


def add_a_member(lab):
    lab.hosts[SIXTH] = {"minidynamo_zookeeper_id": 4, "minidynamo_zookeeper_dir": "/var/zookeeper"}
    lab.boot(SIXTH)
    play_under_load(lab, "a fourth ZooKeeper member")
    check_members(lab)


if __name__ == "__main__":
    steps = move_zookeepers_directory, reboot, renew, replace, grow, shrink, reinstall, add_a_member
    sys.exit(main(Lab.set_up, *steps, Lab.check_second_run))
