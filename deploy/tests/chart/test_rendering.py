"""What the chart renders and refuses without a cluster."""

import json
import re
import tomllib

import pytest
import yaml
from programs import CHART, EVERYTHING, ROOT, Refused, run


def render(*options, release="minidynamo", values=None):
    command = ["helm", "template", release, CHART, "--namespace=db", "--kube-version=1.35.0", "--values=-"]
    objects = yaml.safe_load_all(run(*command, *options, stdin=json.dumps(values or {})))
    return {(it["kind"], it["metadata"]["name"]): it for it in objects if it}


def server(objects):
    return objects["StatefulSet", "minidynamo-server"]["spec"]["template"]


@pytest.mark.parametrize("options", [[], [EVERYTHING]])
def test_lint_finds_nothing(options):
    assert "0 chart(s) failed" in run("helm", "lint", "--strict", CHART, *options)


def test_the_versions_are_cargos():
    version = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
    chart = yaml.safe_load((CHART / "Chart.yaml").read_text())
    assert (chart["version"], chart["appVersion"]) == (version, version)


@pytest.mark.parametrize(
    ("setting", "named"),
    [
        ("replicaCount=5", "replicaCount"),
        ("spread=racks", "spread"),
        ("stopWaitMinutes=-1", "stopWaitMinutes"),
        ("stopWaitMinutes=1h", "stopWaitMinutes"),
        ("prometheusRule.enabled=yes", "enabled"),
        ("clusterDomain=a b", "clusterDomain"),
        ("certsSecret=My_Certs", "certsSecret"),
        ("access.files.roles\\.toml.a=b", "roles.toml"),
        ("access.files.a\\.json=allow", "a.json"),
        ("access.roles.a.rights=read", "trust"),
        ("access.roles.a.trust=t.json", "policies"),
        ("access.roles.a.trust=t.json,access.roles.a.rights=operator", "rights"),
        ("access.issuers[0].url=https://a.example", "audiences"),
        ("access.issuers[0].url=http://a.example,access.issuers[0].audiences[0]=a", "url"),
        ("image.repository=minidynamo:1", "repository"),
        ("podSecurityContext.runAsUser=0", "runAsUser"),
        ("podSecurityContext.fsGroup=null", "fsGroup"),
        ("server.replicas=2", "replicas"),
        ("server.zone=eu west", "zone"),
        ("server.memory=1023Mi", "memory"),
        ("server.memory=null", "memory"),
        ("server.servingProbe=yes", "servingProbe"),
        ("server.cpu=fast", "cpu"),
        ("server.storage.size=500Mi", "size"),
        ("server.settings.default-replicas=5", "replicas"),
        ("server.settings.cache-memory=1Gi", "cache-memory"),
        ("server.settings.backup-keep=30", "backup-keep"),
        ("server.settings.new-chroot=true", "new-chroot"),
        ("server.settings.data-dir=/tmp", "data-dir"),
        ("server.settings.moved-data-dir=true", "moved-data-dir"),
        ("server.settings.zookeeper-plaintext=true", "external"),
        ("server.env.MINIDYNAMO_ZONE=a", "MINIDYNAMO_ZONE"),
        ("server.podLabels.team=a b", "team"),
        ("server.volumes[0].name=data", "volumes"),
        ("server.volumeMounts[0].name=a,server.volumeMounts[0].mountPath=/var/lib/minidynamo/data", "mountPath"),
        ("serviceMonitor.cluster=$1", "cluster"),
        ("zookeeper.replicas=4", "replicas"),
        ("zookeeper.memory=64Mi", "memory"),
        ("zookeeper.image.tag=", "tag"),
        ("zookeeper.external=https://zk:2281", "external"),
        ("backups.store=file:///backups", "store"),
        ("backups.store=s3://key:secret@bucket", "store"),
        ("backups.store=s3://bucket,backups.claim=share", "claim"),
        ("backups.claim=share,backups.keysSecret=My_Keys", "keysSecret"),
        ("server.settings.backup-accept-plain-until=2027-03-01 14:30", "backup-accept-plain-until"),
        ("backups.schedule=@daily", "store"),
        ("backups.claim=share,backups.schedule=nightly", "schedule"),
    ],
)
def test_the_schema_refuses(setting, named):
    with pytest.raises(Refused, match=f"(?s)specifications of the schema.*{named}"):
        render("--set", setting)


