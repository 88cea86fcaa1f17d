"""Installs and changes the chart on a real control plane. No container runs, so the tests report the pods' states."""

import itertools

import pytest
from control_plane import ZONE, add_node, control_plane, create, evict, get, kubectl, report, wait_for
from programs import CHART, EVERYTHING, Refused, run

NUMBERS = itertools.count(1)
SERVERS = [f"minidynamo-server-{number}" for number in range(3)]
ENSEMBLE = [f"minidynamo-zookeeper-{number}" for number in range(3)]


@pytest.fixture(scope="module")
def cluster(home):
    with control_plane(home):
        yield


@pytest.fixture(autouse=True)
def namespace(cluster):
    """Enforces the level `restricted`. Most nodes are in one zone, so that pods don't spread by chance."""
    name = str(next(NUMBERS))
    create("Namespace", name, {"pod-security.kubernetes.io/enforce": "restricted"})
    kubectl("config", "set-context", "--current", f"--namespace={name}")
    for number, zone in enumerate("abcaa" if name == "1" else "aaaa"):
        add_node(f"{zone}-{name}-{number}", zone)
    return name


def install(*options, release="minidynamo"):
    return run("helm", "upgrade", "--install", release, CHART, *options)


def pods():
    return {pod["metadata"]["name"]: pod for pod in get("pods")["items"]}


def wait_until_placed(names):
    wait_for(lambda: all("nodeName" in pod["spec"] for pod in get("pods", *names)["items"]))


def stopping():
    return [name for name, pod in pods().items() if "deletionTimestamp" in pod["metadata"]]


def start(*options, ready=True):
    install(*options)
    wait_until_placed(SERVERS + ENSEMBLE)
    for pod in SERVERS + ENSEMBLE:
        report(pod, ready)


def endpoints(service):
    slices = get("endpointslices", f"--selector=kubernetes.io/service-name={service}")["items"]
    return {it["targetRef"]["name"]: it["conditions"]["ready"] for part in slices for it in part["endpoints"] or []}


def test_pods_get_zones_and_names_before_any_is_ready():
    start(ready=False)
    wait_for(lambda: endpoints("minidynamo-server") == dict.fromkeys(SERVERS, True))
    wait_for(lambda: endpoints("minidynamo-zookeeper") == dict.fromkeys(ENSEMBLE, True))
    wait_for(lambda: endpoints("minidynamo-api") == dict.fromkeys(SERVERS, False))
    found = pods()
    for names in [SERVERS, ENSEMBLE]:
        assert sorted(found[name]["spec"]["nodeName"][0] for name in names) == ["a", "b", "c"]
    for pod in map(found.get, SERVERS):
        [zone] = [it for it in pod["spec"]["containers"][0]["env"] if it["name"] == "MINIDYNAMO_ZONE"]
        assert zone["valueFrom"]["fieldRef"]["fieldPath"] == f"metadata.labels['{ZONE}']"
        assert pod["metadata"]["labels"].get(ZONE) == pod["spec"]["nodeName"][0], pod["metadata"]["labels"]


def test_an_upgrade_waits_for_each_server_and_leaves_zookeeper_alone():
    start()
    install("--set=image.tag=next")
    for done, pod in enumerate(reversed(SERVERS), 1):
        assert wait_for(stopping) == [pod]
        kubectl("delete", "pod", pod, "--force")
        wait_until_placed(SERVERS)
        kubectl("wait", "statefulset/minidynamo-server", f"--for=jsonpath={{.status.updatedReplicas}}={done}")
        assert not stopping()
        report(pod, True)
    kubectl("rollout", "status", "statefulset/minidynamo-server")
    assert {get("pod", pod)["spec"]["containers"][0]["image"] for pod in SERVERS} == {"minidynamo:next"}


def test_evictions_take_one_pod_of_each_kind(namespace):
    start()
    wait_for(lambda: [it["status"]["disruptionsAllowed"] for it in get("poddisruptionbudgets")["items"]] == [1, 1])
    for first, second, _ in [SERVERS, ENSEMBLE]:
        evict(namespace, first)
        with pytest.raises(Refused, match="disruption budget"):
            evict(namespace, second)


def test_servers_leave_one_at_a_time_and_their_volumes_stay():
    start("--set=spread=nodes")
    install("--set=spread=nodes,server.replicas=5")
    wait_until_placed(["minidynamo-server-3", "minidynamo-server-4"])
    assert len({pod["spec"]["nodeName"] for name, pod in pods().items() if "server" in name}) == 5
    with pytest.raises(Refused, match="would fall from 5 to 3"):
        install("--set=spread=nodes")
    install("--set=spread=nodes,server.replicas=4")
    assert wait_for(stopping) == ["minidynamo-server-4"]
    run("helm", "uninstall", "minidynamo")
    claims = [claim["metadata"] for claim in get("persistentvolumeclaims")["items"]]
    assert [it.keys() & {"deletionTimestamp", "ownerReferences"} for it in claims] == [set()] * 8


def test_the_ensemble_cannot_change():
    install()
    for change in ["zookeeper.replicas=5", "zookeeper.external=zk.example:2281"]:
        with pytest.raises(Refused, match="two ensembles"):
            install("--set", change)


def test_the_size_of_volumes_changes_without_a_restart():
    start()
    kubectl("delete", "statefulset", "minidynamo-server", "--cascade=orphan")
    install("--set=server.storage.size=100Gi")
    kubectl("rollout", "status", "statefulset/minidynamo-server")
    assert not stopping()


def test_all_options_and_the_longest_name_pass_the_restricted_level():
    # This stands in for the Prometheus Operator's definition, and accepts any fields.
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    monitors = {
        "group": "monitoring.coreos.com",
        "scope": "Namespaced",
        "names": {"kind": "ServiceMonitor", "plural": "servicemonitors"},
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
    }
    name = "servicemonitors.monitoring.coreos.com"
    create("CustomResourceDefinition", name, version="apiextensions.k8s.io/v1", spec=monitors)
    wait_for(lambda: get(name))
    install(EVERYTHING, release="1" * 53)
    kubectl("create", "job", "backup", f"--from={kubectl('get', 'cronjobs', '--output=name').strip()}")
    wait_for(lambda: len(pods()) == 3 + 5 + 1)
    with pytest.raises(Refused, match='violates PodSecurity "restricted'):
        kubectl("run", "unrestricted", "--image=minidynamo")
