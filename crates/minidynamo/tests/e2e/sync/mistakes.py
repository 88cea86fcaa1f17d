"""Bad input ends `sync` with one line that says what to do, and loses nothing."""

import errno
import os
import re
import shutil
import subprocess
from pathlib import Path

from sites import CLEANUP, TIME_LIMIT, Dev, Process, Skipped, Writers, new_address, run, say, stream, until

WRONG_SECRET = "a-wrong-dummy-secret"


def assert_one_line(output, pattern):
    """Progress and warnings may come before the error."""
    lines = output.splitlines()
    assert lines and [it for it in lines if it.startswith("error")] == lines[-1:], output
    say(lines[-1])
    assert re.search(pattern, lines[-1]), f"expected `{pattern}`"


def bad_input():
    source, target = Dev("source", secure=True), Dev("target")
    source_key = f"sync:{source.secret}"
    os.environ.update(MINIDYNAMO_FROM_KEY=source_key, MINIDYNAMO_FROM_CA_FILE=source.ca)

    def command(table, state, origin=source.url, to=target.url):
        return ["sync", table, "--from", origin, "--to", to, "--state", state]

    def refused(arguments, code, pattern, **env):
        done = run(*arguments, code=code, env=env)
        assert_one_line(done.stderr, pattern)
        assert not any(it in done.stdout + done.stderr for it in (source.secret, WRONG_SECRET)), done

    for table in ("orders", "other-keys", "taken"):
        source.create(table, "NEW_IMAGE", count=5)
    source.create("no-stream", view=None, count=0)
    target.create("taken", view=None, count=7)
    run("--router", target.router, "create-table", "other-keys", "--key", "name:S")
    run("certs", "create", "other-certs", "--hosts", "localhost")
    Path("a-file").touch()
    taken = target.items(["taken"])

    nobody = f"https://{new_address()}"
    for side in ("origin", "to"):
        refused(command("orders", side, **{side: nobody}), 5, f"{nobody}.*check the address")
    orders = command("orders", "state")
    refused(orders, 1, "MINIDYNAMO_FROM_KEY", MINIDYNAMO_FROM_KEY=f"sync:{WRONG_SECRET}")
    refused(orders, 1, "--from-ca-file", MINIDYNAMO_FROM_CA_FILE="other-certs/cluster/ca.pem")
    refused(command("orders", "a-file"), 1, "a-file")
    refused(command("absent", "absent"), 7, "absent")
    refused(command("no-stream", "no-stream"), 2, "aws dynamodb update-table")
    refused(command("other-keys", "other-keys"), 2, "has the key .*name.*delete")
    refused(command("taken", "taken"), 2, "--adopt")
    target.assert_has(["taken"], taken)
    to_source = {"MINIDYNAMO_TO_KEY": source_key, "MINIDYNAMO_TO_CA_FILE": source.ca}
    refused([*command("orders", "same", to=source.url), "--adopt"], 2, "the same table", **to_source)

    sync = Process("sync", "minidynamo", *orders)
    sync.wait_for("orders: following")
    refused(orders, 1, "in use by another sync")
    sync.stop()

    shutil.copytree("state", "damaged-state")
    for file in Path("damaged-state").rglob("*"):
        if file.is_file() and (content := bytearray(file.read_bytes())):
            content[len(content) // 2] ^= 1
            file.write_bytes(content)
    refused(command("orders", "damaged-state"), 1, "is damaged.*--adopt")

    old_stream = source.describe("orders")["LatestStreamArn"]
    source.call("update_table", TableName="orders", StreamSpecification={"StreamEnabled": False})
    source.wait_until_active("orders")
    source.delete("orders", "old-0")
    source.put("orders", "unseen", "in no stream")
    source.call("update_table", TableName="orders", **stream("NEW_IMAGE"))
    until(lambda: source.describe("orders")["LatestStreamArn"] != old_stream, "a new stream")
    refused(orders, 4, "--copy-again")
    run(*orders, "--copy-again", "--until-caught-up")
    target.assert_has(["orders"], source.items(["orders"]))


def full_directory():
    """`check.py` runs this case with its own mounts."""
    Path("disk").mkdir()
    if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=4m", "tmpfs", "disk"]).returncode != 0:
        raise Skipped("can't mount a small file system")
    CLEANUP.callback(subprocess.run, ["umount", "disk"])
    source, target = Dev("source"), Dev("target")
    source.create("orders", "NEW_IMAGE")
    writers = Writers(source, ["orders"])
    sides = ["--from", source.url, "--to", target.url]
    sync = Process("sync", "minidynamo", "sync", "orders", *sides, "--state", "disk/state")
    sync.wait_for("orders: following")

    def fill():
        """Also takes the space that `sync` has freed since."""
        try:
            with open("disk/ballast", "ab") as ballast:
                ballast.write(bytes(5 << 20))
        except OSError as error:
            assert error.errno == errno.ENOSPC
        return sync.child.poll() is not None

    until(fill, "the end of sync")
    assert sync.child.wait(TIME_LIMIT) == 1
    assert_one_line(sync.output(), "disk/state.*is full; free")
    expected = writers.stop()
    Path("disk/ballast").unlink()
    sync.start()
    sync.until(lambda: target.items(["orders"]) == expected, "all writes at the target")
