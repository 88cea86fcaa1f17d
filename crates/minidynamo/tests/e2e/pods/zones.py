"""Where the scheduler puts the pods. A new installation waits for three zones, and a pod can return to its volume."""

import json

from cluster import ENSEMBLE, SERVERS, Cluster, main
from control_plane import add_node

HELM = "helm -n db upgrade --install minidynamo ./chart -f values.yaml"
TEMPLATE = "helm -n db template minidynamo ./chart -f values.yaml --kube-version 1.35.0 | kubectl apply -f -"


def without_containers(nodes):
    cluster = Cluster(nodes, runs_containers=False)
    cluster.run("kubectl create namespace db")
    return cluster


def zones(cluster, kind, count=3):
    """Waits until the scheduler has judged each pod. `-` stands for one that stays Pending."""

    def zone_of(record):
        messages = [it.get("message", "") for it in record["status"].get("conditions", [])]
        is_refused = any("didn't match pod" in it for it in messages)
        return record["spec"].get("nodeName", "-" if is_refused else "?")[0]

    def judged():
        records = [it for name, it in cluster.records().items() if name.startswith(kind)]
        found = "".join(sorted(zone_of(it) for it in records if "deletionTimestamp" not in it["metadata"]))
        return len(found) == count and "?" not in found and found

    return cluster.until(judged, f"the places of {kind}")


def uninstall(cluster):
    cluster.run("helm -n db uninstall minidynamo")
    cluster.until(lambda: not cluster.records(), "the end of all pods")


def each_returns(cluster, names):
    for name in names:
        old = cluster.pod(name)
        cluster.run(f"kubectl -n db delete pod minidynamo-{name}")
        cluster.until(lambda name=name, old=old: cluster.pod(name) is not old, f"the return of {name}")


def a_new_installation_waits_for_its_third_zone():
    cluster = without_containers("a1 a2 a3 b1 b2 c1")
    cluster.run("kubectl taint node c1 node.kubernetes.io/not-ready:NoSchedule")
    cluster.set_values({"zookeeper": {"replicas": 5}})
    assert "set `spread: nodes`" in cluster.run(HELM)
    assert (zones(cluster, "server"), zones(cluster, "zookeeper", 5)) == ("-ab", "-aabb")
    assert "spread: nodes" in cluster.run("kubectl -n db describe pod minidynamo-server-2")
    cluster.until(lambda: cluster.run("kubectl -n db get pvc").count("Bound") == 6, "the volumes")
    uninstall(cluster)
    cluster.refuses(HELM, "spread: nodes")
    cluster.run(f"kubectl -n db delete pvc --all; {HELM}; {HELM}")
    assert zones(cluster, "server") == "-ab"
    cluster.run("kubectl taint node c1 node.kubernetes.io/not-ready-")
    cluster.until(cluster.is_settled)
    assert (zones(cluster, "server"), zones(cluster, "zookeeper", 5)) == ("abc", "aabbc")


def volumes_in_two_zones_are_found_again():
    cluster = without_containers("a1 a2 b1")
    cluster.run(f"{HELM} --set spread=nodes --wait")
    cluster.run("deploy")
    add_node("c1")
    each_returns(cluster, SERVERS + ENSEMBLE)
    for install in [HELM, TEMPLATE]:
        uninstall(cluster)
        cluster.run(install)
        cluster.until(cluster.is_settled)
        assert (zones(cluster, "server"), zones(cluster, "zookeeper")) == ("aab", "aab")


def six_servers_return_while_a_zone_is_lost():
    cluster = without_containers("a1 a2 a3 a4 b1 b2 c1 c2")
    cluster.set_values({"spread": "three-zones", "server": {"replicas": 6}})
    cluster.run(TEMPLATE)
    cluster.until(cluster.is_settled)
    assert (zones(cluster, "server", 6), zones(cluster, "zookeeper")) == ("aabbcc", "abc")
    cluster.turn_off("c1", "c2")
    cluster.run("kubectl delete node c1 c2")
    cluster.forget_lost_pods()
    running = [it for it in cluster.kubelet.pods.values() if it.is_alive()]
    assert len(running) == 4 + 2
    each_returns(cluster, [it.name.removeprefix("minidynamo-") for it in running])


def status_names_a_zone_with_a_majority():
    cluster = Cluster("a1 a2 b1")
    cluster.run(f"kubectl create namespace db; {TEMPLATE}")
    cluster.run('minidynamo certs create certs --hosts "$HOSTS"; push')
    cluster.until(lambda: cluster.attempt("db create-table orders --key id:S --if-not-exists")[0] == 0, "a table")
    cluster.await_health()
    nodes = json.loads(cluster.run("db list-nodes --output json"))["nodes"]
    expected = {f"{it.host}:7500": it.node[0] for it in map(cluster.pod, SERVERS)}
    assert {it["address"]: it["zone"] for it in nodes} == expected, nodes
    assert "would not survive the loss of one zone: all data nodes are in a, b" in cluster.run("db status --check")
    assert 'minidynamo_tables_in_one_zone{part="router"} 1' in cluster.pod("server-0").container.get("/metrics")[1]


if __name__ == "__main__":
    main(
        a_new_installation_waits_for_its_third_zone,
        volumes_in_two_zones_are_found_again,
        six_servers_return_while_a_zone_is_lost,
        status_names_a_zone_with_a_majority,
    )
