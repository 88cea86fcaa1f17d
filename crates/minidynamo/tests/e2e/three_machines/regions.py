"""Follows docs/operating/three-regions.md. One region is cut off, returns, and is replaced.

The network has no delay: bench/regions and the simulation count the round trips.
"""

import re
import sys

from lab import SERVERS, TABLE, BotoCoreError, ClientError, Lab, Load, blocks, client, key_in, main, say, until, yaml
from machines import Machine

PAGE = "operating/three-regions.md"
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


def names_only_the_link(status: str) -> bool:
    link = re.search(f"in zone {REGIONS[1]} and .* in zone {REGIONS[0]} can't reach each other", status)
    return bool(link) and "every shard can serve" in status and "LOST" not in status


def follow_page(lab: Lab) -> None:
    lab.inventory |= yaml.safe_load(blocks(PAGE, "yaml")[0])
    lab.set_up()
    assert_zones(lab.db("status"), lab.servers)
    [give_a_home] = blocks(PAGE, "sh")
    lab.db(give_a_home.removeprefix("minidynamo"))
    (home, second, third), orders = lab.servers, {f"order-{number}" for number in range(40)}
    until(lambda: write(home, {"first-order"}))
    assert read(third, consistent=True) == {"first-order"}

    say("cutting one link")
    home.cut(second.address)
    until(lambda: names_only_the_link(lab.db("status || true")))
    until(lambda: "available" in lab.db("create-table shop-new --key id:S --if-not-exists || true"))
    load = Load()
    say("cutting the home off")
    home.cut(third.address)
    say(f"its balancer's clients succeed again after {load.await_successes():.1f} s")
    assert not write(home, {"unconfirmed"})
    until(lambda: write(second, orders))
    assert read(home, consistent=False) & (orders | {"first-order"}) == {"first-order"}
    home.mend()
    until(lambda: write(home, {"last-order"}))
    assert read(home, consistent=True) > orders

    home.kill()
    load.report("a region is cut off, returns and dies", may_fail=True)
    lab.hosts["10.0.0.5"], lab.hosts[SERVERS[0]] = lab.hosts[SERVERS[0]], {"minidynamo_state": "dead"}
    lab.boot("10.0.0.5")
    lab.play()
    load.report("a region is replaced")
    load.stop()
    assert_zones(lab.db("status"), [lab.servers[-1], second, third])
    assert read(lab.servers[-1], consistent=True) >= orders | {"first-order", "last-order"}


if __name__ == "__main__":
    sys.exit(main(follow_page))
