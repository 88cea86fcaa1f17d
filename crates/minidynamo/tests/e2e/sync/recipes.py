"""Runs the recipes from the text of their pages, while writers write.

A shell runs each command of a page. A comment is a step for the reader, and the test does it in their place.
"""

import json
import os
import re
import signal
import subprocess
import urllib.request
from pathlib import Path

from function import Function
from sites import (
    HOST,
    PORTS,
    ROOT,
    Dev,
    ForeignWriter,
    Process,
    Shell,
    Site,
    Skipped,
    Writers,
    item,
    new_address,
    run,
    say,
)

DYNOXIDE = ROOT / "target/dynoxide/bin/dynoxide"
VIEW = "NEW_AND_OLD_IMAGES"


class Recipe:
    def __init__(self, page, last_heading, replacements, secrets):
        """Takes the page up to `last_heading`, with the test's addresses and keys."""
        self.text, found, _ = (ROOT / "docs" / page).read_text().partition(f"\n## {last_heading}\n")
        assert found, last_heading
        self.admin, self.secrets = new_address(), secrets
        for old, new in ({"127.0.0.1:7481": self.admin} | replacements).items():
            assert old in self.text, f"{page} lacks {old}"
            self.text = self.text.replace(old, new)
        self.lines = self.blocks("sh").replace("\\\n", "").splitlines()
        assert set(re.findall(r"://([^:/]+)", self.blocks("sh"))) == {HOST}, "the page has another host"
        self.shell = Shell()

    def blocks(self, language):
        return "".join(re.findall(f"```{language}\n(.*?)```", self.text, re.DOTALL))

    def run(self, line, code=0):
        before = len(self.shell.output())
        self.shell.run(line, [code])
        if line.endswith("&"):
            self.job, self.job_line, self.job_offset = self.shell.job, line.removesuffix("&"), before

    def fill_in(self, placeholder: str, value: str) -> None:
        assert any(placeholder in it for it in self.lines), placeholder
        self.lines = [it.replace(placeholder, value) for it in self.lines]

    def up_to(self, step):
        """Runs the commands before the next comment, which must begin with these words."""
        while not (line := self.lines.pop(0)).startswith("#"):
            self.run(line)
        say(line)
        assert line.startswith(f"# {step}"), f"expected the step `{step}`"

    def until(self, condition, what):
        def holds():
            assert Path(f"/proc/{self.job}").exists(), "sync has ended"
            return condition()

        self.shell.until(holds, what)

    def up_to_following(self, tables):
        self.up_to("Wait until")
        lines = [f"{table}: following" for table in tables]
        self.until(lambda: all(it in self.shell.output()[self.job_offset :] for it in lines), lines)
        self.assert_no_secret([Path(f"/proc/{self.job}/cmdline")])

    def wait_for_metrics(self, table):
        def value(name):
            with urllib.request.urlopen(f"http://{self.admin}/metrics", timeout=30) as answer:
                found = re.search(rf'minidynamo_sync_{name}{{table="{table}"}} (\S+)', answer.read().decode())
            return float(found[1] if found else "nan")

        self.until(lambda: value("applied_changes_total") > 0 and value("lag_seconds") < 10, "the metrics")

    def assert_no_secret(self, files):
        for file in files:
            assert not any(secret.encode() in file.read_bytes() for secret in self.secrets), f"a secret is in {file}"

    def finish(self):
        assert not self.lines, self.lines
        self.assert_no_secret(Path().glob("*.log"))
        for directory in re.findall(r"--state ([\w-]+)", self.blocks("sh")):
            files = [it for it in Path(directory).rglob("*") if it.is_file()]
            assert files, directory
            self.assert_no_secret(files)


def assert_primary(site, table, view):
    described = site.describe(table)
    assert described["StreamSpecification"] == {"StreamEnabled": True, "StreamViewType": view}, described
    assert [it["IndexName"] for it in described["GlobalSecondaryIndexes"]] == ["by-value"], described
    assert site.expiry(table) == "expires"


