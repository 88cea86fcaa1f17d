"""The parts of bench/train that need no server. scripts/soak runs the whole training."""

import sys
from contextlib import ExitStack
from pathlib import Path

import pytest
from measuring import counts_calls, training_items, training_rows
from measuring.counts_calls import Created, Place
from measuring.counts_rows import ROWS, Setup
from measuring.processes import Binary, Cluster, started
from measuring.training_work import stop

TRAINED = training_rows.READS + training_rows.WRITES + training_rows.OTHER_TABLES
# At SIGTERM, it writes its second argument into its profile, and ends with the third.
SERVER = """
import os, pathlib, signal, sys
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
print("ready", flush=True)
signal.sigwait([signal.SIGTERM])
pathlib.Path(sys.argv[1], f"server-{os.getpid()}.profraw").write_text(sys.argv[2])
sys.exit(int(sys.argv[3]))
"""


def test_each_kind_of_request_is_trained_and_each_weight_has_its_row() -> None:
    names = {it.name for it in TRAINED}
    assert names >= {it.name for it in ROWS if it.setup is Setup.SERVERS}
    assert names >= set(training_rows.COMMON_CYCLES)


def test_each_row_works_with_the_items_of_the_training(monkeypatch: pytest.MonkeyPatch) -> None:
    contents = list(counts_calls.contents())
    monkeypatch.setattr(counts_calls, "contents", lambda: contents)
    counts_calls.use_contents(training_items.contents())
    table = Created("table", "id", "iterator")
    for row in TRAINED + training_rows.SHAPED + training_rows.cold_reads(1):
        body = row.call(Place(row.name, table, 0, 0)).body
        assert body
        assert b'"status_of_the_delivery_leg_1"' not in body


def stop_a_server(folder: Path, counts: str, exit_code: int) -> None:
    with ExitStack() as processes:
        cluster = Cluster(Binary("unused"), folder, processes, ())
        cluster.add(started([sys.executable, "-c", SERVER, str(folder), counts, str(exit_code)]), folder)
        cluster.running[0].until_ready()
        stop(cluster, folder)


def test_each_server_must_stop_cleanly_and_write_its_counts(tmp_path: Path) -> None:
    stop_a_server(tmp_path, "counts", 0)
    with pytest.raises(SystemExit, match="has written no profile"):
        stop_a_server(tmp_path, "", 0)
    with pytest.raises(SystemExit, match="has ended with 1"):
        stop_a_server(tmp_path, "counts", 1)
