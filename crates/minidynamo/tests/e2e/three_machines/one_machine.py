"""Follows docs/operating/one-machine.md. See lab.py."""

import sys
from unittest.mock import patch

import machines
from lab import BALANCER, NAME, SERVERS, TABLE, Load, blocks, client, key_in, main, yaml

PAGE = "operating/one-machine.md"


def follow_page(lab):
    three = lab.inventory
    lab.inventory = yaml.safe_load(blocks(PAGE, "yaml")[0]) | {"all": three["all"]}
    [address] = lab.hosts
    machines.name(NAME, address)
    lab.set_up()
    lab.servers[0].run("! pgrep -x java")
    lab.check_second_run()
    load = Load()
    load.stop()
    with patch.dict(lab.settings, dev={"cache_memory": "256MiB"}):
        lab.refuses("allow_downtime")
        lab.play("apply -e allow_downtime=true")
    lab.play("restart -e reboot=true -e allow_downtime=true")

    lab.inventory = three
    lab.boot(*SERVERS, BALANCER)
    with patch.dict(lab.hosts, {address: {}}):
        lab.refuses("has the data of a single machine")
    lab.play()
    lab.type("export MINIDYNAMO_CERTS=certs/cluster\n" + "".join(blocks(PAGE, "sh")))
    lab.machines.pop(address).kill()
    machines.name(NAME, BALANCER)
    load.check_nothing_is_lost(client(key_in("shop.env")))
    assert "3 replicas" in lab.db(f"describe-table {TABLE}")


if __name__ == "__main__":
    sys.exit(main(follow_page))
