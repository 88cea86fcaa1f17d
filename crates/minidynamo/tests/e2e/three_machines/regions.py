"""Runs the commands of docs/operating/three-regions.md as written. One region is cut off, returns, and is replaced.

Usage: as check.py. The network has no delay: bench/regions and the simulation count the round trips.
"""

import re
import sys
from pathlib import Path

import check
from check import ROOT, TABLE, BotoCoreError, ClientError, Reader, client, key_in, say, until
from machines import Machine

REGIONS = ("eu-west-1", "eu-central-1", "eu-north-1")


def write(server: Machine, names: set[str]) -> bool:
    """Puts the items in one transaction. Returns whether it was confirmed."""
    puts = [{"Put": {"TableName": TABLE, "Item": {"id": {"S": name}}}} for name in names]
    try:
        client(key_in("shop.env"), server.address).transact_write_items(TransactItems=puts)
    except (BotoCoreError, ClientError):
        return False
    return True


def read(server: Machine, *, consistent: bool) -> set[str]:
    page = client(key_in("shop.env"), server.address, attempts=10).scan(TableName=TABLE, ConsistentRead=consistent)
    return {item["id"]["S"] for item in page["Items"]}


def assert_zones(status: str, servers: list[Machine]) -> None:
    for server, region in zip(servers, REGIONS, strict=True):
        assert re.search(f"^{server.address}:7500 .*{region}", status, re.MULTILINE), status


def cut(server: Machine, address: str) -> None:
    """Its packets to this address go to a card that does not exist. Its clients still reach it."""
    server.run(f"ip neighbour replace {address} lladdr 02:00:00:00:00:ff dev eth0")


def names_only_the_link(status: str) -> bool:
    link = re.search(f"in zone {REGIONS[1]} and .* in zone {REGIONS[0]} can't reach each other", status)
    return bool(link) and "every shard can serve" in status and "LOST" not in status


def follow_page(binary: Path, reader: Reader, servers: list[Machine], _balancer: Machine) -> None:
    check.build_and_boot(binary, servers)
    check.prepare_machines(reader, servers)
    reader.open((ROOT / "docs/operating/three-regions.md").read_text())
    reader.follow("Name the regions")
    assert_zones(reader.follow("Start the servers"), servers)
    reader.follow("Give a table a home")
    assert "first-order" in reader.follow("Connect your programs")

    home, orders = servers[0], {f"order-{number}" for number in range(40)}
    others = [server.address for server in servers[1:]]
    say("cutting one link")
    cut(home, others[0])
    at_home = "env -u MINIDYNAMO_KEY minidynamo --certs certs/cluster --router https://$M1:7400"
    until(lambda: names_only_the_link(reader.type(f"{at_home} status || true")))
    reader.type("until db scan shop-new; do db create-table shop-new --key id:S || sleep 1; done")
    say("cutting the home off")
    cut(home, others[1])
    assert not write(home, {"unconfirmed"})
    until(lambda: write(servers[1], orders))
    assert read(home, consistent=False) == {"first-order"}
    for other in others:
        home.run(f"ip neighbour delete {other} dev eth0")
    reader.follow("lost for an hour")
    assert read(home, consistent=True) > orders
    until(lambda: write(home, {"last-order"}))

    home.kill()
    servers[0] = check.new_server(check.REPLACEMENT)
    servers[0].boot()
    reader.follow("lost for good")
    assert_zones(reader.follow("lost for good"), servers)
    assert read(servers[0], consistent=True) >= orders | {"first-order", "last-order"}
    assert not reader.blocks, reader.blocks
    assert not any("panicked" in server.journals()["minidynamo"] for server in [home, *servers])
    say("passed")


if __name__ == "__main__":
    sys.exit(check.main(follow_page))
