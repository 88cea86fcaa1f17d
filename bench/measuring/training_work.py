"""What bench/train does to a cluster beside sending rows: commands, background work, and the stop."""

import json
import math
import sys
import time
from contextlib import closing
from datetime import UTC, datetime
from http import HTTPStatus
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

from .commands import run
from .counts_calls import record
from .counts_shapes import Json
from .function import RECEIVED
from .items import create, fill, key
from .metrics import Metrics
from .processes import TIMEOUT_SECONDS, Cluster, progress, wait_until

TABLE, BUCKET = "people", "exports"
ITEMS, GROUPS = 4000, 40
SEEDED_ITEMS, RESETS = 500, 100
GRPC_WORKLOADS = ("ycsb-a", "get-consistent", "transact-put", "transact-get")
LOCAL_INDEX = {
    "IndexName": "by-rank",
    "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}, {"AttributeName": "rank", "KeyType": "RANGE"}],
    "Projection": {"ProjectionType": "KEYS_ONLY"},
}


def command(cluster: Cluster, *arguments: str) -> str:
    """Returns what it prints."""
    output = cluster.directory / "output"
    ended = run(cluster, output, "--timeout", "120s", *arguments)
    if ended.exit_code != 0:
        sys.exit(f"`minidynamo {' '.join(arguments)}` has FAILED with exit code {ended.exit_code}")
    progress(f"  {' '.join(arguments[:3])[:60]}: {ended.seconds:.1f} s")
    return output.read_text()


def person(number: int) -> Json:
    more = {"team": {"S": f"team-{number % GROUPS}"}, "rank": {"S": f"{number * 7919 % 1000:03}"}}
    return record(key(f"person-{number // 4}", number % 4)) | more


def import_items(cluster: Cluster, count: int) -> None:
    """Into a table with both kinds of index, a stream with a trigger, and point-in-time recovery."""
    create(
        cluster.endpoints[0], TABLE, 2, attributes={"rank": "S"}, LocalSecondaryIndexes=[LOCAL_INDEX],
        StreamSpecification={"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"},
    )
    command(cluster, "backup", "enable", TABLE)
    command(cluster, "trigger", "create", TABLE, "count", "--from", "oldest")
    lines = (json.dumps({"Item": person(it)}) for it in range(count))
    (cluster.directory / "people.json").write_text("\n".join(lines))
    command(cluster, "import", TABLE, "people.json")
    RECEIVED.wait_for(count)
    command(cluster, "update-table", TABLE, "--add-index", "by-team", "--key", "team:S", "--sort-key", "rank:S")
    command(cluster, "sql", f"""SELECT * FROM {TABLE}."by-team" WHERE team = 'team-1' AND begins_with("rank", '1')""")
    command(cluster, "sql", f"""SELECT * FROM {TABLE}."by-rank" WHERE id = 'person-1'""")


def import_csv(cluster: Cluster, count: int) -> None:
    """Its items have expired, so the servers then delete them."""
    create(cluster.endpoints[0], "sessions", 1)
    expired = int(time.time()) - 3600
    lines = (f'session-{it},{it % 9},"Doe, {it}",{it}.5,{expired}\n' for it in range(count))
    (cluster.directory / "sessions.csv").write_text("id,at,user,price,expires\n" + "".join(lines))
    command(cluster, "import", "sessions", "sessions.csv", "--format", "csv")
    command(cluster, "update-table", "sessions", "--ttl", "expires")


def change_many_items(cluster: Cluster) -> None:
    start = datetime.now(UTC).isoformat(timespec="milliseconds")
    command(cluster, "bulk", f"UPDATE {TABLE} SET visits = visits + 1 WHERE \"at\" < 2", "--yes")
    command(cluster, "changes", TABLE, "--from", start, "--until", "now", "--file", "changes.jsonl")
    command(cluster, "undo", TABLE, "changes.jsonl", "--attribute", "visits", "--yes")
    command(cluster, "apply", TABLE, "changes.jsonl", "--whole-items", "--yes")
    command(cluster, "bulk", f'DELETE FROM {TABLE} WHERE "at" = 3', "--yes")


def back_up_and_restore(cluster: Cluster, table: str) -> None:
    command(cluster, "backup", "create", table, "--name", "training")
    command(cluster, "restore", "--backup", "training", "--to", "from-backup")


def copy_tables(cluster: Cluster) -> None:
    command(cluster, "export", "--to", "exported", TABLE)
    command(cluster, "import", "imported", "./exported")
    back_up_and_restore(cluster, TABLE)
    command(cluster, "restore", TABLE, "--to", "from-history")


