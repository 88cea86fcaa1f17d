"""The table `orders` of the guides, and its clients."""

import json
import random
from pathlib import Path

from sites import Dev, Writers, run

TABLE = "orders"
CUSTOMERS = ["secret-ada", "secret-bob", "secret-cyd"]
# As in production, each scratch table gets a history and a backup.
SCHEDULE = ["--backup-recovery-days", 7, "--backup-every", "24h"]


def order(name):
    """Each string that a masked copy must not have contains `secret`."""
    return {
        "id": {"S": name},
        "customer": {"S": random.choice(CUSTOMERS)},
        "status": {"S": random.choice(["open", "paid"])},
        "due": {"S": f"2026-{random.randint(1, 12):02}"},
        "total": {"N": f"{random.randrange(10**30, 10**31)}.25"},
        "tel": {"S": f"secret-{random.getrandbits(32)}"},
        "address": {"M": {"street": {"S": "secret street"}, "grid": {"N": "1." + "7" * 37}}},
    }


class Shop(Dev):
    """A cluster with the table. Its index makes `export` print a definition."""

    def __init__(self, more_flags=()):
        super().__init__("shop", more_flags=more_flags)
        self.command("create-table", TABLE, 2, "--key", "id:S")
        self.command("update-table", TABLE, "--add-index", "by-due", "--key", "due:S")
        # These are the names that the writers use first.
        self.add(*(order(f"{writer}-{number}") for writer in range(2) for number in range(150)))

    def command(self, *arguments):
        return run("--router", self.router, *arguments).stdout

    def add(self, *items):
        Path("items.jsonl").write_text("\n".join(map(json.dumps, items)))
        self.command("import", TABLE, "items.jsonl", "--overwrite")

    def remove(self, name):
        self.call("delete_item", TableName=TABLE, Key={"id": {"S": name}})

    def orders(self, table=TABLE):
        return {name: it for (_, name), it in self.items([table]).items()}

    def backups(self, table):
        return json.loads(self.command("backup", "list", "--table", table, "--output", "json"))["backups"]


class Clients(Writers):
    """They put and delete orders. `release` gives an order the form in which they write it."""

    def __init__(self, shop, release=lambda it: it):
        self.release = release
        super().__init__(shop, [TABLE])

    def write(self, name, *_):
        if random.random() < 0.3:
            self.site.remove(name)
            self.expected.pop((TABLE, name), None)
        else:
            item = self.release(order(name))
            self.site.call("put_item", TableName=TABLE, Item=item)
            self.expected[TABLE, name] = item
