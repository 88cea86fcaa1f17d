"""Loses two machines, and then all, and follows the manual's steps for these losses. See lab.py."""

import json
import os
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from unittest.mock import patch

from lab import BACKUP_KEYS, CERTS, OWN_ADDRESS, SERVERS, SITE, TABLE, Lab, client, key_in, main, until
from recovery_page import Section

# The ids of the items that were acknowledged, and of those that the trigger's function has received.
written: set[str] = set()
received: set[str] = set()


class Function(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        event = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        received.update(record["dynamodb"]["Keys"]["id"]["S"] for record in event["Records"])
        self.send_response(200)
        self.end_headers()

    def log_message(self, *_arguments: object) -> None:
        pass


def shop(address: str = SERVERS[2]) -> Any:
    return client(key_in("shop.env"), address, attempts=10)


def items(address: str = SERVERS[2], **options: object) -> set[str]:
    return {item["id"]["S"] for item in shop(address).scan(TableName=TABLE, **options)["Items"]}


def check_all_works() -> None:
    """No item is lost. With the old key, new ones reach the table, its index and its trigger."""
    assert items(ConsistentRead=True) >= written
    program, new = shop(), {f"order-{len(written) + number}" for number in range(10)}
    for name in new:
        program.put_item(TableName=TABLE, Item={"id": {"S": name}, "buyer": {"S": "ada"}})
    written.update(new)
    until(lambda: received >= new, "the trigger")
    until(lambda: items(IndexName="by-buyer") >= written, "the index")


def set_up(lab: Lab) -> None:
    function = ThreadingHTTPServer((OWN_ADDRESS, 0), Function)
    threading.Thread(target=function.serve_forever, daemon=True).start()
    lab.settings["functions"] = {"ship": {"url": f"http://{OWN_ADDRESS}:{function.server_port}"}}
    lab.boot(*lab.hosts, *lab.inventory.get("minidynamo_balancers", {}).get("hosts", []))
    lab.type(f"""ansible-galaxy collection install minidynamo-cluster-*.tar.gz
        minidynamo certs create certs --hosts localhost
        minidynamo backup key create {BACKUP_KEYS}
        minidynamo key create shop --rights admin --certs {CERTS} >shop.env""")
    assert "restore --everything" not in lab.play()
    index = {"IndexName": "by-buyer", "KeySchema": [{"AttributeName": "buyer", "KeyType": "HASH"}]}
    shop().create_table(
        TableName=TABLE,
        KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
        AttributeDefinitions=[{"AttributeName": name, "AttributeType": "S"} for name in ("id", "buyer")],
        GlobalSecondaryIndexes=[index | {"Projection": {"ProjectionType": "ALL"}}],
        StreamSpecification={"StreamEnabled": True, "StreamViewType": "KEYS_ONLY"},
        BillingMode="PAY_PER_REQUEST",
        Tags=[{"Key": "minidynamo:shards", "Value": "2"}],
    )
    until(lambda: shop().describe_table(TableName=TABLE)["Table"]["TableStatus"] == "ACTIVE")
    lab.db(f"trigger create {TABLE} ship --from oldest")
    check_all_works()


def leave_out_the_balancer(lab: Lab) -> None:
    del lab.inventory["minidynamo_balancers"]


def refuse_a_useless_store(lab: Lab) -> None:
    # Root could write there.
    with patch.dict(lab.settings["backup"], store="file:///var/backups"):
        lab.refuses("can't write to the backup store")


def catalogued_tables() -> set[str]:
    catalogues = [json.loads(file.read_text())["content"] for file in SITE.glob("backups/*/catalogue.json")]
    return {table["value"]["name"] for it in catalogues for table in it["contents"]["tables"].values()}


def await_backup(lab: Lab) -> None:
    # An idle table's changes would wait for a minute, but a restore to the present stores them at once.
    until(lambda: "restored from" in lab.db(f"restore {TABLE} --to deleted || true"))
    until(lambda: "deleted" in catalogued_tables(), "the catalogue has the table")
    lab.db("delete-table deleted --yes")
    # A deletion does not wait for the catalogue.
    until(lambda: "deleted" not in catalogued_tables(), "the catalogue has the deletion")
    # Unlike a glob, this skips a folder that the cluster removes meanwhile.
    suffixes = {os.path.splitext(name)[1] for _, _, names in os.walk(SITE / "backups") for name in names}
    assert ".enc" in suffixes and ".gz" not in suffixes, suffixes


def replace_machines(lab: Lab, section: Section) -> list[str]:
    """Follows the first step, and returns the dead machines."""
    lab.hosts.update(section.hosts())
    dead = [address for address, given in section.hosts().items() if "minidynamo_state" in given]
    for address in dead:
        lab.machines.pop(address).kill()
    lab.boot(*section.hosts().keys() - dead)
    return dead


def lose_two_machines(lab: Lab) -> None:
    until(lambda: lab.status()["behind_replicas"] == 0)
    section = Section(lab, "Two machines are lost")
    replace_machines(lab, section)
    section.follow()
    # Only the survivor's ZooKeeper had the trigger.
    check_all_works()


def lose_all_machines(lab: Lab) -> None:
    await_backup(lab)
    for server in lab.servers:
        lab.machines.pop(server.address).kill()
    lab.hosts.clear()
    lab.hosts.update({address: {"minidynamo_zookeeper_id": number} for number, address in enumerate(SERVERS, 1)})
    lab.boot(*SERVERS)
    Section(lab, "All machines are lost").follow()
    check_all_works()


if __name__ == "__main__":
    steps = leave_out_the_balancer, set_up, refuse_a_useless_store, lose_two_machines, lose_all_machines
    sys.exit(main(*steps, time_limit=780))