def trigger(site: Dev, *arguments: str) -> dict:
    flags = ["--router", site.router, "--output", "json", *(["--ca-file", site.ca] if site.ca else [])]
    return json.loads(run(*flags, "trigger", *arguments, env={"MINIDYNAMO_KEY": f"sync:{site.secret}"}).stdout)


def only_trigger(site: Dev) -> str:
    (found,) = trigger(site, "list")["EventSourceMappings"]
    return found["UUID"]


def move_in_and_back(aws, ship):
    tables, here = ["orders"], Dev("here", secure=True, more_flags=ship.flags("here"))
    secrets = {"AWS_SECRET_ACCESS_KEY": "dummy-secret-for-aws", "AWS_SESSION_TOKEN": "dummy-token-for-aws"}
    os.environ.update(secrets, MINIDYNAMO_AWS_ENDPOINT=aws.url)
    replacements = {"https://db.example.com:8000": here.url, "ca.pem": here.ca, "SECRET": here.secret}
    has_lambda, cli = isinstance(aws, Dev), f"{ROOT}/target/programs/aws --endpoint-url {aws.url}"
    replacements |= {"aws dynamodb": f"{cli} dynamodb", "aws lambda": f"{cli} lambda" if has_lambda else "true"}
    recipe = Recipe("guides/coming-from-aws.md", "Move by an export", replacements, [here.secret, *secrets.values()])
    aws.create("orders", view=None)
    writers = Writers(aws, tables)
    recipe.up_to_following(tables)
    if has_lambda:
        # The table had no stream so far. The trigger begins at a moment without writes.
        writers.stop()
        recipe.fill_in("UUID_AT_AWS", trigger(aws, "create", "orders", "ship")["UUID"])
        writers = Writers(aws, tables)

    recipe.wait_for_metrics("orders")
    assert here.expiry("orders") is None
    recipe.up_to("Stop the writers")
    expected = writers.stop()
    recipe.up_to("Wait until the function")
    if has_lambda:
        ship.expect(writers.changes)
        ship.assert_got_each_once()
    recipe.up_to("Start the writers with the cluster's")
    here.assert_has(tables, expected)
    aws.assert_has(tables, expected)
    assert_primary(here, "orders", VIEW)

    here.delete("orders", "old-0")
    writers = Writers(here, tables)
    recipe.up_to_following(tables)
    recipe.up_to("Stop the writers")
    expected = writers.stop()
    recipe.up_to("Wait until `minidynamo trigger list`")
    ship.expect([("orders", "old-0", None), *writers.changes])
    ship.assert_got_each_once()
    recipe.fill_in("UUID_AT_CLUSTER", only_trigger(here))
    recipe.up_to("Start the writers with AWS's")
    aws.assert_has(tables, expected)
    assert_primary(aws, "orders", VIEW)
    if has_lambda:
        writers = Writers(aws, tables)
        writers.stop()
        ship.expect(writers.changes)
        ship.assert_got_each_once()
    recipe.finish()


def coming_from_aws():
    ship = Function()
    move_in_and_back(Dev("aws", more_flags=ship.flags("aws")), ship)


def another_server():
    """Dynoxide plays AWS, so `sync` gets none of our server's extensions."""
    if not DYNOXIDE.exists():
        raise Skipped("this test needs Dynoxide, which scripts/soak installs")
    port = next(PORTS)
    Process("dynoxide", DYNOXIDE, "--host", HOST, "--port", port).wait_for_port(port)
    move_in_and_back(Site([f"http://{HOST}:{port}"]), Function())


