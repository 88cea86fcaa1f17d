"""The decisions of the Ansible collection, without Ansible or machines."""

import json
import shutil
import sys
import tomllib
from contextlib import nullcontext
from itertools import combinations
from pathlib import Path

import pytest

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "ansible"))
from plugins.filter.files import quote_variable, to_toml, with_recovery
from plugins.module_utils import backup_keys, system
from plugins.module_utils.common import RELEASE, Refusal, can_go_back, key_digests, release_of, write
from plugins.module_utils.store import check_kept, store_in
from plugins.module_utils.system import parse_variables
from plugins.plugin_utils import doubts
from plugins.plugin_utils.cluster import Cluster, Host, default_address
from plugins.plugin_utils.keys import Folder
from plugins.plugin_utils.owners import Owners
from plugins.plugin_utils.places import Places

MEMBERS = {str(number): f"10.0.0.{number}" for number in (1, 2, 3)}
SOUND = {
    "version": "0.8.0",
    "compatible_with": "",
    "identity": {"role": "server", "cluster": "a", "format": 8},
    "data_elsewhere": "",
    "missing_mount": "",
    "server_runs": True,
    "healthy": True,
    "nodes": dict.fromkeys(MEMBERS.values(), True),
    "zookeeper": "10.0.0.1:2281,10.0.0.2:2281,10.0.0.3:2281/minidynamo",
    "zookeeper_mode": "follower",
    "zookeeper_runs": True,
    "zookeeper_enabled": True,
    "zookeeper_has_data": True,
    "zookeeper_began_election": False,
    "zookeeper_epoch": 2,
    "zookeeper_elsewhere": "",
    "members": MEMBERS,
}
EMPTY = {name: type(value)() for name, value in SOUND.items()}
ERASED = {"zookeeper_has_data": False}
HELD = {"identity": SOUND["identity"] | {"format": 7}, "compatible_with": "0.7.0"}
LAST = {"identity": HELD["identity"], "version": "0.7.0"}
OLD = {"identity": SOUND["identity"] | {"format": 6}, "version": "0.7.0", "compatible_with": "0.6.0"}


def server(number, found=(), **given):
    return Host(f"10.0.0.{number}", given, {} if found is None else SOUND | {"zookeeper_id": number} | dict(found))


def member(number, found=(), **given):
    return server(number, found, zookeeper_id=number, **given)


def cluster(*changed):
    """Three sound members, of which `changed` replaces some."""
    return Cluster(list({host.name: host for host in [*map(member, (1, 2, 3)), *changed]}.values()), [])


@pytest.mark.parametrize(
    ("changed", "cause"),
    [
        ([member(1, setings={})], "minidynamo_setings of 10.0.0.1 is unknown"),
        ([member(1, names="db")], "wrong type"),
        ([member(1, address="db1")], "no IPv4 address"),
        ([member(1, address="10.0.0.2")], "listed twice"),
        ([member(1, zone="west")], "only some servers"),
        ([member(1, state="dead")], "move its minidynamo_zookeeper_id"),
        ([member(1, settings={"server": {"zookeeper": "x"}})], "the collection sets server.zookeeper"),
        ([member(1, settings={"dev": {"data_mount": "/data"}})], "would ignore"),
        ([member(1, settings={"backup": {"keys": "/a"}})], "the collection sets backup.keys"),
        ([member(1, environment={"MINIDYNAMO_BACKUP_KEYS": "/a"})], "the collection sets MINIDYNAMO_BACKUP_KEYS"),
        ([member(1, {"missing_mount": "/data"})], "not mounted"),
        ([member(1, {"data_elsewhere": "/data"})], "has its data in /data"),
        ([member(1, {"version": "0.9.0"})], "the newer 0.9.0"),
        ([member(1, {"zookeeper": "10.0.0.1:2281/other"})], "chroot"),
        ([member(1, {"nodes": {"10.0.0.4": False}})], "lacks the server 10.0.0.4"),
        ([server(4, {"identity": {"cluster": "b"}})], "different clusters"),
        ([server(1)], "give three servers"),
        ([server(1, zookeeper_id=2), server(2, zookeeper_id=1)], "give it that id"),
        ([server(1), member(4, EMPTY)], "lacks ZooKeeper's member 1"),
        ([server(1, None, state="dead"), server(4, EMPTY, zookeeper_id=1)], "but it runs"),
        ([member(1, EMPTY), member(2, EMPTY)], "would be new ZooKeeper members"),
        ([member(4), member(5, EMPTY)], "members 4, 5 would change"),
        ([member(1, {"zookeeper_elsewhere": "/old"})], "has ZooKeeper's data in /old"),
        ([member(1, zookeeper_dir="/data/../etc")], "give a plain path"),
        ([member(1, zookeeper_dir="/var/lib/minidynamo/zk")], "overlaps"),
        ([member(1, zookeeper_dir="/data", settings={"server": {"data_dir": "/data/db"}})], "overlaps"),
    ],
)
def test_a_refusal_names_its_cause(changed, cause):
    with pytest.raises(Refusal, match=cause):
        cluster(*changed).check()


