"""Loses two machines after the third has been off, and follows docs/operating/lost-machines.md. See lab.py."""

import re
import sys

from disasters import await_backup, items, leave_out_the_balancer, replace_machines, set_up, shop, written
from lab import SERVERS, TABLE, Lab, main, until
from recovery_page import Section

LATER = {f"later-{number}" for number in range(20)}


def fall_behind(lab: Lab) -> None:
    await_backup(lab)
    until(lambda: lab.status()["behind_replicas"] == 0)
    lab.machines[SERVERS[2]].kill()
    for name in LATER:
        shop(SERVERS[0]).put_item(TableName=TABLE, Item={"id": {"S": name}})
    await_backup(lab)


def lose_the_others(lab: Lab) -> None:
    section = Section(lab, "Two machines are lost")
    replace_machines(lab, section)
    lab.boot(SERVERS[2])
    refusal = lab.fails("apply -e rejoin_zookeeper=true")
    for words in "has newer writes", "its history in the backup store ends at", f"the data on {SERVERS[2]}:7500 is":
        assert words in refusal, refusal
    assert not section.attempt(section.steps[2], printed := [])
    assert "is now shard" not in "".join(printed), printed

    [restore] = set(re.findall(r"`(minidynamo restore --at [^`]+)`", refusal))
    lab.play("apply -e rejoin_zookeeper=true -e accept_older_data=true")
    accepting, printed = section.steps[2].replace(" --from ", " --accept-older-data --from "), []
    until(lambda: section.attempt(accepting, printed), "the recovery")
    lab.play()
    assert items(ConsistentRead=True) == written
    lab.db(restore.removeprefix("minidynamo "))
    restored = shop().scan(TableName=f"{TABLE}-restored", ConsistentRead=True)["Items"]
    assert {item["id"]["S"] for item in restored} == written | LATER


if __name__ == "__main__":
    sys.exit(main(leave_out_the_balancer, set_up, fall_behind, lose_the_others, time_limit=780))