def test_a_fourth_server_needs_its_real_zone():
    old = ["--set=server.replicas=4", "--kube-version=1.34.1-eks-1"]
    with pytest.raises(Refused, match="only from Kubernetes 1.35"):
        render(*old)
    assert "topology.kubernetes.io/zone" not in json.dumps(server(render(*old, "--set=spread=nodes")))


def test_a_region_replaces_the_zones_of_its_nodes() -> None:
    region = ["--set=server.zone=eu-west-1,server.replicas=4", "--kube-version=1.34.1"]
    with pytest.raises(Refused, match="the ensemble that all share"):
        render(*region)
    rendered = render(*region, "--set=zookeeper.external=zk1:2281/minidynamo")
    pod = rendered["StatefulSet", "minidynamo-server"]["spec"]["template"]["spec"]
    assert [it.get("value") for it in pod["containers"][0]["env"] if it["name"] == "MINIDYNAMO_ZONE"] == ["eu-west-1"]
    assert "topology.kubernetes.io/zone" in json.dumps(pod["affinity"])


@pytest.mark.parametrize("spread", ["--set=spread=zones", "--set=spread=three-zones"])
def test_growing_changes_nothing_but_the_number(spread):
    expected = render(spread)
    expected["StatefulSet", "minidynamo-server"]["spec"]["replicas"] = 6
    assert render(spread, "--set=server.replicas=6") == expected


def test_policies_roles_and_issuers_become_files_beside_the_keys():
    objects = render(EVERYTHING)
    files = objects["ConfigMap", "minidynamo-access"]["data"]
    assert json.loads(files["1.json"])["Version"] == "2012-10-17"
    assert json.loads(files["trust.json"])["Statement"]["Action"] == "sts:AssumeRole"
    entries = tomllib.loads(files["roles.toml"])
    tags = {"a.b": 'ü "1" \\ <&> #'}
    assert entries == {
        "role": [
            {"name": "7", "policies": ["1.json"], "tags": tags, "read_units": 10_000_000, "trust": "trust.json"},
            {"name": "plain", "revoke_on_trust_change": False,
             "tenant_tag": "shop", "tenant_read_units": 2_000_000, "tenant_write_units": 5,
             "rights": "write", "tables": ["shop-*"], "trust": "trust.json"},
        ],
        "issuer": [
            {"url": "https://login.example", "keys": "jwks.json", "use_azp": True, "audiences": ["1"]},
            {"url": "https://kubernetes.default.svc", "audiences": ["minidynamo"]},
        ],
    }
    assert [list(it)[-1] for it in entries["role"] + entries["issuer"]] == ["trust"] * 2 + ["audiences"] * 2
    sources = [{"secret": {"name": "true"}}, {"configMap": {"name": "minidynamo-access"}}]
    volume = {"name": "certs", "projected": {"sources": sources, "defaultMode": 0o440}}
    assert volume in server(objects)["spec"]["volumes"]
    assert "minidynamo-access" not in json.dumps(objects["CronJob", "minidynamo-backup"])


@pytest.mark.parametrize("options", [[], [EVERYTHING]])
def test_one_job_checks_what_a_server_would_see(options: list[str]) -> None:
    objects = render("--is-upgrade", *options)
    [job] = [it for (kind, _), it in objects.items() if kind == "Job"]
    assert job["metadata"]["annotations"]["helm.sh/hook"] == "pre-upgrade"
    pod, servers_pod = job["spec"]["template"], server(objects)
    assert pod["metadata"]["labels"] == servers_pod["metadata"]["labels"] | {"app.kubernetes.io/component": "check"}
    [check], [container] = pod["spec"]["containers"], servers_pod["spec"]["containers"]
    assert check["args"] == [*container["args"], "--check-config"]
    for field in ["image", "command", "env", "envFrom", "securityContext"]:
        assert check.get(field) == container.get(field), field
    mounts = [it if it["name"] in ("data", "backups") else it | {"readOnly": True} for it in container["volumeMounts"]]
    assert check["volumeMounts"] == mounts
    assert job["spec"]["activeDeadlineSeconds"] == 600
    for field in ["serviceAccountName", "securityContext", "imagePullSecrets", "tolerations"]:
        assert pod["spec"].get(field) == servers_pod["spec"].get(field), field

    volumes = json.loads(json.dumps(servers_pod["spec"]["volumes"]).replace("minidynamo-access", "minidynamo-check"))
    expected = [{"name": "backups", "emptyDir": {}} if it["name"] == "backups" else it for it in volumes]
    assert pod["spec"]["volumes"] == [{"name": "data", "emptyDir": {}}, *expected]
    files = [objects.get(("ConfigMap", f"minidynamo-{it}"), {}).get("data") for it in ["check", "access"]]
    assert files[0] == files[1]