@pytest.mark.parametrize("empty", [(), (1,), (4,), (1, 2, 3)])
def test_one_member_or_all_may_be_new(empty):
    cluster(*(member(number, EMPTY) for number in empty)).check()


ALL_ERASED = [member(number, ERASED) for number in (1, 2, 3)]
TWO_REPLACED = [
    *(server(number, None, state="dead") for number in (1, 2)),
    *(server(number + 4, EMPTY, zookeeper_id=number) for number in (1, 2)),
    member(3, {"nodes": {}}),
]
HALF_REJOINED = [*TWO_REPLACED, server(5, {"zookeeper_id": 1, "nodes": {}}, zookeeper_id=1)]


@pytest.mark.parametrize(
    ("changed", "flag", "cause"),
    [
        (TWO_REPLACED, "", "rejoin_zookeeper=true"),
        (TWO_REPLACED, "start_empty", "rejoin_zookeeper=true"),
        (TWO_REPLACED, "rejoin", None),
        (HALF_REJOINED, "rejoin", None),
        ([*TWO_REPLACED, server(1, {"nodes": {}})], "rejoin", "10.0.0.1 is still a ZooKeeper member"),
        ([*TWO_REPLACED, server(1, None)], "rejoin", "10.0.0.1 did not answer"),
        ([member(4, EMPTY), member(5, EMPTY)], "rejoin", "only replaces"),
        ([member(1, EMPTY), member(2, EMPTY), member(3, {"identity": {}})], "", "rejoin_zookeeper=true"),
        ([member(1, {"zookeeper_mode": "", "zookeeper_epoch": 3})], "rejoin", "may have started empty"),
        ([member(1, {"zookeeper_mode": ""})], "", None),
        ([member(1, EMPTY), member(2, EMPTY), member(3, ERASED)], "start_empty", "all-machines-are-lost"),
        (ALL_ERASED, "", "empty_zookeeper=true"),
        (ALL_ERASED, "rejoin", "no member has"),
        (ALL_ERASED, "start_empty", None),
        ([], "start_empty", None),
        ([*ALL_ERASED, member(3, None)], "start_empty", "10.0.0.3 did not answer"),
        ([*ALL_ERASED, server(4)], "start_empty", "only 10.0.0.4 has"),
    ],
)
def test_each_repair_of_zookeeper_needs_its_own_flag(changed: list[Host], flag: str, cause: str | None) -> None:
    with pytest.raises(Refusal, match=cause) if cause else nullcontext():
        cluster(*changed).check(rejoin=flag == "rejoin", start_empty=flag == "start_empty")


