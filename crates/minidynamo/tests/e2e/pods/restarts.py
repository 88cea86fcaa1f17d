"""Pods return with other addresses, and their names follow late. Sound servers stay in the Service."""

from cluster import ENSEMBLE, SERVERS, Cluster, main


def all_at_once(cluster):
    """Each pod gets the address of another one of its kind, so the old names lead to the wrong pods."""
    for names in (SERVERS, ENSEMBLE):
        for name, other in zip(names, names[1:] + names[:1], strict=True):
            cluster.kubelet.next_addresses[f"minidynamo-{name}"] = cluster.pod(other).address
    cluster.kubelet.lose([cluster.pod(it) for it in SERVERS + ENSEMBLE])
    cluster.forget_lost_pods()
    cluster.await_health()
    cluster.writers.check("all at once, with each other's addresses", may_fail=True)


def return_without_names(cluster):
    """All pods are lost. A pod needs its name to become ready, so Kubernetes must publish the name first."""
    cluster.nameless = set(SERVERS + ENSEMBLE)
    cluster.forget_lost_pods()
    cluster.until(lambda: all(cluster.pod(it).is_alive() for it in SERVERS + ENSEMBLE), "the new pods")
    pods = [cluster.pod(it) for it in SERVERS + ENSEMBLE]
    names = {it.host: it.address for it in pods}
    cluster.until(lambda: cluster.names[-1][1] == names, "the endpoints of the headless Services")
    assert not any(it.is_ready for it in pods), "a pod is ready without the others"
    assert not cluster.endpoints

    cluster.nameless = {"server-0"}
    cluster.until(lambda: sorted(cluster.endpoints) == SERVERS[1:], "the servers that have names")
    last = cluster.pod("server-0").container
    cluster.until(lambda: last.get("/health/ready")[0] == 200, "the start of the last server")
    cluster.writers.check("a server has no name", may_fail=True)
    assert not last.passes("readinessProbe"), "a server is ready, although no leader can reach it"
    assert "not caught up" in last.get("/health/caught-up")[1]
    cluster.nameless = set()


def lose_zookeeper_and_then_the_majority(cluster):
    servers = [cluster.pod(it) for it in SERVERS]
    cluster.kubelet.lose([cluster.pod(it) for it in ENSEMBLE])
    cluster.until(lambda: all("datanode: " in it.container.get("/health/ready")[1] for it in servers))
    cluster.writers.check("without ZooKeeper")
    assert all(it.container.passes("readinessProbe") for it in servers)
    last, *others = servers
    cluster.kubelet.lose(others)
    cluster.until(lambda: "no leader" in last.container.get("/health/ready")[1])
    assert last.container.passes("readinessProbe") and "server-0" in cluster.endpoints
    cluster.kubelet.lose([last])
    return_without_names(cluster)
    cluster.await_health()
    cluster.writers.check("all at once, with new addresses", may_fail=True)


def with_late_names():
    cluster = Cluster()
    cluster.name_delay = 8
    cluster.install()
    cluster.run("kubectl -n db rollout restart statefulset")
    cluster.await_health()
    cluster.writers.check("one by one")
    all_at_once(cluster)
    lose_zookeeper_and_then_the_majority(cluster)


if __name__ == "__main__":
    main(with_late_names)
