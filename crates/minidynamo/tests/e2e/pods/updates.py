"""An update takes no majority away, and each one ends: also one that mends, a restart of all pods, and uninstalling."""

from cluster import ENSEMBLE, SERVERS, SITE, Cluster, main
from machines import shell as run_shell

HELM = "helm -n db upgrade minidynamo ./chart -f values.yaml"


def of_a_sound_cluster_and_beside_a_lost_node():
    cluster = Cluster().install()
    cluster.set_values({"image": {"tag": "next"}, "zookeeper": {"image": {"tag": "next"}}})
    cluster.run("deploy")
    cluster.await_health()
    assert all(cluster.pod(it).container.spec["image"].endswith(":next") for it in SERVERS + ENSEMBLE)
    cluster.writers.check("all pods have restarted")

    node = cluster.pod("server-0").node
    cluster.turn_off(node)
    cluster.writers.check("a node is off", may_fail=True)
    cluster.set_values({"server": {"settings": {"slow-requests": "100ms"}}})
    shell = cluster.start("deploy")
    cluster.await_waiting("server-2", "server-0.* does not answer")
    cluster.writers.check("the update waits")
    assert shell.poll() is None and list(cluster.endpoints) == ["server-1"]
    cluster.turn_on(node)
    cluster.succeed(shell)
    cluster.writers.check("the update has ended")


def back_from_an_image_that_one_node_cannot_pull():
    cluster = Cluster().install()
    ensemble = [cluster.pod(it) for it in ENSEMBLE]
    cluster.kubelet.unpullable.add((cluster.pod("server-1").node, "registry.example.com/minidynamo:next"))
    cluster.set_values({"image": {"tag": "next"}})
    # The hook's pod could land on that node.
    cluster.run(f"{HELM} --no-hooks")
    cluster.until(lambda: cluster.pod("server-1").spec["containers"][0]["image"].endswith(":next"), "the second pod")
    shell = cluster.start("helm -n db rollback minidynamo --wait --timeout 10m")
    cluster.await_waiting("server-2", "server-1.* does not answer")
    cluster.writers.check("the way back waits")
    cluster.run("kubectl -n db delete pod minidynamo-server-1")
    cluster.succeed(shell)
    cluster.await_health()
    cluster.writers.check("the old image runs")
    assert not any(it.deleted.is_set() for it in ensemble), "the servers' image has restarted ZooKeeper"


def that_mend_a_broken_cluster():
    cluster = Cluster().install()
    cluster.may_crash = True
    run_shell(f"install -D /bin/false {SITE}/images/broken/minidynamo")

    def deploy_without_waiting(tag):
        cluster.set_values({"image": {"tag": tag}})
        cluster.run(f"{HELM} --no-hooks" if tag == "broken" else HELM)

    deploy_without_waiting("broken")
    cluster.until(lambda: cluster.kubelet.crashes, "a crash")
    deploy_without_waiting("first")
    cluster.await_health()
    cluster.writers.check("Kubernetes has replaced the only broken pod")

    deploy_without_waiting("broken")
    cluster.run("kubectl -n db delete pod --selector app.kubernetes.io/component=server")
    cluster.until(lambda: not cluster.endpoints, "an empty Service")
    deploy_without_waiting("first")
    cluster.run("kubectl -n db delete pod minidynamo-server-0 minidynamo-server-1")
    cluster.await_health()
    cluster.writers.check("all pods were broken", may_fail=True)


def that_mend_the_first_server():
    """The update begins with the last server, which waits for the first."""
    cluster = Cluster().install()
    first = cluster.pod("server-0")
    cluster.kubelet.unpullable.add((first.node, first.container.spec["image"]))
    cluster.run("kubectl -n db delete pod minidynamo-server-0")
    cluster.until(lambda: cluster.pod("server-0") is not first, "a pod that can't start")
    cluster.set_values({"image": {"tag": "next"}})
    shell = cluster.start("deploy")
    cluster.await_waiting("server-2", "server-0.* does not answer")
    cluster.run("kubectl -n db delete pod minidynamo-server-0")
    cluster.succeed(shell)
    cluster.await_health()
    cluster.writers.check("the deleted pod has got the new image")


