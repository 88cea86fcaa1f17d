"""Deleted values and keys leave all files of the data nodes."""

import datetime
import sys
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))
from cases import main
from cluster import DAY, HOUR, Cluster
from features import RESPONSES_END, STREAMED, Data, batch, overwrite, put, update
from search import search
from sites import TIME_LIMIT, Process, run, until

# A request waits at least so many seconds for a node that is down, or for a leader.
PATIENCE = 15


def utc(millis):
    return datetime.datetime.fromtimestamp(millis / 1000, datetime.UTC).strftime("%F %T.%f")[:-3] + " UTC"


def assert_stream_holds(cluster, report):
    end = report["before_millis"] + DAY
    for node in report["nodes"]:
        (hold,) = (it for it in node["erasure"]["holds"] if it["reason"] == "stream")
        assert hold["table"] == STREAMED and end <= hold["until_millis"] < end + HOUR, report
    assert any(f"table {STREAMED}: its stream keeps records until" in it for it in report["obstacles"]), report

    # The round has taken no record: two puts of the recent generation, and a deletion of each generation.
    run("trigger", "create", STREAMED, "ship", "--from", "oldest")
    until(lambda: len(cluster.function.events) == 4, "the records of the stream")


def export(cluster, table, millis):
    request = {"TableArn": cluster.describe(table)["TableArn"], "S3Bucket": "exports", "ExportTime": millis / 1000}
    arn = cluster.call("export_table_to_point_in_time", **request)["ExportDescription"]["ExportArn"]

    def is_complete():
        return cluster.call("describe_export", ExportArn=arn)["ExportDescription"]["ExportStatus"] == "COMPLETED"

    until(is_complete, "the export")


def by_command():
    cluster = Cluster()
    data = Data(cluster)
    data.use_all_features()
    data.delete()

    cluster.clock.skip(RESPONSES_END)
    report = cluster.erase(code=1)
    assert_stream_holds(cluster, report)
    assert {it["kind"] for it in report["copies"]["archives"] if it["table"] == "archived"} == {"backup", "history"}

    cluster.clock.skip(DAY + HOUR)
    cluster.erase("--before", utc(report["before_millis"]))
    data.assert_erased()

    # Each of these restores the deleted items into a hidden table.
    for restore in [
        lambda: run("changes", "archived", "--from", utc(data.before_deletions), "--until", "now"),
        lambda: export(cluster, "archived", data.before_deletions),
    ]:
        restore()
        cluster.wait_for_marks(data.deleted.named("backup_and_history"))
        cluster.erase()
        data.assert_erased()

    cluster.restart_nodes()
    data.assert_erased()


def killed_in_a_round():
    cluster = Cluster()
    data = Data(cluster)
    data.use_all_features()
    data.delete()
    cluster.clock.skip(DAY + HOUR)

    # Each node dies at another step: before it removes a segment of its log, its journal, or a rewritten table.
    for node, part in zip(cluster.nodes, ["/log/", ".jnl", "/tables/"], strict=True):
        node.die_at(part)
    begun = time.monotonic()
    command = Process("erase-deleted", "minidynamo", "erase-deleted", "--before", utc(data.after_deletions))
    waiting = list(cluster.nodes)
    while waiting:
        node = until(lambda: next((it for it in waiting if it.was_killed()), None), "a kill")
        assert search(node.directory, data.deleted), "the kill came too late"
        node.kill_file.unlink()
        node.start()
        waiting.remove(node)
    if command.child.wait(TIME_LIMIT) != 0:
        assert time.monotonic() - begun >= PATIENCE, "only a slow machine may make the command give up"
        cluster.wait_for_nodes()
        cluster.erase()
    data.assert_erased()

    cluster.restart_nodes()
    data.assert_erased()


def with_a_node_down():
    cluster = Cluster()
    data = Data(cluster)
    data.use_all_features()
    *others, absent = cluster.nodes
    absent.kill()
    data.delete()
    cluster.clock.skip(DAY + HOUR)

    report = cluster.erase("--before", utc(data.after_deletions), code=1)
    assert any(it.startswith(f"data node {absent.address} is down") for it in report["obstacles"]), report
    assert {it.name for it in search(absent.directory, data.deleted)} == set(data.deleted)

    absent.start()
    cluster.wait_until_erased(report["before_millis"], others)
    cluster.assert_no_file_has(data.deleted, others)
    # It has missed the request, so its schedule decides.
    cluster.clock.skip(15 * DAY)
    cluster.wait_until_erased(report["before_millis"])
    data.assert_erased()


def by_schedule():
    cluster = Cluster("--erase-within", "10s")
    run("create-table", "plain", 2, "--key", "id:S", "--sort-key", "at:S")
    data = Data(cluster)
    data.write("flushed", [put, overwrite, update, batch])
    cluster.wait_for_marks(data.deleted, lambda it: it.is_compressed)
    data.delete_items()
    deleted_at = cluster.clock.now()

    # The metric has whole seconds.
    cluster.wait_until_erased(deleted_at + 1000)
    cluster.assert_no_file_has(data.deleted)
    for node in cluster.nodes:
        assert deleted_at <= 1000 * node.metric("minidynamo_erased_before_timestamp_seconds") <= cluster.clock.now()
    assert "the data nodes have erased all that was deleted before" in run("status", code=None).stdout
    cluster.wait_for_marks(data.kept)
    cluster.assert_has(["plain"], data.expected)


if __name__ == "__main__":
    main([by_command, killed_in_a_round, with_a_node_down, by_schedule])
