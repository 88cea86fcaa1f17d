"""The scenario of a healthy `dev`: items, transfers, triggers and backups. It has no zones and no TLS."""

import itertools
import json
import shlex
from datetime import UTC, datetime
from typing import Any

from .dev import Dev
from .probes import Probes, has_checked_files
from .program import ANY_PORT, until

FILMS = {
    "TableName": "films",
    "BillingMode": "PAY_PER_REQUEST",
    "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
    "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
    "VectorIndexes": [
        {
            "IndexName": "near",
            "VectorAttribute": {"AttributeName": "mood"},
            "Dimensions": 2,
            "DistanceFunction": "COSINE",
            "Projection": {"ProjectionType": "ALL"},
        }
    ],
}
# An argument with this character has the byte 0xFF, which is no UTF-8.
NO_TEXT = "\udcff"


def item(name: str) -> str:
    """The flag of `put` for an item of `orders`."""
    return f"--item {shlex.quote(json.dumps({'id': name}))}"


def run(probes: Probes) -> None:
    probes.record("backup key create backup.keys")
    dev = Dev(probes.program, "dev", f"--backup-keys backup.keys --function ship={probes.program.refusing_url()}")
    probes.connection = f"--router {dev.router}"
    probes.record("erase-deleted")
    plain_values(probes)
    items(probes, dev)
    transfers(probes, dev)
    backups(probes)
    trigger = create_trigger(probes)
    overviews(probes)
    awaited = ("backup_lag_seconds", "trigger_lag_seconds", "table_requests_total", "table_capacity_units_total")
    probes.record_metrics(dev.admin, *awaited, "backups_locked")
    probes.record_health(dev.admin)
    probes.record(f"trigger delete {trigger} --yes", is_silent=True)
    remove_backups(probes)
    tools(probes, dev)


def plain_values(probes: Probes) -> None:
    probes.record("create-table people 2")
    probes.record("put people ada Ada", is_silent=True)
    probes.record(f"put people {NO_TEXT} {NO_TEXT}", is_silent=True)
    probes.record("get people ada --consistent")
    probes.record(f"get people {NO_TEXT} --consistent")
    probes.record("get people nobody --consistent", code=3)
    probes.record("get no-table ada", code=7)
    probes.record("put people ada Ada --if-absent", code=4)
    probes.record("get", code=2)
    probes.record("scan people --consistent")
    probes.record("transact-put people bob Bob people eve Eve", is_silent=True)
    probes.record("transact-put people bob Bob --if-absent 1", code=4)
    probes.record("transact-write put people bob Robert delete people eve", is_silent=True)
    probes.record("transact-get people ada people eve")
    probes.record("delete people bob", is_silent=True)
    probes.prepare(f"delete people {NO_TEXT}")


def items(probes: Probes, dev: Dev) -> None:
    probes.record("create-table orders 1 --key id:S")
    probes.record("update-table orders --stream new-and-old-images --ttl expires --tag team=shop")
    probes.record("update-table orders --add-index by-day --key day:S")
    for name in ("a", "b", "c"):
        probes.record(f"put orders {item(name)}", is_silent=True)
    probes.record("get orders a --consistent")
    probes.record("scan orders --consistent")
    probes.record("sql --consistent 'SELECT * FROM orders'")
    probes.record("delete orders c", is_silent=True)

    dev.call("CreateTable", FILMS)
    film = shlex.quote(json.dumps({"id": "a", "mood": [1, 0]}))
    until("films takes an item", lambda: probes.ask(f"put films --item {film}"))
    until("the search finds it", lambda: probes.prepare("--output json search films --vector [1,0]"))
    probes.record("search films --vector [1,0]")