def test_tools_that_apply_the_templates_get_no_hook() -> None:
    assert "helm.sh/hook" not in json.dumps(list(render(EVERYTHING).values()))


@pytest.mark.parametrize(
    ("issuer", "expected"),
    [
        ({"url": "https://kubernetes.default.svc.cluster.local"}, True),
        ({"url": "https://a.example", "keys": "https://kubernetes.default.svc/openid/v1/jwks"}, True),
        ({"url": "https://kubernetes.default.svc", "keys": "jwks.json"}, False),
        ({"url": "https://kubernetes.default.svc.example"}, False),
    ],
)
def test_servers_get_a_token_only_to_fetch_the_keys_of_kubernetes(issuer, expected):
    access = {"files": {"jwks.json": {"keys": []}}, "issuers": [{**issuer, "audiences": ["a"]}]}
    assert ("serviceAccountToken" in json.dumps(server(render(values={"access": access})))) == expected


def test_a_name_that_yaml_has_read_as_a_boolean_is_refused(tmp_path):
    values = tmp_path / "values.yaml"
    values.write_text("access: {files: {jwks.json: {keys: [{kty: RSA, n: AQAB, e: AQAB}]}}}")
    with pytest.raises(Refused, match="quote that name"):
        render(f"--values={values}")


def test_a_further_policy_restarts_no_pod():
    more = render(EVERYTHING, "--set=access.files.more\\.json.Version=2012-10-17")
    assert "more.json" in more["ConfigMap", "minidynamo-access"]["data"]
    assert server(more) == server(render(EVERYTHING))


@pytest.mark.parametrize("setting", ["roles.plain.trust", "roles.plain.policies[0]", "issuers[0].keys"])
def test_a_named_file_must_be_in_the_values(setting):
    with pytest.raises(Refused, match=r"names none\.json"):
        render(EVERYTHING, f"--set=access.{setting}=none.json")


def test_an_own_ensemble_replaces_the_charts():
    ensemble = "zk1:2181,[fd00::1]:2181/a/b"
    objects = render(values={"zookeeper": {"external": ensemble}})
    assert f"--zookeeper={ensemble}" in server(objects)["spec"]["containers"][0]["args"]
    assert not [name for _, name in objects if "zookeeper" in name]


def test_a_platform_may_assign_the_user():
    pod = server(render(values={"podSecurityContext": dict.fromkeys(["runAsUser", "runAsGroup", "fsGroup"])}))
    assert set(pod["spec"]["securityContext"]) == {"runAsNonRoot", "seccompProfile", "fsGroupChangePolicy"}


@pytest.mark.parametrize("release", ["0.7.0", "0.8.0"])
def test_the_way_back_can_be_kept(release: str) -> None:
    pod = server(render(f"--set=server.env.MINIDYNAMO_COMPATIBLE_WITH={release}"))
    assert {"name": "MINIDYNAMO_COMPATIBLE_WITH", "value": release} in pod["spec"]["containers"][0]["env"]


@pytest.mark.parametrize("value", ["0.6.0", "0.4.0", "0.7", "", True])
def test_a_way_back_that_no_server_would_keep_is_refused(value: str | bool) -> None:
    with pytest.raises(Refused, match=r"can go back only to 0\.7\.0: finish that upgrade"):
        render(values={"server": {"env": {"MINIDYNAMO_COMPATIBLE_WITH": value}}})


@pytest.mark.parametrize(
    ("setting", "flags", "default"),
    [
        ("server.settings.backup-every=24h", [], "7"),
        ("server.settings.backup-recovery-days=3", ["--backup-recovery-days=3"], "7"),
        ("server.settings.backup-recovery-days=0", [], None),
        ("server.env.MINIDYNAMO_COMPATIBLE_WITH=0.7.0", [], None),
    ],
)
def test_recovery_has_a_default_unless_it_is_off_or_the_way_back_is_kept(setting, flags, default):
    [container] = server(render("--set=backups.claim=share", f"--set={setting}"))["spec"]["containers"]
    assert [it for it in container["args"] if "recovery-days" in it] == flags
    variables = {it["name"]: it.get("value") for it in container["env"]}
    assert variables.get("MINIDYNAMO_BACKUP_DEFAULT_RECOVERY_DAYS") == default