def export_to_a_bucket(cluster: Cluster) -> None:
    endpoint = cluster.endpoints[0]
    table = endpoint.call("DescribeTable", TableName=TABLE)["Table"]["TableArn"]
    arn = endpoint.call("ExportTableToPointInTime", TableArn=table, S3Bucket=BUCKET)["ExportDescription"]["ExportArn"]

    def ended() -> Any:
        export = endpoint.call("DescribeExport", ExportArn=arn)["ExportDescription"]
        return export["ExportStatus"] != "IN_PROGRESS" and export

    export = wait_until("the export", ended, pause=0.2)
    if export["ExportStatus"] != "COMPLETED":
        sys.exit(f"the export has FAILED: {export}")


def use_grpc(cluster: Cluster, share: float) -> None:
    """The Rust client sends its operations over streams, unlike the rows' single calls."""
    load = ["bench", "--table", "values", "--keys", "3000", "--value-size", "350"]
    command(cluster, *load, "--create", "3", "3", "--load-only")
    for workload in GRPC_WORKLOADS:
        milliseconds = max(100, round(1000 * share))
        options = ["--workload", workload, "--clients", "16", "--duration", f"{milliseconds}ms"]
        errors = json.loads(command(cluster, *load, *options))["errors"]
        # Transactions on random keys may meet, and then one is cancelled.
        if errors.keys() - {"TRANSACTION_CANCELLED"}:
            sys.exit(f"requests of the workload {workload} have FAILED: {errors}")


def reshape(cluster: Cluster) -> None:
    """Splits shards, and starts to move the replicas of one server to a new one."""
    command(cluster, "split-shard", TABLE, "--to", "4")
    cluster.add_server()
    command(cluster, "drain-node", f"127.0.0.1:{cluster.running[1].flag('--datanode-port')}")
    wait_until("a snapshot for the new server", lambda: total(cluster, "snapshots_total", "ok"), pause=0.2)
    command(cluster, "status")


def total(cluster: Cluster, metric: str, labels: str = "") -> float:
    return sum(Metrics(*cluster.running).all(metric, labels))


def has_merged(cluster: Cluster) -> bool:
    return total(cluster, "disk_written_bytes_total", "compaction") > 0


def wait_for_merges(cluster: Cluster) -> None:
    wait_until("a merge of the stores' files", lambda: has_merged(cluster))


def run_all(cluster: Cluster, share: float) -> None:
    count = math.ceil(ITEMS * share)
    import_csv(cluster, count)
    import_items(cluster, count)
    change_many_items(cluster)
    copy_tables(cluster)
    export_to_a_bucket(cluster)
    use_grpc(cluster, share)
    wait_until("the deletion of expired items", lambda: total(cluster, "ttl_deleted_items_total"), pause=0.2)
    reshape(cluster)


def sync(source: Cluster, target: Cluster) -> None:
    options = ["--from", source.endpoints[0].url, "--state", "sync", "--until-caught-up"]
    command(target, "sync", TABLE, *options)


def control(cluster: Cluster, name: str, /, **request: object) -> None:
    with closing(HTTPConnection(cluster.endpoints[0].address, timeout=TIMEOUT_SECONDS)) as connection:
        connection.request("POST", f"/_minidynamo/{name}", json.dumps(request), {"Content-Type": "application/json"})
        response = connection.getresponse()
        if response.status != HTTPStatus.OK:
            sys.exit(f"the control {name} has FAILED: {response.read()!r}")


def reset_between_tests(cluster: Cluster, share: float) -> None:
    endpoint = cluster.endpoints[0]
    control(cluster, "reset")
    create(endpoint, TABLE, None, ["team"])
    fill([endpoint], TABLE, math.ceil(SEEDED_ITEMS * share), person)
    control(cluster, "snapshot", name="seeded")
    for number in range(math.ceil(RESETS * share)):
        endpoint.call("PutItem", TableName=TABLE, Item=person(SEEDED_ITEMS + number))
        control(cluster, "reset", to="seeded")


def restart(cluster: Cluster, profiles: Path | None) -> None:
    stop(cluster, profiles)
    cluster.start_again()
    for server in cluster.running:
        server.until_ready()


def stop(cluster: Cluster, profiles: Path | None) -> None:
    """A process writes its counts when it exits, so SIGKILL would lose them."""
    cluster.check_running()
    for server in cluster.running:
        server.terminate()
    for server in cluster.running:
        if server.wait(TIMEOUT_SECONDS) != 0:
            raise server.failure(f"has ended with {server.returncode} after SIGTERM")
        # It creates the empty file at its start.
        if profiles and not any(it.stat().st_size for it in profiles.glob(f"server-{server.pid}.profraw")):
            raise server.failure("has written no profile: is the binary instrumented?")
