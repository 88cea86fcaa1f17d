"""Follows the manual's steps for a damaged znode and for a lease of KCL. See lab.py."""

import json
import re
import sys
from typing import Any

from disasters import check_all_works, set_up, shop
from lab import TABLE, Lab, Load, main, say, until, zookeeper_mode
from recovery_page import Section, empty_zookeeper

ZNODE_TITLE, LEASE_TITLE = "Repairing a znode", "Repairing a KCL lease"
LEASES = "shop-leases"
APPLICATION = ". ./shop.env; export AWS_CA_BUNDLE=certs/cluster/ca.pem AWS_DEFAULT_REGION=local\n"
# The numbers of steps.
WRITE_CONTENT, REMOVE_SPARE = 3, 4
LIST_SHARDS, RESET_LEASE = 3, 4


def zookeeper(lab: Lab, words: str) -> str:
    """Returns the shell's line of JSON or its list, if it prints one."""
    shell = "java $TLS org.apache.zookeeper.ZooKeeperMain -server $MEMBER/minidynamo"
    output = lab.servers[0].run(f"{Section(lab, ZNODE_TITLE).definitions}{shell} {words}")
    return "".join(re.findall(r"(?m)^[{\[].*", output))


def back_up_zookeeper(lab: Lab) -> None:
    server = lab.servers[0]
    server.run("""set -e; systemctl stop minidynamo-zookeeper
        mkdir /var/backups/zookeeper; cp -r /var/lib/minidynamo-zookeeper/version-2 /var/backups/zookeeper
        systemctl start minidynamo-zookeeper""")
    until(lambda: all(map(zookeeper_mode, lab.servers)), "the members")


def describe() -> dict[str, Any]:
    return shop().describe_table(TableName=TABLE)["Table"]


def has_the_new_index() -> bool:
    return [it["IndexStatus"] for it in describe()["GlobalSecondaryIndexes"]] == ["ACTIVE"] * 2


def change_the_table(lab: Lab) -> None:
    """The backup lacks this."""
    lab.db(f"split-shard {TABLE} --to 3")
    index = {"IndexName": "by-city", "KeySchema": [{"AttributeName": "city", "KeyType": "HASH"}]}
    shop().update_table(
        TableName=TABLE,
        AttributeDefinitions=[{"AttributeName": "city", "AttributeType": "S"}],
        GlobalSecondaryIndexUpdates=[{"Create": index | {"Projection": {"ProjectionType": "ALL"}}}],
    )
    until(has_the_new_index)


def znode_of_the_table(lab: Lab) -> str:
    return f"/tables/{json.loads(zookeeper(lab, f'get /names/{TABLE}'))['table']}"


def repair(lab: Lab, *znodes: str) -> None:
    for znode in znodes:
        say(f"repairing {znode}")
        section = Section(lab, ZNODE_TITLE, machine=lab.servers[0])
        section.definitions = section.definitions.replace("/tables/ID", znode)
        section.follow(REMOVE_SPARE)
    # The file with the content is gone, and must not count as empty content.
    assert not section.attempt(section.steps[WRITE_CONTENT - 1], [])
    section.follow()


def check_the_table(lab: Lab) -> None:
    until(has_the_new_index)
    until(lambda: "available, 3 shards" in lab.db(f"describe-table {TABLE}"), "the split")
    check_all_works()


def damage_the_table(lab: Lab) -> None:
    load, znode = Load(), znode_of_the_table(lab)
    zookeeper(lab, f"set {znode} garbage")
    for server in lab.servers:
        until(lambda server=server: "waits for its table" in lab.db("trigger list", server.address), "the damage")
    assert f"The znode {znode} is damaged" in lab.db("status --check || true")
    assert "every shard can serve" not in lab.output and "its znode is damaged" in lab.output
    assert znode in lab.db(f"ok-to-stop {lab.servers[0].address} || true")
    assert shop().list_tables()["TableNames"] == [TABLE]
    # The second time, the old content replaces a sound and newer one.
    for _ in range(2):
        repair(lab, znode)
        check_the_table(lab)
    load.report("a damaged table", may_fail=True)
    load.stop()


def damage_the_other_znodes_at_once(lab: Lab) -> None:
    load, node = Load(), lab.status()["nodes"][0]
    znodes = [f"/names/{TABLE}", f"/members/{node['id']}", "/cluster"]
    for znode in znodes:
        zookeeper(lab, f"set {znode} garbage")
    assert "/cluster" in lab.db("create-table shop-new --key id:S || true")
    repair(lab, *znodes)
    load.report("three other damaged znodes")
    load.stop()
    lab.db("create-table shop-new --key id:S")
    lab.machines[node["address"].removesuffix(":7500")].run("systemctl restart minidynamo")
    check_the_table(lab)


def damage_the_table_without_a_backup(lab: Lab) -> None:
    load = Load()
    zookeeper(lab, f"set {znode_of_the_table(lab)} garbage")
    for server in lab.servers:
        empty_zookeeper(server)
    Section(lab, "ZooKeeper's data is lost").follow()
    load.report("a rebuild of all znodes", may_fail=True)
    load.stop()
    check_the_table(lab)


def leases() -> dict[str, dict[str, Any]]:
    return {it["leaseKey"]["S"]: it for it in shop().scan(TableName=LEASES, ConsistentRead=True)["Items"]}


def streams(lab: Lab, words: str) -> Any:
    stream = f"--endpoint-url https://db.example.com:8000 --stream-arn {describe()['LatestStreamArn']}"
    return json.loads(lab.type(f"{APPLICATION}aws dynamodbstreams {words} {stream}"))


def repair_a_lease(lab: Lab) -> None:
    """The split has closed one shard, whose lease is rightly finished. So is that of an open one, wrongly."""
    shards = streams(lab, "describe-stream")["StreamDescription"]["Shards"]
    [closed] = [it["ShardId"] for it in shards if "EndingSequenceNumber" in it["SequenceNumberRange"]]
    stuck, *running = [it["ShardId"] for it in shards if it["ShardId"] != closed]
    lab.db(f"create-table {LEASES} 1 --key leaseKey:S")
    for shard, checkpoint in {closed: "SHARD_END", stuck: "SHARD_END", **dict.fromkeys(running, "123")}.items():
        texts = {"leaseKey": shard, "checkpoint": checkpoint, "leaseOwner": "worker-1"}
        numbers = {"leaseCounter": {"N": "7"}, "checkpointSubSequenceNumber": {"N": "0"}}
        shop().put_item(TableName=LEASES, Item={name: {"S": text} for name, text in texts.items()} | numbers)
    expected = leases()

    section = Section(lab, LEASE_TITLE)
    section.definitions = APPLICATION + section.definitions
    section.values = {"LEASE_KEY": stuck}
    section.follow(LIST_SHARDS - 1)
    finished = set(json.loads(lab.output))
    section.follow(LIST_SHARDS)
    assert finished & set(json.loads(lab.output)["open"]) == {stuck}
    section.follow(RESET_LEASE)
    assert lab.output == ""
    for shard in (stuck, running[0], "misspelled"):
        section.values = {"LEASE_KEY": shard}
        assert not section.attempt(section.steps[RESET_LEASE - 1], [])
        assert "ConditionalCheckFailed" in lab.output

    expected[stuck]["checkpoint"] = {"S": "TRIM_HORIZON"}
    del expected[stuck]["leaseOwner"]
    assert leases() == expected


if __name__ == "__main__":
    damages = damage_the_table, damage_the_other_znodes_at_once, damage_the_table_without_a_backup
    sys.exit(main(set_up, back_up_zookeeper, change_the_table, *damages, repair_a_lease))
