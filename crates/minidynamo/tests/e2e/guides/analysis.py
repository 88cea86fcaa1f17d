"""The recipes of docs/guides/analysis.md."""

import csv
import decimal
import json
import os
import subprocess
import threading
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from reader import Reader
from shop import CUSTOMERS, TABLE, Clients, Shop, order
from sites import CLEANUP, HOST, PORTS, ROOT, Process, Skipped, until

PAGE = "analysis.md"
LIBRARIES = ROOT / "target/analysis/python"
IS_ROOT = os.geteuid() == 0
POSTGRES = (Path("/opt/minidynamo-tests") if IS_ROOT else ROOT / "target/programs") / "postgres/bin"
NOBODY = 65534


def duckdb_report():
    os.environ["PATH"] = f"{LIBRARIES}/duckdb_cli:{os.environ['PATH']}"
    Path(".duckdbrc").write_text("SET autoinstall_known_extensions = false;\n")
    decimal.getcontext().prec = 38
    shop = Shop()
    reader = Reader(PAGE, shop)
    with reader.section("DuckDB on an export") as blocks:
        export, report, clean_up = (blocks.pop(0) for _ in range(3))
    reader.type(export)
    rows = list(csv.reader(reader.type(report).splitlines()))
    for customer in CUSTOMERS:
        totals = [decimal.Decimal(it["total"]["N"]) for it in shop.orders().values() if it["customer"]["S"] == customer]
        assert [customer, str(len(totals)), str(sum(totals))] in rows, rows
    saved = reader.type("""duckdb -csv -noheader -c "SELECT id, total FROM 'orders.parquet'" 2>/dev/null""")
    assert dict(csv.reader(saved.splitlines())) == {name: it["total"]["N"] for name, it in shop.orders().items()}
    reader.type(clean_up)
    reader.assert_no_file_is_left()

    shop.add(order("fraction") | {"total": {"N": "1e-30"}})
    reader.type(export)
    assert "over 2 decimal places" in reader.shell.run(report, codes=[1])


def start_postgres():
    if not (POSTGRES / "postgres").exists():
        raise Skipped("it needs PostgreSQL, which scripts/test installs with micromamba")
    port, as_user = next(PORTS), []
    os.environ.update(PATH=f"{POSTGRES}:{os.environ['PATH']}", PGHOST=HOST, PGPORT=str(port), PGUSER="postgres")
    data = Path("postgres-data").resolve()
    data.mkdir()
    if IS_ROOT:
        # PostgreSQL does not run as root.
        as_user = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"]
        Path().chmod(0o711)
        os.chown(data, NOBODY, NOBODY)
    initdb = [POSTGRES / "initdb", "--auth=trust", "--username=postgres", "--encoding=UTF8", "--no-sync", data]
    subprocess.run([*as_user, *initdb], check=True)
    settings = [f"--listen_addresses={HOST}", "--unix_socket_directories=", "--fsync=off"]
    server = Process("postgres", *as_user, POSTGRES / "postgres", "-D", data, *settings)
    # Unlike a kill, this also ends its children, and frees its shared memory.
    CLEANUP.callback(server.stop)
    server.wait_for("ready to accept connections")


def query(statement):
    command = ["psql", "--no-align", "--tuples-only", "--command", statement]
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout.splitlines()


class Relay:
    """Passes the trigger's batches on, and keeps them. It loses the first response, so the trigger repeats a batch."""

    def __init__(self, target):
        self.target, self.batches = target, []
        relay = self

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self):
                batch = self.rfile.read(int(self.headers["content-length"]))
                relay.send(batch)
                relay.batches.append(batch)
                self.send_response(500 if relay.batches[0] is batch else 204)
                self.end_headers()

            def log_message(self, *_):
                pass

        server = ThreadingHTTPServer((HOST, next(PORTS)), Handler)
        self.url = f"http://{HOST}:{server.server_port}"
        threading.Thread(target=server.serve_forever, daemon=True).start()
        CLEANUP.callback(server.shutdown)

    def send(self, batch):
        urllib.request.urlopen(self.target, batch).close()


def postgres_follower():
    start_postgres()
    os.environ["PYTHONPATH"] = str(LIBRARIES)
    port = next(PORTS)
    relay = Relay(f"http://{HOST}:{port}")
    shop = Shop(["--function", f"postgres={relay.url}"])
    shop.add(order("changed"), order("deleted"), order("odd") | {"note": {"S": "ü\0 \\u0000 \\\0"}})
    reader = Reader(PAGE, shop, {'("127.0.0.1", 3000)': f'("{HOST}", {port})'})

    def is_current():
        copied = map(json.loads, query("SELECT item FROM order_items WHERE item IS NOT NULL"))
        expected = shop.orders()
        expected["odd"]["note"] = {"S": "ü\ufffd \\u0000 \\\ufffd"}
        return {it["id"]["S"]: it for it in copied} == expected

    with reader.section("PostgreSQL behind a trigger") as blocks:
        schema, serve, load, purge, remove = (blocks.pop(0) for _ in range(5))
    reader.type(schema + serve)
    reader.shell.wait_for_port(port)
    clients = Clients(shop)
    reader.type(load)
    Path("old-export.json").write_text(shop.command("export", TABLE))
    clients.stop()
    shop.add(order("changed"), order("brief"))
    until(is_current, "the copy")
    shop.remove("deleted")
    shop.remove("brief")
    until(is_current, "the deletions")
    totals = {f"{name}|{it['total']['N']}" for name, it in shop.orders().items()}
    assert set(query("SELECT id, total FROM orders")) == totals

    reader.type(purge)
    reader.type("python3 follow.py load < ../old-export.json")
    assert is_current(), "the export has overwritten later changes"
    for batch in relay.batches[::-1]:
        relay.send(batch)
    assert is_current(), "a repeated batch has overwritten later changes"

    query("UPDATE order_items SET changed = changed - interval '3 days'")
    reader.type(purge)
    assert is_current() and not query("SELECT key FROM order_items WHERE item IS NULL")
    reader.type(remove)
    assert not json.loads(shop.command("trigger", "list", "--output", "json"))["EventSourceMappings"]
    assert not query("SELECT relname FROM pg_class WHERE relname LIKE 'order%'")
    reader.assert_no_file_is_left()