@pytest.mark.parametrize("size", range(3, 8))
def test_an_empty_member_votes_only_together_with_all_survivors(size: int) -> None:
    for lost in range(size):
        damaged = cluster(*(member(number, ERASED if number <= lost else {}) for number in range(1, size + 1)))
        survivors = {host.name for host in damaged.survivors}
        majorities = list(map(set, combinations([*survivors, *damaged.plan()["empty_voters"]], size // 2 + 1)))
        assert majorities and all(it <= survivors or it >= survivors for it in majorities)


def test_all_members_vote_empty_only_if_all_say_that_they_are() -> None:
    assert cluster(*ALL_ERASED).plan()["empty_voters"] == list(MEMBERS.values())
    assert not cluster(*ALL_ERASED, member(3, None)).plan()["empty_voters"]
    assert not cluster(member(1, ERASED), member(3, None)).plan()["empty_voters"]


@pytest.mark.parametrize("begun", [(2,), (1, 2)])
def test_only_a_new_cluster_resumes_an_election_without_a_flag(begun: tuple[int, ...]) -> None:
    empty = [member(number, EMPTY | {"zookeeper_began_election": number in begun}) for number in (1, 2)]
    new = cluster(*empty, member(3, {"identity": {}}))
    new.check()
    assert new.plan()["empty_voters"] == [f"10.0.0.{begun[0]}"]
    for refused in cluster(*empty), cluster(*empty, member(3, {"identity": {}}), server(4, None)):
        with pytest.raises(Refusal, match="rejoin_zookeeper=true"):
            refused.check()


WAITED = {"currentEpoch": "-1", "acceptedEpoch": "-1"}
VOTED = {"currentEpoch": "0", "acceptedEpoch": "0", "snapshot.0": ""}
SERVED = {"currentEpoch": "1", "acceptedEpoch": "1", "snapshot.0": ""}
COPIED = {"snapshot.0": "", "log.100000001": ""}
BEGAN = VOTED | {"acceptedEpoch": "1"}
HALF_COPIED = WAITED | {"acceptedEpoch": "1", "snapshot.100000001.tmp": ""}


@pytest.mark.parametrize("files", [{}, WAITED, VOTED, SERVED, BEGAN, HALF_COPIED])
def test_only_an_empty_voter_with_a_leader_has_begun_an_election(tmp_path: Path, files: dict[str, str]) -> None:
    for name, text in files.items():
        write(tmp_path / "version-2" / name, text)
    assert system.zookeeper_began_election(str(tmp_path)) == (files == BEGAN)


@pytest.mark.parametrize("votes", [False, True])
@pytest.mark.parametrize(
    ("files", "kept"),
    [({}, {}), (WAITED, {}), (VOTED, {}), (BEGAN, {}), (HALF_COPIED, {}), (SERVED, SERVED), (WAITED | COPIED, COPIED)],
)
def test_only_the_present_start_gives_an_empty_member_a_vote(tmp_path: Path, files, kept, votes: bool) -> None:
    (tmp_path / "initialize").touch()
    for name, text in files.items():
        write(tmp_path / "version-2" / name, text)
    system.set_empty_vote(str(tmp_path), votes)
    assert {it.name: it.read_text() for it in tmp_path.glob("version-2/*")} == kept
    assert (tmp_path / "initialize").exists() == (votes and not kept)


def test_a_running_member_counts_as_empty_only_after_its_chance_of_an_election(tmp_path, monkeypatch) -> None:
    epoch = tmp_path / "version-2/currentEpoch"
    epoch.parent.mkdir()
    # The member takes part in an election during the second pause.
    epochs = iter("01")
    monkeypatch.setattr(system.time, "sleep", lambda _: epoch.write_text(next(epochs)))
    for runs, seconds, has_data in (False, 60, False), (True, 0, False), (True, 60, True):
        monkeypatch.setattr(system.ZOOKEEPER, "runs", lambda runs=runs: runs)
        system.await_first_election(str(tmp_path), seconds)
        assert system.zookeeper_has_data(str(tmp_path)) == has_data


def test_a_store_is_new_only_if_its_place_or_its_credentials_are() -> None:
    bucket, directory = (to_toml({"backup": {"store": url}}) for url in ("s3://a/it's", "file:///a"))
    old = store_in(bucket, "AWS_SECRET_ACCESS_KEY=1")
    assert old == store_in(bucket + '\nkeep = "9d"', 'AWS_SECRET_ACCESS_KEY="1"\nMINIDYNAMO_COMPATIBLE_WITH=0.7.0')
    assert old == store_in(directory, "AWS_SECRET_ACCESS_KEY=1\nMINIDYNAMO_BACKUP_STORE=s3://a/it's")
    assert old != store_in(bucket, "AWS_SECRET_ACCESS_KEY=2")
    assert old != store_in(directory, "AWS_SECRET_ACCESS_KEY=1") == store_in(directory, "")
    check_kept(None, None)
    with pytest.raises(Refusal, match="does not merge.*drop_backup_store"):
        check_kept(old, store_in("[server]", "AWS_SECRET_ACCESS_KEY=1"))


def apply(inventory: Path, before: str, after: str | None, share: bool = False) -> str:
    """A run, with the ids on the machines. Without `after` it fails. Returns the id that it offers to restore."""
    inventory.touch()
    owners = Owners(inventory.with_name("certs"), inventory, before)
    owners.check(share)
    owners.begin([])
    return Owners(inventory.with_name("certs"), inventory, after).finish() if after else ""


def test_a_second_inventory_gets_the_keys_only_on_request_or_if_it_has_them(tmp_path: Path) -> None:
    apply(tmp_path / "cluster.yml", "", "a")
    with pytest.raises(Refusal, match="cluster.yml.*share_keys"):
        apply(tmp_path / "staging.yml", "", "b")
    assert not apply(tmp_path / "staging.yml", "", "b", share=True)
    assert "opens both" in Owners(tmp_path / "certs", tmp_path / "old.yml", "c").check(share=False)[0]
    assert apply(tmp_path / "cluster.yml", "", "d") == "a"


def test_a_lost_clusters_id_survives_a_copy_a_new_name_and_failed_runs(tmp_path: Path) -> None:
    (tmp_path / "first").mkdir()
    apply(tmp_path / "first/cluster.yml", "", "a")
    assert not apply(tmp_path / "first/cluster.ini", "a", "a")
    copy = shutil.copytree(tmp_path / "first", tmp_path / "copy")
    inventory = (copy / "cluster.ini").rename(copy / "production.ini")
    runs = ("", None), ("b", None), ("b", "b"), ("b", "b")
    assert [apply(inventory, *ids) for ids in runs] == ["", "", "a", ""]


@pytest.mark.parametrize("text", ["<<<<<<<", "3", '[{"inventory": 3}]', "[{}]"])
def test_a_damaged_record_of_clusters_is_named(tmp_path: Path, text: str) -> None:
    write(tmp_path / "certs/clusters.json", text)
    with pytest.raises(Refusal, match="clusters.json is damaged"):
        apply(tmp_path / "cluster.yml", "", "a")


def test_new_files_stay_out_of_a_directory_that_ansible_parses(tmp_path: Path) -> None:
    inventory = tmp_path / "production/hosts.yml"
    by_file, by_directory = Places(inventory, [inventory]), Places(inventory, [inventory.parent])
    inside, outside = tmp_path / "production/certs", tmp_path / "production.minidynamo/certs"
    assert (by_file.default("certs"), by_directory.default("certs")) == (inside, outside)
    for existing in (outside, inside):
        existing.mkdir(parents=True)
        assert by_file.default("certs") == by_directory.default("certs") == existing


def test_each_cluster_keeps_its_file_of_targets(tmp_path: Path) -> None:
    for inventory, address, name in (("a", "10.0.0.11", ""), ("b", "10.0.0.1", "-b"), ("renamed", "10.0.0.1", "-b")):
        path = Places(tmp_path / f"{inventory}.yml", []).targets({address})
        assert path == tmp_path / f"prometheus-targets{name}.json"
        write(path, f'[{{"targets": ["{address}:7480"]}}]')


def test_doubtful_inventories_get_warnings() -> None:
    common, own = {"dynamodb": {"stream_shard_age": "4h"}}, {"server": {"cache_memory": "4GiB"}}
    hosts = [member(1, settings=common), member(2, settings=common | own), member(3, settings=own)]
    [warning] = doubts.different_settings(hosts)
    assert "10.0.0.3 differ in dynamodb.stream_shard_age. Ansible does not merge" in warning
    groups = {"minidynamo_servers": ["a"], "minidynamo_servers_1": ["a"], "minidynamo_clients": ["b"]}
    [warning] = doubts.misspelled_groups(groups | {"minidynamo_balancer": ["c"]})
    assert "did you mean minidynamo_balancers" in warning
    [warning] = doubts.empty_variables([member(1, environment={"A": None, "B": 0})])
    assert warning.startswith("A has no value")


def test_only_an_alias_takes_the_address_of_ssh() -> None:
    assert default_address("db1", "10.0.0.1") == default_address("10.0.0.1", "192.0.2.1") == "10.0.0.1"


def test_a_single_machine_needs_a_backup_store():
    with pytest.raises(Refusal, match="backup.store"):
        Cluster([server(1, EMPTY)], []).check()


def test_sick_machines_come_first_and_the_leader_last():
    plan = cluster(member(1, {"zookeeper_mode": "leader"}), member(3, {"healthy": False})).plan()
    assert plan["order"] == ["10.0.0.3", "10.0.0.2", "10.0.0.1"]


def test_only_routers_that_know_the_new_member_are_asked():
    routers = cluster(server(1, None, state="dead"), server(5, EMPTY, zookeeper_id=1)).routers()
    assert routers["10.0.0.2"] == routers["10.0.0.3"] == ["10.0.0.5"]


def test_a_running_server_that_becomes_a_member_restarts_first():
    plan = cluster(server(1), server(4, zookeeper_id=1)).plan()
    assert plan["order"][:1] == plan["successors"] == plan["routers"]["10.0.0.2"] == ["10.0.0.4"]


@pytest.mark.parametrize(
    "found",
    [
        OLD,
        LAST | {"version": "0.6.0"},
        LAST | {"compatible_with": "0.4.0"},
        LAST | {"identity": SOUND["identity"] | {"format": 4}},
        # A killed cold upgrade has installed the package, but has not started it.
        {"identity": OLD["identity"], "server_runs": False},
    ],
)
def test_a_machine_below_the_last_release_needs_a_cold_upgrade(found: dict[str, object]) -> None:
    mixed = cluster(member(1, LAST), member(2, found), member(3, HELD))
    with pytest.raises(Refusal, match="unfinished on 10.0.0.2: .*0.7.0.*finish_upgrade=true.*cold_upgrade=true"):
        mixed.check()
    mixed.check(cold_upgrade=True)
    assert mixed.plan()["too_old"] == ["10.0.0.2"]
    assert mixed.upgrade("0.8.0", finish=False)["compatible_with"] == dict.fromkeys(MEMBERS.values(), "0.7.0")


def test_a_cold_upgrade_stops_no_server_while_zookeeper_has_no_majority() -> None:
    down = OLD | {"zookeeper_mode": ""}
    with pytest.raises(Refusal, match="no server could start"):
        cluster(*(member(number, down) for number in (1, 2, 3))).check(cold_upgrade=True)
    cluster(*(member(number, down | {"server_runs": False}) for number in (1, 2, 3))).check(cold_upgrade=True)


def test_an_old_machine_counts_only_if_its_data_can_serve() -> None:
    empty = server(4, EMPTY | {"version": "0.6.0"})
    retired = server(5, OLD | {"server_runs": False}, state="drained")
    assert cluster(empty, retired).plan()["too_old"] == []
    with pytest.raises(Refusal, match="would not start 10.0.0.5 again"):
        cluster(server(5, OLD, state="drained")).check(cold_upgrade=True)


def test_a_way_back_that_no_server_can_check_needs_a_flag():
    down = cluster(*(member(number, HELD | {"nodes": {}}) for number in (1, 2, 3)))
    with pytest.raises(Refusal, match="unchecked_way_back"):
        down.upgrade("0.7.0", finish=False)
    assert not down.upgrade("0.7.0", finish=False, unchecked=True)["going_back"]


def test_only_the_operator_closes_the_way_back():
    growing = cluster(member(1, LAST), member(2, LAST), member(3, HELD), server(4, EMPTY))
    kept = {f"10.0.0.{number}": "0.7.0" for number in (1, 2, 3, 4)}
    assert growing.upgrade("0.8.0", finish=False) == {"compatible_with": kept, "going_back": []}
    assert growing.upgrade("0.7.0", finish=False) == {"compatible_with": kept, "going_back": ["10.0.0.3"]}
    assert not growing.upgrade("0.8.0", finish=True)["compatible_with"]


def test_each_machine_keeps_the_way_back_that_its_format_allows() -> None:
    half_finished = cluster(member(1, HELD))
    assert half_finished.upgrade("0.8.0", finish=False)["compatible_with"] == {"10.0.0.1": "0.7.0"}
    with pytest.raises(Refusal, match="is closed on 10.0.0.2, 10.0.0.3"):
        half_finished.upgrade("0.7.0", finish=False)
    with pytest.raises(Refusal, match="can't install 0.6.0"):
        half_finished.upgrade("0.6.0", finish=False)


@pytest.mark.parametrize(("router", "allowed"), [("0.8.0", "reversible"), ("0.7.0", "finished")])
def test_a_status_is_read_by_the_release_of_its_router(router: str, allowed: str) -> None:
    states = ("reversible", "unfinished", "finished")
    assert [it for it in states if can_go_back({"upgrade": it}, f"minidynamo {router}")] == [allowed]


def test_the_collection_knows_this_release() -> None:
    manifest = tomllib.loads((Path(__file__).resolve().parents[2] / "Cargo.toml").read_text())
    assert release_of(manifest["workspace"]["package"]["version"]) == RELEASE


def test_an_old_folder_or_an_old_file_of_keys_is_refused(tmp_path):
    old, new = Folder(tmp_path / "old"), Folder(tmp_path / "new")
    leaked = 'secret = "leaked"'
    for folder, text in ((old, leaked), (new, leaked), (new, 'secret = "fresh"')):
        write(folder.cluster / "keys.toml", text)
        folder.record()
    new.check(server(1, {"files": old.digests(), "removed_keys": []}), overwrite=False)
    with pytest.raises(Refusal, match="is older"):
        old.check(server(1, {"files": new.digests(), "removed_keys": []}), overwrite=False)
    machine = server(1, {"files": new.digests(), "removed_keys": key_digests(leaked)})
    write(new.cluster / "keys.toml", leaked)
    for folder, cause in ((old, "revoked key"), (new, "revoked key"), (Folder(tmp_path), "has none")):
        with pytest.raises(Refusal, match=cause):
            folder.check(machine, overwrite=False)
    old.check(machine, overwrite=True)


BACKUP_SECRET = "5" * 64


def key_file(letters: str) -> str:
    """Each letter is a backup key."""
    return "".join(f"{letter * 16} {BACKUP_SECRET}\n" for letter in letters)


@pytest.mark.parametrize(
    ("old", "new", "fault", "cause"),
    [
        ("", "a", "no list", None),
        ("abc", "abcd", "no list", None),
        ("abc", "bc", "", None),
        ("fbc", "bc", "", None),
        ("abc", "c", "", "drop backup key b+ .needed.:"),
        ("abc", "abd", "", "c+ .active"),
        ("abc", "", "", "b+ .needed., c+ .active"),
        ("bcd", "bc", "", "d+ .next"),
        ("ebc", "bc", "", "e+ .unknown"),
        ("abc", "bc", "no list", "can't tell.*no list"),
        ("abc", "bc", "wrong store", "can't tell.*wrong store"),
        ("fbc", "bc", "no record", "can't tell.*no record"),
    ],
)
def test_a_backup_key_goes_only_if_the_cluster_confirms_that_it_is_unused(
    tmp_path: Path, old: str, new: str, fault: str, cause: str | None
) -> None:
    def ask(command: str, *_words: str) -> str:
        if command == "status":
            router = {"address": "a", "backup_store_trouble": fault if fault == "wrong store" else ""}
            return json.dumps({"routers": [router]})
        if fault == "no list":
            raise Refusal(fault)
        states = {"a": "unused", "b": "needed", "c": "active", "d": "next", "e": "unknown"}
        keys = [{"id": letter * 16, "state": state} for letter, state in states.items()]
        return json.dumps({"state": "unknown" if fault == "no record" else "on", "trouble": fault, "keys": keys})

    write(tmp_path / "keys", key_file(old))
    with pytest.raises(Refusal, match=cause) if cause else nullcontext() as refusal:
        backup_keys.check_kept(tmp_path / "keys", key_file(new), ask)
    assert not refusal or BACKUP_SECRET not in str(refusal.value)


def test_backup_keys_are_found_as_the_server_finds_them() -> None:
    text = f"\ufeff{key_file('a')}# {key_file('b')}\n  {'C' * 16}\t{BACKUP_SECRET} # new\r\n{BACKUP_SECRET}\n"
    assert backup_keys.ids_in(text) == ["a" * 16, "c" * 16]
    settings = to_toml({"backup": {"keys": "/a"}})
    assert backup_keys.file_in(settings, "") == Path("/a")
    assert backup_keys.file_in(settings, "MINIDYNAMO_BACKUP_KEYS=/b") == Path("/b")
    assert backup_keys.file_in("", "") is None


@pytest.mark.parametrize(
    ("loaded", "encryption", "cause"),
    [
        ("bc", {"state": "on", "active_key": "c"}, None),
        ("bc", {"state": "off"}, None),
        ("abc", {"state": "on", "active_key": "c"}, "has not read"),
        ("bc", {"state": "on", "active_key": "b"}, "not active"),
        ("bc", {"state": "waiting", "trouble": "a silent router"}, "a silent router"),
    ],
)
def test_a_run_waits_for_the_last_backup_key(loaded: str, encryption: dict[str, str], cause: str | None) -> None:
    status = {"routers": [{"address": "a", "backup_keys": list(loaded)}], "backup_encryption": encryption}
    with pytest.raises(Refusal, match=cause) if cause else nullcontext():
        backup_keys.check_active(status, ["b", "c"])


def test_the_check_gets_the_operators_drop_ins_and_loses_no_refusal(tmp_path: Path, monkeypatch) -> None:
    unit = f"""[Service]
        Environment=GONE=1
        EnvironmentFile=-{system.VARIABLES}
        ExecStart=/usr/bin/minidynamo server --config {system.SETTINGS}
        # ExecStart=/usr/bin/minidynamo server --comment
        Environment=
        Environment="FLAGS=--replace-after 600" ZONE=unit
        EnvironmentFile={tmp_path}/own
        ExecStart=
        ExecStart=/usr/bin/minidynamo server --config={system.SETTINGS} \\
            $FLAGS --zone ${{ZONE}}"""
    write(tmp_path / "unit", unit)
    write(tmp_path / "own", "OWN=own")
    write(tmp_path / "new", "ZONE=new\nOWN=new")
    write(tmp_path / "systemctl", f'#!/bin/sh\n[ "$1" = cat ] && cat {tmp_path}/unit || echo ALL=all', 0o755)
    write(tmp_path / "binary", '#!/bin/sh\necho "$* $ALL $OWN ${GONE-none}" >&2; seq 1000 >&2; exit 2', 0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    with pytest.raises(Refusal) as refusal:
        system.check_settings(tmp_path / "binary", "server", tmp_path / "toml", tmp_path / "new", tmp_path / "keys")
    flags = f"--config {system.SETTINGS} --replace-after 600 --zone new --certs {system.ETC} --check-config"
    assert f"server {flags} all own none\n1\n" in str(refusal.value)


@pytest.mark.parametrize(
    ("written", "checked"),
    [
        ("/etc/minidynamo/keys.toml", "{}/keys/keys.toml"),
        ("%E/%N/keys.toml", "{}/keys/keys.toml"),
        ("%E/minidynamo/own.toml", "/etc/minidynamo/own.toml"),
        ("%S/minidynamo/100%%S", "/var/lib/minidynamo/100%S"),
        ("%d/own", "/srv/own.toml"),
        ("%d/staged", "{}/keys/keys.toml"),
    ],
)
def test_the_check_reads_the_files_of_the_next_start(written: str, checked: str, tmp_path: Path, monkeypatch) -> None:
    unit = f"""[Service]
        LoadCredential=own:/srv/own.toml
        LoadCredential=staged:%E/minidynamo/keys.toml
        Environment=FILE={written}
        ExecStart=/usr/bin/minidynamo server --access-keys={written}"""
    write(tmp_path / "unit", unit)
    write(tmp_path / "keys/keys.toml", "")
    write(tmp_path / "systemctl", f'#!/bin/sh\n[ "$1" != cat ] || cat {tmp_path}/unit', 0o755)
    write(tmp_path / "binary", f'#!/bin/sh\necho "$3 $FILE" >{tmp_path}/seen', 0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    system.check_settings(tmp_path / "binary", "server", tmp_path / "toml", tmp_path / "new", tmp_path / "keys")
    assert (tmp_path / "seen").read_text().split() == [checked.format(tmp_path)] * 2


def test_settings_and_variables_keep_their_values():
    text = "a \"b\" \\ $c 'ä' #"
    settings = {"server": {"workers": 2}, "functions": {"a.b": {"tables": ["x*"], "url": text}}, "x": {"y": True}}
    assert tomllib.loads(to_toml(settings)) == settings
    assert parse_variables(f"A={quote_variable(text)}\n") == {"A": text}


@pytest.mark.parametrize(
    ("given", "takes_default", "expected"),
    [
        ({"store": "s"}, True, {"store": "s", "default_recovery_days": 7}),
        ({"store": "s"}, False, {"store": "s"}),
        ({"recovery_days": 3}, True, {"recovery_days": 3, "default_recovery_days": 7}),
        ({"default_recovery_days": 2}, True, {"default_recovery_days": 2}),
        ({"recovery_days": 0}, True, {}),
        ({"recovery_days": "0"}, False, {}),
    ],
)
def test_recovery_has_a_default_unless_it_is_off(given, takes_default, expected):
    assert with_recovery({"backup": given}, takes_default) == {"backup": expected}
