"""Builds a cluster of the last release by hand. The collection adopts it, upgrades it and goes back.

See lab.py. scripts/upgrade builds the last release.
"""

import re
import sys
from unittest.mock import patch

from changes import play_under_load
from check import refuse_package
from lab import BALANCER, ROOT, SERVERS, SITE, STORE, TABLE, Lab, main, say, until

COMMIT = (ROOT / "scripts/last-release").read_text().strip()
OLD_BINARY, OLD = ROOT / "target/releases" / COMMIT, SITE / "old"
# The page of release 0.4.0 is the last one that sets up the machines without the collection.
PAGE = "a4e571df83a75df92aa18f1abdf67cc92bb6d866:docs/operating/three-machines.md"


def set_up_by_hand(lab, variables=""):
    say("setting up the last release by hand")
    # Its package has its own units.
    source = SITE / "old-source"
    lab.type(f"""git -c safe.directory='*' clone -q --shared --no-checkout '{ROOT}' {source}
        git -C {source} checkout -q {COMMIT}""")
    lab.pack(OLD_BINARY, OLD, source)
    (OLD / "minidynamo").symlink_to(OLD_BINARY)
    lab.boot(*SERVERS, BALANCER)
    page = lab.type(f"git -c safe.directory='*' -C '{ROOT}' show {PAGE}")
    steps = re.findall(r"```sh\n(.*?)```", page.partition("\n## 7.")[0], re.DOTALL)
    steps.insert(2, f"""printf '%s\\n' MINIDYNAMO_BACKUP_STORE={STORE} {variables} >backups.env
        ssh root@$M1 chown minidynamo: /var/backups/minidynamo\n""")
    # The machines have this computer's Java, which may be from another package.
    lab.type(f"""cd {OLD}; PATH={OLD}:$PATH\n{"".join(steps).replace(" default-jre-headless", "")}
        db create-table {TABLE} --key id:S; cp -r certs shop.env ~
        ansible-galaxy collection install ~/minidynamo-cluster-*.tar.gz""")


def check_release(lab, package):
    assert {server.run("minidynamo --version").split()[1] for server in lab.servers} == {package.name.split("_")[1]}


def recovery_periods(lab):
    return {it["recovery_days"] for it in lab.status()["backups"]} - {None}


def refuse_settings(lab):
    """The last release takes these settings. Only the last machine has them, and ZooKeeper would restart too."""
    server = lab.servers[-1]
    lab.type(f"scp -q {lab.package} root@{server.address}:/var/new.deb")
    cure = refuse_package(server, "/var/new.deb")
    server.run("systemctl restart minidynamo")
    until(lambda: server.attempt("curl -fs http://127.0.0.1:7480/health/caught-up").returncode == 0, "the old binary")
    lab.type(f"scp -q {OLD}/*.deb root@{server.address}:/var/old.deb")
    server.run("dpkg --no-triggers --force-confold -i /var/old.deb; ! ls -d /usr/lib/minidynamo")
    lab.refuses("--replace-after 600 has no unit: add one")
    server.run(f"{cure}; systemctl daemon-reload")


def adopt(lab):
    with patch.dict(lab.settings, clear=True):
        lab.refuses("the inventory lacks backup.store")
    play_under_load(lab, "an adoption with an upgrade")
    check_release(lab, lab.package)
    assert lab.status()["upgrade"] == "reversible"
    assert not recovery_periods(lab)
    assert lab.machines[BALANCER].run("grep -c '^listen minidynamo' /etc/haproxy/haproxy.cfg") == "1\n"


def go_back(lab):
    [old] = OLD.glob("*.deb")
    with patch.dict(lab.variables, minidynamo_package=str(old)):
        with patch.dict(lab.settings, server={"of_a_later_release": True}):
            lab.refuses("would not start with these settings")
        play_under_load(lab, "the way back")
        check_release(lab, old)
        lab.check_second_run()


def upgrade_for_good(lab):
    play_under_load(lab, "an upgrade")
    play_under_load(lab, "the end of the upgrade", "apply -e finish_upgrade=true")
    assert lab.status()["upgrade"] == "finished"
    until(lambda: recovery_periods(lab) == {7}, "the default recovery")
    with patch.dict(lab.variables, minidynamo_package=str(next(OLD.glob("*.deb")))):
        lab.refuses("is closed")


def with_last_release(*steps):
    if not OLD_BINARY.exists():
        print("it needs the last release, which scripts/upgrade builds")
        return 77
    return main(*steps)


if __name__ == "__main__":
    steps = set_up_by_hand, refuse_settings, adopt, go_back, upgrade_for_good
    sys.exit(with_last_release(*steps, Lab.check_second_run))
