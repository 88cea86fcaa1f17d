"""Follows docs/operating/three-machines.md from the built packages, and checks the cluster. See lab.py."""

import sys

from lab import (
    CERTS,
    NAME,
    PROGRAMS,
    TABLE,
    Lab,
    Load,
    blocks,
    client,
    key_in,
    main,
    refusal,
    say,
    until,
    zookeeper_mode,
)
from strangers import try_every_port


def check_cluster(lab):
    for server in lab.servers:
        assert server.run("ps -o user:20= -C minidynamo,java").split() == ["minidynamo"] * 2
    assert "CreateTable" in lab.servers[0].run("minidynamo status --check && cat /var/log/minidynamo/audit.log")
    shop = client(key_in("shop.env"))
    backup, *_ = until(lambda: shop.list_backups(TableName=TABLE, BackupType="ALL")["BackupSummaries"], "a backup")
    until(lambda: 7 in {it["recovery_days"] for it in lab.status()["backups"]}, "the default recovery")
    assert "AccessDenied" in refusal(shop.delete_backup, BackupArn=backup["BackupArn"])
    assert "AccessDenied" in refusal(shop.delete_table, TableName=TABLE)
    assert TABLE in lab.type(f""". ./shop.env
        NODE_PATH={PROGRAMS}/node_modules NODE_EXTRA_CA_CERTS={CERTS}/ca.pem node -e '
        const {{ DynamoDB }} = require("@aws-sdk/client-dynamodb");
        new DynamoDB({{ endpoint: "https://{NAME}:8000", region: "local" }}).listTables().then(console.log)'""")


def restart_and_lose_a_machine(lab):
    load, before = Load(), lab.processes()
    say("restarting")
    [restart] = blocks("operating/restarting.md", "sh")
    lab.type(restart)
    assert len(lab.processes() - before) == 6
    load.report("a rolling restart")
    load.stop()

    # The page asks for so many attempts.
    load = Load(attempts=10)
    # The worst one to lose has ZooKeeper's leader.
    [victim] = [server for server in lab.servers if zookeeper_mode(server) == "leader"]
    victim.kill()
    del lab.hosts[victim.address]
    load.report("a dead machine")
    load.stop()


def refuse_package(server, package):
    """A drop-in gives the server a flag that the package's binary refuses. Returns the command that removes it."""
    drop_in, ask = "/etc/systemd/system/minidynamo.service.d/own.conf", "systemctl show -P MainPID minidynamo"
    command = "/usr/bin/minidynamo server --config /etc/minidynamo/minidynamo.toml $FLAGS"
    unit = f'[Service]\nEnvironment="FLAGS=--replace-after 600"\nExecStart=\nExecStart={command}'
    before = server.run(f"mkdir -p $(dirname {drop_in}); echo '{unit}' >{drop_in}; {ask}")
    refused = server.attempt(f"dpkg --no-triggers --force-confold -i {package}")
    assert refused.returncode != 0 and "--replace-after 600 has no unit: add one" in refused.stdout, refused.stdout
    assert server.run(ask) == before
    return f"rm {drop_in}"


def reinstall_and_purge(lab):
    server, pids = lab.servers[0], "systemctl show -P MainPID minidynamo minidynamo-zookeeper"
    before = server.run(pids).split()
    cure = refuse_package(server, "/var/lib/minidynamo-ansible/package.deb")
    server.run(f"{cure}; dpkg --no-triggers --configure minidynamo")
    after = server.run(pids).split()
    assert after[0] not in (before[0], "0") and after[1] == before[1], "only the server restarts"
    server.run("dpkg --no-triggers --purge minidynamo")
    assert not server.attempt("pgrep -x 'minidynamo|java'; find /etc/systemd /usr/bin ! -type d -name 'minid*'").stdout
    server.run("ls /etc/minidynamo/{key.pem,keys.toml} /var/lib/minidynamo/* /var/lib/minidynamo-zookeeper/myid")


if __name__ == "__main__":
    steps = Lab.set_up, check_cluster, Lab.check_second_run, try_every_port, restart_and_lose_a_machine
    sys.exit(main(*steps, reinstall_and_purge, time_limit=780))
