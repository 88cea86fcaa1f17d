"""Upgrades from the last release's chart and binary, and goes back. scripts/upgrade builds that binary."""

import os
import shutil

from cluster import FOLDER, ROOT, SERVERS, SITE, Cluster, main
from machines import shell

GIT = shutil.which("git", path=os.environ["PATH"].removeprefix(f"{SITE}/bin:"))
OLD_TAG = {"image": {"tag": "old"}}
NEW_TAG = {"image": {"tag": "new"}}
OLD_UPGRADES = (ROOT / "docs/reference/old-upgrades.md").read_text()


def way_back(release):
    return {"server": {"env": {"MINIDYNAMO_COMPATIBLE_WITH": release}}}


def with_old_binary():
    cluster = Cluster()
    shell(f"install -D {os.environ['MINIDYNAMO_LAST_RELEASE']} {SITE}/images/old/minidynamo")
    cluster.set_values(OLD_TAG)
    return cluster


def with_old_chart():
    """The new chart is beside it, as `new-chart`."""
    cluster = with_old_binary()
    commit = (ROOT / "scripts/last-release").read_text().strip()
    shell(f"""cd {FOLDER}; mv chart new-chart; mkdir chart
        {GIT} -c safe.directory={ROOT} -C {ROOT} archive {commit}:deploy/helm | tar -x -C chart""")
    return cluster


def releases(cluster):
    return [cluster.run(f"kubectl -n db exec minidynamo-{it} -- minidynamo --version").split()[1] for it in SERVERS]


def by_the_page():
    cluster = with_old_chart().install()
    cluster.run("rm -r chart; mv new-chart chart")
    cluster.set_values(NEW_TAG)
    cluster.section("Upgrading").follow(5)
    cluster.writers.check("upgraded")
    page = cluster.section("Going back")
    page.follow(1)
    cluster.set_values(OLD_TAG)
    page.follow()
    cluster.writers.check("gone back")

    cluster.set_values(NEW_TAG | way_back(None))
    cluster.run("deploy")
    cluster.await_health()
    assert "go back" not in cluster.run("db status")
    cluster.writers.check("upgraded for good")


def with_reused_values_and_a_rollback():
    cluster = with_old_chart().install()
    old = releases(cluster)
    values = "image.tag=new --set-string server.env.MINIDYNAMO_COMPATIBLE_WITH=" + old[0]
    upgrade = f"helm -n db upgrade minidynamo ./new-chart --reuse-values --wait --timeout 10m --set {values}"
    cluster.refuses(upgrade, "stopWaitMinutes is still 1440")
    cluster.run(f"{upgrade} --set stopWaitMinutes=600")
    cluster.await_health()
    assert not set(releases(cluster)) & set(old)
    cluster.run("helm -n db rollback minidynamo --wait --timeout 10m")
    cluster.await_health()
    assert releases(cluster) == old
    cluster.writers.check("rolled back")


def the_new_chart_with_the_old_binary_and_with_both():
    cluster = with_old_binary().install()
    old = releases(cluster)[0]
    cluster.kubelet.unpullable.add((cluster.pod("server-1").node, "registry.example.com/minidynamo:new"))
    cluster.set_values(NEW_TAG | way_back(old))
    # The hook's pod could land on that node.
    cluster.run("helm -n db upgrade minidynamo ./chart -f values.yaml --no-hooks")
    cluster.until(lambda: cluster.pod("server-1").spec["containers"][0]["image"].endswith(":new"), "the second pod")
    cluster.writers.check("both releases")
    cluster.set_values(OLD_TAG)
    deploy = cluster.start("deploy")
    cluster.await_waiting("server-2", "server-1.* does not answer")
    cluster.run("kubectl -n db delete pod minidynamo-server-1")
    cluster.succeed(deploy)
    assert releases(cluster) == [old] * 3
    cluster.writers.check("gone back halfway")


def an_unfinished_upgrade_needs_a_cold_one():
    cluster = with_old_chart()
    cluster.set_values(way_back("0.6.0"))
    cluster.install()
    pods = [cluster.pod(it) for it in SERVERS]
    cluster.run("rm -r chart; mv new-chart chart")
    cluster.set_values(NEW_TAG | way_back(None))
    cluster.refuses("deploy", "runs with MINIDYNAMO_COMPATIBLE_WITH=0.6.0")
    cluster.run("kubectl -n db label --overwrite statefulset minidynamo-server app.kubernetes.io/version=0.6.0")
    cluster.refuses("deploy", "servers run from the chart 0.6.0")
    cluster.writers.check("Helm has refused")
    assert not any(it.deleted.is_set() for it in pods)

    cluster.section("On Kubernetes", OLD_UPGRADES).follow()
    cluster.writers.check("upgraded with all servers stopped", may_fail=True)


if __name__ == "__main__":
    main(
        by_the_page,
        with_reused_values_and_a_rollback,
        the_new_chart_with_the_old_binary_and_with_both,
        an_unfinished_upgrade_needs_a_cold_one,
    )
