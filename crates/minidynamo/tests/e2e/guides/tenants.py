"""The recipes of docs/guides/tenants.md. The tests of policies.md cover the limits."""

import json
import secrets
from datetime import UTC, datetime
from pathlib import Path

from reader import Reader
from shop import SCHEDULE
from sites import Dev, run, until

PAGE = "tenants.md"
TABLE = "notes"
TENANT = "acme"
# One name begins with the tenant's.
OTHERS = ["acme-2", "zenith"]


def now():
    return datetime.now(UTC).isoformat(timespec="milliseconds")


def note(tenant, name):
    """Its text is random, so that compression leaves it readable in the files."""
    return {"tenant": {"S": tenant}, "id": {"S": f"{tenant}/{name}"}, "text": {"S": secrets.token_urlsafe(24)}}


def of_tenant(notes):
    return {name: it for name, it in notes.items() if it["tenant"]["S"] == TENANT}


def of_others(notes):
    return {name: it for name, it in notes.items() if it["tenant"]["S"] != TENANT}


def texts_in(folder, notes):
    files = []
    for path in Path(folder).rglob("*"):
        try:
            files.append(path.read_bytes())
        except (FileNotFoundError, IsADirectoryError):
            continue
    texts = (it["text"]["S"] for it in notes)
    return [text for text in texts if any(text.encode() in data for data in files)]


class Service(Dev):
    """A cluster with the table, whose index has copies of the texts."""

    def __init__(self):
        super().__init__("service", more_flags=SCHEDULE)
        # Each version of each of the tenant's notes.
        self.written = []
        self.command("create-table", TABLE, 2, "--key", "tenant:S", "--sort-key", "id:S")
        self.command("update-table", TABLE, "--add-index", "by-text", "--key", "text:S")
        self.add(*(note(tenant, number) for tenant in [TENANT, *OTHERS] for number in range(20)))
        self.command("backup", "enable", TABLE)

    def command(self, *arguments):
        return run("--router", self.router, *arguments).stdout

    def add(self, *notes):
        self.written += [it for it in notes if it["tenant"]["S"] == TENANT]
        for it in notes:
            self.call("put_item", TableName=TABLE, Item=it)

    def store_changes(self):
        """`erase-deleted` waits until the history has the deletions. An idle one takes them only each minute."""
        self.command("changes", TABLE, "--from", now(), "--until", "now")

    def notes(self):
        return {name: it for (_, name), it in self.items([TABLE]).items()}


def export(reader, service):
    with reader.section("Export a tenant") as blocks:
        reader.type(blocks.pop(0))
    lines = (reader.directory / "acme.jsonl").read_text().splitlines()
    assert sorted(map(json.loads, lines), key=lambda it: it["id"]["S"]) == list(of_tenant(service.notes()).values())


def restore(reader, service, time):
    earlier = service.notes()
    for tenant in [TENANT, *OTHERS]:
        service.add(note(tenant, 0), note(tenant, "new"))
        service.call("delete_item", TableName=TABLE, Key={"tenant": {"S": tenant}, "id": {"S": f"{tenant}/1"}})
    later = service.notes()
    with reader.section("Restore a tenant") as blocks:
        reader.type(blocks.pop(0).replace("2026-03-01 14:30 UTC", time))
    assert service.notes() == of_tenant(earlier) | of_others(later)


def erase(reader, service):
    others = of_others(service.notes())
    with reader.section("Erase a tenant") as blocks:
        deletion, search = blocks.pop(0).splitlines()
        assert reader.type(search)
        # The reader may repeat it for a tenant that is gone.
        for _ in range(2):
            reader.type(deletion)
            assert not reader.type(search)
        reader.type(blocks.pop(0))
        reader.assert_no_file_is_left()
        assert texts_in("service-data/node-1", service.written), "the search finds nothing"
        service.store_changes()
        printed = reader.type(blocks.pop(0))
    assert f"table {TABLE}: " in printed.partition("backups and histories that may have")[2], printed
    assert not texts_in("service-data/node-1", service.written)
    assert not texts_in(".local/state/minidynamo", service.written)
    assert texts_in("service-data/node-1", others.values())
    assert service.notes() == others


def one_tenant():
    service = Service()
    reader = Reader(PAGE, service)
    export(reader, service)
    time = now()
    restore(reader, service, time)
    erase(reader, service)

    # A restore brings the tenant back.
    service.command("delete-table", TABLE)
    until(lambda: TABLE not in service.call("list_tables")["TableNames"], "the deletion")
    service.command("restore", TABLE, "--at", time)
    assert of_tenant(service.notes())
    erase(reader, service)