def transfers(probes: Probes, dev: Dev) -> None:
    probes.record("export orders")
    probes.record("export --to copy orders")
    probes.record("import copied ./copy --dry-run")
    probes.record("import copied ./copy")
    probes.record("delete-table copied --yes", is_silent=True)

    standby = Dev(probes.program, "standby", "--nodes 1")
    sides = f"--from {dev.dynamodb} --to {standby.dynamodb}"
    probes.record(f"sync orders {sides} --state sync --until-caught-up")
    probes.record(f"sync orders {sides} --verify")
    sync = probes.program.start("sync", f"sync orders {sides} --state sync --admin-listen {ANY_PORT}")
    probes.record_metrics(sync.wait_for(r"(http://[\d.:]+)/metrics"), "sync_lag_seconds")
    sync.kill()
    probes.prepare(f"put orders {item('unsynced')}")
    probes.record(f"sync orders {sides} --verify", code=1)
    probes.record(f"sync orders --to {standby.dynamodb} --state sync --promote")


def backups(probes: Probes) -> None:
    store = f"--backup-store file://{probes.program.folder}/dev/backups"
    probes.wait_until("backup key list", lambda it: it.get("active_key"))
    probes.record("backup enable orders")
    before = datetime.now(UTC).isoformat(timespec="milliseconds")
    probes.record("backup create orders --name first")
    probes.record("backup list")
    probes.record("backup key list")
    probes.record(f"backup verify {store} --backup-keys backup.keys")
    probes.record(f"backup try-store {store}")
    file = min(probes.program.folder.glob("dev/backups/**/copies/*/*.enc"))
    probes.record(f"backup cat {file} --backup-keys backup.keys")
    probes.record("restore --backup first --to restored")

    probes.prepare("delete orders b")
    probes.prepare(f"put orders {item('d')}")
    changes = f"changes orders --from {before} --until now"
    probes.record(changes)
    (probes.program.folder / "bad.jsonl").write_text(probes.prepare(changes))
    probes.record("undo orders bad.jsonl --all-attributes --dry-run")
    probes.record("undo orders bad.jsonl --all-attributes --yes")
    probes.record("apply orders bad.jsonl --dry-run")
    probes.record("bulk 'UPDATE orders SET seen = true' --dry-run")


def create_trigger(probes: Probes) -> str:
    """Returns the UUID of a trigger whose calls fail."""
    probes.record("trigger create orders ship")
    [trigger] = probes.ask("trigger list")["EventSourceMappings"]
    uuid = str(trigger["UUID"])
    probes.record(f"trigger disable {uuid}", is_silent=True)
    probes.record(f"trigger enable {uuid}", is_silent=True)
    numbers = itertools.count()

    def has_failed(listed: Any) -> bool:
        # The trigger begins at the stream's end, so it may miss an early write.
        probes.prepare(f"put orders {item(str(next(numbers)))}")
        return "LastError" in listed["EventSourceMappings"][0]

    probes.record_while("trigger list", has_failed)
    return uuid


def overviews(probes: Probes) -> None:
    probes.record("list-tables")
    for width in ("", "--wide"):
        probes.record_while(f"status {width}", is_complete)
        probes.record(f"list-nodes {width}")
        probes.record(f"describe-table orders {width}")
        probes.record_once_accepted(f"describe-table people --verify {width}")
    probes.record("describe-table films --definition")


def is_complete(status: Any) -> bool:
    return has_checked_files(status) and "backups" in status and "triggers" in status


def remove_backups(probes: Probes) -> None:
    probes.record("backup advance-clock --yes")
    probes.record("backup adopt-store")
    probes.record("backup delete first --yes", is_silent=True)
    probes.record("backup delete --path 0000000000000007/catalogue.json --yes")
    probes.record("backup disable orders", is_silent=True)
    probes.record("backup key off --yes")
    probes.record("backup key on")


def tools(probes: Probes, dev: Dev) -> None:
    bench = "bench --table people --workload put --clients 1 --connections 1 --keys 10 --duration 100ms"
    probes.record_while(bench, lambda it: "put" in it["latency_micros"] and not it["errors"])
    (probes.program.folder / "empty.toml").touch()
    admin = dev.admin.removeprefix("http://")
    probes.record(f"report --out report.tar.gz --config empty.toml --admin {admin} --log dev.log")