def beside_a_drain_that_waits():
    cluster = Cluster().install()
    cluster.cut_off("server-0")
    cluster.writers.check("a server is cut off", may_fail=True)
    node, sound = cluster.pod("server-1").node, cluster.pod("server-2")
    drain = cluster.start(f"kubectl drain {node} --delete-emptydir-data")
    cluster.await_waiting("server-1")
    cluster.set_values({"image": {"tag": "next"}})
    cluster.until(lambda: cluster.attempt(f"{HELM} --dry-run=server")[0] != 0, "Helm's refusal")
    cluster.refuses("deploy", "manualUpdates")
    cluster.run(f"{HELM} --set manualUpdates=true; kubectl -n db delete pod minidynamo-server-0")
    cluster.succeed(drain)
    assert sound.is_alive() and cluster.pod("server-0").container.spec["image"].endswith(":next")
    cluster.run(f"kubectl uncordon {node}; deploy")
    cluster.await_health()
    assert cluster.pod("server-2").container.spec["image"].endswith(":next")
    cluster.writers.check("the drain and the update have ended")


def with_refused_settings():
    cluster = Cluster().install()
    cluster.kubelet.serve_logs()
    pods = [cluster.pod(it) for it in SERVERS + ENSEMBLE]
    objects = "kubectl -n db get statefulsets,configmaps -o jsonpath='{.items[*].spec}{.items[*].data}'"
    before = cluster.run(objects)

    cluster.set_values({"server": {"settings": {"request-memory": "1MiB"}}, "zookeeper": {"image": {"tag": "next"}}})
    cluster.refuses("deploy", "--request-memory 1MiB has no room")

    def set_policy(action):
        deny = {"Statement": {"Effect": "Deny", "Action": action, "Resource": "*"}}
        trust = {"Statement": {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"AWS": "*"}}}
        roles = {"shop": {"policies": ["deny.json"], "trust": "trust.json"}}
        cluster.set_values({"access": {"files": {"deny.json": deny, "trust.json": trust}, "roles": roles}})

    keys = "certs/cluster/keys.toml"
    cluster.run(f"""sed -i '1i include = "roles.toml"' {keys}
        grep -q ^token_secret {keys} || sed -i '1i token_secret = "a dummy secret of this test"' {keys}
        kubectl -n db create secret generic next-certs --from-file=certs/cluster""")
    cluster.set_values({"server": {"settings": {"request-memory": None}}, "certsSecret": "next-certs"})
    set_policy("dynamodb:Scna")
    cluster.refuses("deploy", "`dynamodb:Scna` is no action")
    assert cluster.run(objects) == before and not any(it.deleted.is_set() for it in pods)
    cluster.writers.check("Helm has refused")

    set_policy("dynamodb:Scan")
    assert "minidynamo-check" not in cluster.run(f"{HELM}; kubectl -n db get jobs,configmaps")


def of_pods_that_do_not_wait():
    cluster = Cluster()
    cluster.set_values({"stopWaitMinutes": 0})
    cluster.install()
    pods = [cluster.pod(it) for it in SERVERS]
    cluster.cut_off("server-0")
    cluster.writers.check("a server is cut off", may_fail=True)
    cluster.set_values({"stopWaitMinutes": None})
    cluster.refuses("deploy", "pre-upgrade hooks failed")
    assert "don't stop now" in cluster.run("kubectl -n db logs job/minidynamo-check --all-containers")
    assert all(it.is_alive() for it in pods)
    cluster.cut_off("server-0", works=True)
    cluster.avoided.add(pods[0].address)
    cluster.await_health()
    cluster.writers.check("Helm has refused")
    cluster.run("deploy")
    cluster.await_health()
    cluster.writers.check("the pods wait again")


def stops_of_all_pods_end():
    cluster = Cluster().install()
    cluster.run("kubectl -n db delete pod --all")
    cluster.await_health()
    cluster.writers.check("all pods have restarted", may_fail=True)

    node = cluster.pod("server-0").node
    cluster.turn_off(node)
    running = [it for it in map(cluster.pod, SERVERS + ENSEMBLE) if it.is_alive()]
    cluster.run(f"kubectl -n db delete pod {' '.join(it.name for it in running)}")
    cluster.writers.check("all have restarted beside a lost node", may_fail=True)

    cluster.run("helm -n db uninstall minidynamo")
    cluster.until(lambda: not any(it.is_alive() for it in cluster.kubelet.pods.values()), "the end of all pods")
    cluster.turn_on(node)
    cluster.run("deploy")
    cluster.await_health()
    cluster.writers.check("a cold start on the old volumes", may_fail=True)


if __name__ == "__main__":
    main(
        of_a_sound_cluster_and_beside_a_lost_node,
        back_from_an_image_that_one_node_cannot_pull,
        that_mend_a_broken_cluster,
        that_mend_the_first_server,
        beside_a_drain_that_waits,
        with_refused_settings,
        of_pods_that_do_not_wait,
        stops_of_all_pods_end,
    )
