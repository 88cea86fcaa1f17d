"""The requests of bench/train, and how often it sends each.

It takes all rows of bench/counts, so a row for a new operation is trained too. LLVM favours the code that ran most. So
each row gets some cycles, and the requests of most applications get many.
"""

import math
import threading
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor, as_completed
from functools import partial

from . import counts_rows as counts
from . import training_calls as calls
from .counts_calls import FEW_CLIENTS, SOME_CLIENTS
from .counts_clients import connected
from .counts_rows import SERVERS, Row, Size, Table
from .counts_shapes import MAIN_SHAPES, SHAPES
from .counts_tables import Tables, needed_items
from .processes import progress

# In a cycle, each client of a row has a wave with each server.
USUAL_CYCLES = 3
COMMON_CYCLES = {
    "get": 90,
    "consistent get": 60,
    "query of one item": 30,
    "an item of a query of 20": 25,
    "an item of a scan of 100": 10,
    "an item of BatchGetItem": 15,
    "put of a new item": 30,
    "put of an existing item": 15,
    "put with a condition": 10,
    "put of a single client": 150,
    "update": 20,
    "update with a condition that returns the item": 10,
    "an item of a load by BatchWriteItem": 40,
    "put with an index and a stream": 12,
}
SIZES = [
    Size("600 B", 600, 6, [*SHAPES]),
    Size("7 KB", 7000, 6, [*SHAPES]),
    Size("150 KB", 150_000, 1, [*MAIN_SHAPES]),
]
# The scans of the reads expect only their table's first items.
WRITTEN = Table("written", 6)


def with_weights(rows: Sequence[Row]) -> list[Row]:
    return [it._replace(cycles=COMMON_CYCLES.get(it.name, USUAL_CYCLES)) for it in rows]


READS = with_weights(counts.READS)
WRITES = [
    it._replace(table=WRITTEN)
    for it in with_weights([*counts.WRITES, Row("update with a long expression", calls.rich_update)])
]
OTHER_TABLES = with_weights(counts.OTHER_TABLES)
SHAPED = [counts.shaped_row(verb, size, shape) for size in SIZES for verb in ("get", "put") for shape in size.shapes]


def cold_reads(share: float) -> list[Row]:
    """Their table is larger than a server's caches, so they read its files."""
    partitions = math.ceil(calls.LARGE_PARTITIONS * share)
    table = Table("large", 4, partial(calls.large_records, partitions))
    get = partial(calls.cold_get, partitions=partitions)
    query = partial(calls.range_query, partitions=partitions)
    return [
        Row("cold get", get, cycles=60, table=table),
        Row("cold consistent get", partial(get, ConsistentRead=True), cycles=30, table=table),
        Row("cold get of a single client", get, clients=1, cycles=300, table=table),
        Row("query of a range", query, SOME_CLIENTS, cycles=90, table=table),
        Row("scan of a segment", calls.scan_of_a_segment, FEW_CLIENTS, cycles=12, table=table),
    ]


def common(rows: Sequence[Row]) -> list[Row]:
    return [it for it in rows if it.name in COMMON_CYCLES]


def send_row(tables: Tables, row: Row, share: float) -> None:
    tables.with_attempts(row, partial(send_waves, tables, row, share))


def send_waves(tables: Tables, row: Row, share: float, attempt: int) -> None:
    count = math.ceil(SERVERS * row.cycles * share)
    waves = [row.wave(tables.created[row.table], attempt, number) for number in range(count)]
    tables.store(row.table, needed_items(waves))
    with connected(tables.cluster, waves[0][0].operation, row.clients) as clients:
        for wave in waves:
            # Beside writes, a replica may lag at any time.
            clients.send(wave, may_be_stale=True)
    if effect := waves[-1][0].effect:
        tables.check(row.table, effect)


def send(tables: Tables, share: float, *lanes: Sequence[Row]) -> None:
    """Sends this share of each row's cycles. The lanes run side by side, as reads and writes do in real use."""
    stopped = threading.Event()

    def send_lane(rows: Sequence[Row]) -> None:
        for row in rows:
            if stopped.is_set():
                return
            send_row(tables, row, share)

    begun = time.monotonic()
    rows = [row for lane in lanes for row in lane]
    for row in rows:
        if row.table not in tables.created:
            tables.add(row.table)
    with ThreadPoolExecutor(len(lanes)) as threads:
        try:
            for done in as_completed([threads.submit(send_lane, it) for it in lanes]):
                done.result()
        finally:
            # After a failure or an interrupt, the other lanes end with their present row.
            stopped.set()
    progress(f"  {len(rows)} kinds of requests: {time.monotonic() - begun:.0f} s")