def test_only_servers_and_their_check_get_the_backup_keys_in_a_folder_that_the_kubelet_updates() -> None:
    objects = render("--is-upgrade", EVERYTHING)
    pod = server(objects)["spec"]
    [container] = pod["containers"]
    [volume] = [it for it in pod["volumes"] if it.get("secret", {}).get("secretName") == "456"]
    [mount] = [it for it in container["volumeMounts"] if it["name"] == volume["name"]]
    [file] = volume["secret"]["items"]
    assert f"--backup-keys={mount['mountPath']}/{file['path']}" in container["args"]
    assert "subPath" not in mount
    assert volume["secret"]["defaultMode"] == 0o440
    readers = [name for (_, name), it in objects.items() if '"456"' in json.dumps(it)]
    assert sorted(readers) == ["minidynamo-check", "minidynamo-server"]


@pytest.mark.parametrize("secret", ["", None])
def test_backups_need_no_keys(secret: str | None) -> None:
    assert "backup-keys" not in json.dumps(server(render(values={"backups": {"claim": "a", "keysSecret": secret}})))


def test_backup_keys_need_a_store() -> None:
    with pytest.raises(Refused, match="needs a backup store"):
        render("--set=backups.keysSecret=keys")


@pytest.mark.parametrize("time", ["2027-03-01T14:30:00.001Z", "2027-03-01 14:30 UTC", "2027-03-01 14:30:00+01:00"])
def test_plain_backups_are_accepted_until_a_time_with_a_zone(time: str) -> None:
    pod = server(render(f"--set=server.settings.backup-accept-plain-until={time}"))
    assert f"--backup-accept-plain-until={time}" in pod["spec"]["containers"][0]["args"]


def test_values_stay_text():
    line = "ü: \"a\" 'b' \\n #c {{ .Release.Name }} %s <&> $(POD_NAME) $$"
    lines = f"{line}\n---\nkind: Pod\n"
    values = {"env": {"NOTE": lines}, "podAnnotations": {"note": lines}, "settings": {"function": line}}
    pod = server(render(values={"server": values, "backups": {"store": f"s3://bucket/{line}"}}))
    container = pod["spec"]["containers"][0]
    assert pod["metadata"]["annotations"] == {"note": lines}
    assert {"name": "NOTE", "value": lines.replace("$", "$$")} in container["env"]
    for start in ["--function=", "--backup-store=s3://bucket/"]:
        assert start + line.replace("$", "$$") in container["args"]


def test_every_release_gets_valid_names_of_its_own():
    releases = ["a" * 31, "a" * 32, "a" * 53, "a" * 52 + "b", "a.b", "a-b", "123"]
    objects = [key for release in releases for key in render(EVERYTHING, release=release)]
    assert len(set(objects)) == len(objects)
    for _, name in objects:
        assert re.fullmatch("[a-z][-a-z0-9]{,50}[a-z]", name)


def test_the_monitor_finds_each_server_once():
    objects = render(EVERYTHING)
    monitor = objects["ServiceMonitor", "minidynamo-server"]["spec"]
    services = [it for it in objects.values() if it["kind"] == "Service"]
    [found] = [it for it in services if monitor["selector"]["matchLabels"].items() <= it["metadata"]["labels"].items()]
    assert {"name": monitor["endpoints"][0]["port"], "port": 7480} in found["spec"]["ports"]
    assert found["metadata"]["labels"][monitor["jobLabel"]] == "minidynamo"


def test_the_monitor_gives_all_regions_the_same_labels():
    def relabelings(*options):
        return render(*options)["ServiceMonitor", "minidynamo-server"]["spec"]["endpoints"][0].get("relabelings")

    cluster = {"action": "replace", "targetLabel": "cluster", "replacement": "1"}
    assert relabelings("--set=serviceMonitor.enabled=true") is None
    assert relabelings(EVERYTHING) == [cluster]
    region = "--set=server.zone=east,zookeeper.external=zk1:2281"
    assert relabelings(EVERYTHING, region) == [cluster, {"action": "labeldrop", "regex": "namespace"}]


