"""Follows docs/operating/disk-encryption.md: a virtual machine with LUKS replaces a server. See lab.py."""

import sys

import virtual_machine
from lab import CERTS, SERVERS, TABLE, Lab, Load, client, key_in, main, say, until
from recovery_page import Section
from virtual_machine import DATA_DISK, VirtualMachine

TITLE = "Converting a cluster to LUKS"
OLD, NEW = SERVERS[0], "10.0.0.5"
MOUNT = "/var/lib/minidynamo"
# The numbers of steps.
ENCRYPT, UNLOCK_AT_BOOT, CHECK_MOUNT = 2, 3, 4


def leave_out_the_backups(lab: Lab) -> None:
    """The virtual machine does not share the others' folder."""
    del lab.settings["backup"]


def prepare_the_disks(lab: Lab) -> None:
    new = lab.machines[NEW] = VirtualMachine(NEW)
    new.boot()
    section = Section(lab, TITLE, machine=new)
    section.values = {"/dev/sdb": DATA_DISK}
    section.follow(UNLOCK_AT_BOOT)
    new.reboot()
    section.follow(CHECK_MOUNT)


def replace_the_server(lab: Lab) -> None:
    load, section = Load(), Section(lab, TITLE)
    lab.hosts.update(section.hosts())
    section.done = CHECK_MOUNT
    section.follow()
    del lab.hosts[OLD]
    lab.machines.pop(OLD).kill()
    load.report("a conversion to LUKS")
    load.stop()

    new, item = lab.machines[NEW], load.confirmed[-1]
    until(lambda: new.attempt(f"sync; grep -rq {item} {MOUNT}").returncode == 0, "the item in the files")
    # With a file that it can't read, grep exits with 2.
    lab.type(f'grep -q {item} {new.disk}/data {new.disk}/system || code=$?; test "$code" = 1')


def encrypt_again_by_mistake(lab: Lab) -> None:
    """The disk's key must survive that. Only the next boot would show its loss."""
    new = lab.machines[NEW]
    section = Section(lab, TITLE, machine=new)
    section.values = {"/dev/sdb": DATA_DISK}
    assert not section.attempt(section.steps[ENCRYPT - 1], [])

    load = Load(attempts=10)
    say("the power fails")
    new.kill()
    new.boot()
    await_all_replicas(lab)
    load.report("a power cut")
    load.stop()


def await_all_replicas(lab: Lab) -> None:
    until(lambda: not any(map(lab.status().get, ("down_nodes", "under_replicated_shards", "behind_replicas"))))


def lock_the_disk(lab: Lab) -> None:
    """The page's last settings. Only one machine has a data disk here."""
    lab.settings["dynamodb"]["encrypted_disks"] = True
    lab.hosts[NEW]["minidynamo_settings"] = lab.settings | {"server": {"data_mount": MOUNT}}
    lab.type(f"minidynamo key create admin --rights admin --certs {CERTS} >admin.env")
    lab.play()
    changed = client(key_in("admin.env")).update_table(TableName=TABLE, SSESpecification={"Enabled": True})
    assert changed["TableDescription"]["SSEDescription"]["Status"] == "ENABLED"

    new = lab.machines[NEW]
    new.run(f"systemctl stop minidynamo && umount {MOUNT} && systemctl mask --runtime var-lib-minidynamo.mount")
    new.attempt("systemctl start --no-block minidynamo")
    until(lambda: "no disk is mounted" in new.run("journalctl --boot --unit minidynamo"), "the refusal")
    assert new.run(f"ls -A {MOUNT}") == ""
    new.reboot()
    await_all_replicas(lab)


if __name__ == "__main__":
    if lack := virtual_machine.lack():
        print(f"a virtual machine can't boot here: it needs {lack}")
        sys.exit(77)
    steps = prepare_the_disks, replace_the_server, encrypt_again_by_mistake, lock_the_disk
    sys.exit(main(leave_out_the_backups, Lab.set_up, *steps))