def second_site():
    tables = {"orders": VIEW, "people": "KEYS_ONLY"}
    ship = Function()
    a, b = (Dev(name, secure=True, more_flags=ship.flags(name)) for name in "ab")
    replacements = {"https://a.example.com:8000": a.url, "a.pem": a.ca, "SECRET_OF_A": a.secret}
    replacements |= {"https://b.example.com:8000": b.url, "b.pem": b.ca, "SECRET_OF_B": b.secret}
    recipe = Recipe("guides/second-site.md", "What the standby lacks", replacements, [a.secret, b.secret])
    Path(".aws").mkdir()
    Path(".aws/credentials").write_text(recipe.blocks("ini"))
    for table, view in tables.items():
        a.create(table, view)
    recipe.fill_in("UUID_AT_A", trigger(a, "create", "orders", "ship")["UUID"])
    writers = Writers(a, list(tables))
    recipe.up_to_following(tables)
    recipe.wait_for_metrics("orders")
    # It writes the table without a trigger, because its put may come before the trigger at the new primary.
    foreign = ForeignWriter(b, "people", "old-3")

    def stop(writers: Writers) -> dict:
        expected = writers.stop()
        ship.expect(writers.changes)
        return expected

    def write(site: Dev, name: str, value: str | None) -> None:
        if value is None:
            site.delete("orders", name)
        else:
            site.put("orders", name, value)
        ship.expect([("orders", name, value)])

    recipe.up_to("Stop the writers that still reach A")
    expected = stop(writers)
    recipe.until(lambda: b.items(tables) == expected, "the standby")
    # B is away when `sync` stores a write. Then `sync` freezes, and does not see the last writes.
    b.process.kill()
    write(a, "stored", "only in the directory")
    search = ["grep", "-rqs", "only in the directory", "a-to-b"]
    recipe.until(lambda: subprocess.run(search).returncode == 0, "the stored record")
    os.kill(recipe.job, signal.SIGSTOP)
    for name, value in [("lost", "only at A"), ("old-1", "stale"), ("old-2", None)]:
        write(a, name, value)
    a.create("young", VIEW, count=0)
    a.process.kill()
    os.kill(recipe.job, signal.SIGCONT)
    recipe.run(recipe.lines.pop(0))
    b.process.start()
    b.process.wait_for("ready:")
    recipe.run("minidynamo sync --all $TO_B --promote --force --yes", code=2)
    foreign.assert_refused()
    recipe.up_to("Start the writers with B's")
    expected |= foreign.acknowledged()
    b.assert_has(tables, expected | {("orders", "stored"): item("stored", "only in the directory")})
    for table, view in tables.items():
        assert_primary(b, table, view)
    write(b, "old-1", "new")
    write(b, "created", "only at B")
    writers = Writers(b, list(tables))

    recipe.up_to("Start A")
    a.process.start()
    a.process.wait_for("ready:")
    assert a.get("orders", "old-1") == item("old-1", "stale")
    for flag in ("", "--copy-again", "--adopt"):
        recipe.run(recipe.job_line + flag, code=4)
    # With --all, it might take the other table before it fails. The next owner would then wait for late writes.
    recipe.run("minidynamo sync orders $FROM_B $TO_A --state too-early --adopt", code=2)
    assert f"trigger delete {only_trigger(a)}" in recipe.shell.output()
    b.assert_has(tables, stop(writers))
    recipe.up_to("Wait a minute")
    ship.assert_got_each_once()

    recipe.up_to("Export")
    differences = Path("differences.txt").read_text()
    assert re.search(r'"lost".*missing in the target', differences) and "young: the table is missing" in differences
    writers = Writers(b, list(tables))
    recipe.up_to_following(tables)
    foreign = ForeignWriter(a, "people", "old-4")
    recipe.up_to("Stop the writers")
    expected = stop(writers)
    foreign.assert_refused()
    recipe.up_to("Wait until `at_b trigger list`")
    expected |= foreign.acknowledged()
    ship.assert_got_each_once()
    recipe.fill_in("UUID_AT_B", only_trigger(b))
    recipe.up_to("Start the writers with A's")
    assert ("orders", "lost") not in expected and ("orders", "old-2") in expected
    a.assert_has(tables, expected)
    for table, view in tables.items():
        assert_primary(a, table, view)

    writers = Writers(a, list(tables))
    recipe.up_to_following(tables)
    foreign = ForeignWriter(b, "people", "old-5")
    expected = stop(writers)
    recipe.until(lambda: b.items(tables) == expected, "the new standby")
    foreign.assert_refused()
    ship.assert_got_each_once()
    assert not trigger(b, "list")["EventSourceMappings"]
    recipe.run("kill $!; wait $!")
    recipe.finish()