# `helm upgrade --reuse-values` leaves a new value null.
@pytest.mark.parametrize(
    ("values", "checks"),
    [
        ({}, ["live", "caught-up", "live"]),
        ({"servingProbe": None}, ["live", "caught-up", "live"]),
        ({"servingProbe": True}, ["caught-up", "serving", "live"]),
    ],
)
def test_a_pod_must_catch_up_with_or_without_the_serving_probe(values, checks):
    [container] = server(render(values={"server": values}))["spec"]["containers"]
    paths = [container[f"{it}Probe"]["httpGet"]["path"] for it in ["startup", "readiness", "liveness"]]
    assert paths == [f"/health/{it}" for it in checks]


@pytest.mark.parametrize(("minutes", "seconds"), [(None, 36000), (43200, 2592000), (0, 0)])
def test_kubernetes_allows_for_the_wait_of_a_pod_unless_it_hangs(minutes, seconds):
    objects = render(values={"stopWaitMinutes": minutes})
    pod = server(objects)["spec"]
    [container] = pod["containers"]
    waits = [it["value"] for it in container["env"] if it["name"] == "MINIDYNAMO_STOP_WAIT"]
    assert waits == ([f"{seconds}s"] if seconds else [])
    assert pod["terminationGracePeriodSeconds"] == seconds + 65
    assert [container[f"{it}Probe"]["terminationGracePeriodSeconds"] for it in ["startup", "liveness"]] == [65, 65]
    assert f"STOP_WAIT_SECONDS={seconds}\n" in objects["ConfigMap", "minidynamo-zookeeper"]["data"]["settings"]
    member = objects["StatefulSet", "minidynamo-zookeeper"]["spec"]["template"]["spec"]
    assert member["terminationGracePeriodSeconds"] == seconds + 60


def stateful_sets(objects):
    return [objects["StatefulSet", f"minidynamo-{it}"]["spec"] for it in ["server", "zookeeper"]]


def test_by_default_the_budgets_hold_for_over_half_of_a_deadline_of_one_day():
    for spec in stateful_sets(render()):
        assert spec["template"]["spec"]["terminationGracePeriodSeconds"] < 24 * 3600 / 2


@pytest.mark.parametrize(
    ("is_manual", "strategy"),
    [
        (None, {"type": "RollingUpdate", "rollingUpdate": {"partition": 0}}),
        (False, {"type": "RollingUpdate", "rollingUpdate": {"partition": 0}}),
        (True, {"type": "OnDelete"}),
    ],
)
def test_each_update_strategy_gives_a_deleted_pod_the_latest_values(is_manual, strategy):
    for spec in stateful_sets(render(values={"manualUpdates": is_manual})):
        assert spec["updateStrategy"] == strategy


def test_the_alerts_are_those_of_the_manual_and_off_by_default():
    alerts = (ROOT / "config/alerts.yml").read_text()
    assert (CHART / "files/alerts.yml").read_text() == alerts, "copy config/alerts.yml to deploy/helm/files"
    rule = render(EVERYTHING)["PrometheusRule", "minidynamo-alerts"]
    assert rule["spec"] == yaml.safe_load(alerts)
    assert rule["metadata"]["labels"]["release"] == "prometheus"
    for values in [{}, {"prometheusRule": None}]:
        assert "PrometheusRule" not in [kind for kind, _ in render(values=values)]


def test_the_manuals_values_are_accepted():
    pages = "".join(it.read_text() for it in sorted((ROOT / "docs/operating").glob("kubernetes*.md")))
    blocks = re.findall("(?s)```yaml\n(.*?)```", pages)
    assert blocks
    for block in blocks:
        render(values=yaml.safe_load(block))


@pytest.mark.parametrize(("note", "voters"), [("$((EMPTY + 1))", "a"), ("$((EMPTY_VOTER + 1))", "")])
def test_an_empty_member_gets_no_vote_beside_another_one_that_votes(tmp_path, note, voters):
    """Member a was killed in its first copy, b has the `note`, and c has the data."""
    (tmp_path / "version-2").mkdir()
    (tmp_path / "version-2/snapshot.100000001.tmp").touch()
    functions = "".join((CHART / "files/zookeeper" / name).read_text() for name in ("asking", "voting"))
    script = f"""MEMBERS=3 HOSTS='a b c' ZOO_MY_ID=1 ZOO_DATA_DIR={tmp_path} ZOO_DATA_LOG_DIR={tmp_path}
        {functions.replace(". /etc/", ": /etc/").replace("/tmp/", f"{tmp_path}/")}
        ask() {{ [ $1 = 1 ] && echo {note} || echo $SOUND; }}
        survey ''
        echo $survivors,$silent,$missing, $voters"""
    assert run("sh", stdin=script).split() == ["c,,0,", *voters.split()]
