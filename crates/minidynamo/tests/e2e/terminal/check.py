"""Shows and checks the commands on a terminal of 110 columns. The argument is the binary.

It needs the default ports, so it runs in namespaces of its own. Their processes end with it.
"""

import contextlib
import fcntl
import json
import os
import pty
import re
import select
import shlex
import shutil
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import termios
import urllib.request
from collections.abc import Iterator

COLUMNS = 110
SKIPPED = 77
UNSHARE = ["setpriv", "--pdeathsig", "KILL", "unshare", "--map-root-user", "--net", "--pid", "--kill-child"]
BINARY = os.path.abspath(sys.argv[1])
LOCAL = "--router 127.0.0.1:8000"
failures: list[str] = []


def check(holds: bool, what: str) -> None:
    if not holds:
        failures.append(what)
        print(f"FAILED: {what}")


def start(line: str, **variables: str) -> tuple[subprocess.Popen[bytes], int]:
    print(f"\n$ minidynamo {line}")
    ours, theirs = pty.openpty()
    fcntl.ioctl(theirs, termios.TIOCSWINSZ, struct.pack("4H", 50, COLUMNS, 0, 0))
    words, env = [BINARY, *shlex.split(line)], os.environ | variables
    process = subprocess.Popen(words, stdin=theirs, stdout=theirs, stderr=theirs, env=env, start_new_session=True)
    os.close(theirs)
    return process, ours


def read(terminal: int, until: str = "(?!)") -> str:
    """Reads to the end, or until the text matches."""
    data, text = b"", ""
    while not re.search(until, text, re.DOTALL):
        assert select.select([terminal], [], [], 30)[0], f"nothing follows {text!r}"
        try:
            data += os.read(terminal, 65536)
        except OSError:
            break
        text = re.sub(r"\x1b\[[0-9;?]*[a-zA-Z]|\r", "", data.decode(errors="replace"))
    print(text, end="")
    return text


def shown(line: str, code: int, *parts: str, **variables: str) -> str:
    process, terminal = start(line, **variables)
    text = read(terminal)
    check(process.wait() == code, f"{line}: exit code {code}")
    os.close(terminal)
    for part in parts:
        check(part in text, f"{line}: shows {part!r}")
    return text


def piped(line: str) -> subprocess.CompletedProcess[str]:
    words = [BINARY, *shlex.split(line)]
    return subprocess.run(words, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=30)


@contextlib.contextmanager
def server(line: str) -> Iterator[None]:
    with subprocess.Popen([BINARY, *line.split()], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as process:
        try:
            assert process.stdout and process.stdout.readline().startswith(b"ready"), line
            yield
        finally:
            process.kill()


def call(operation: str, **members: object) -> None:
    headers = {"content-type": "application/x-amz-json-1.0", "x-amz-target": f"DynamoDB_20120810.{operation}"}
    body = json.dumps({"TableName": "shop", **members}).encode()
    urllib.request.urlopen(urllib.request.Request("http://127.0.0.1:8000", body, headers), timeout=30).close()


def fill() -> None:
    index = {"IndexName": "GSI1", "KeySchema": [{"AttributeName": "GSI1PK", "KeyType": "HASH"}]}
    call(
        "CreateTable",
        BillingMode="PAY_PER_REQUEST",
        AttributeDefinitions=[{"AttributeName": name, "AttributeType": "S"} for name in ("PK", "SK", "GSI1PK")],
        KeySchema=[{"AttributeName": "PK", "KeyType": "HASH"}, {"AttributeName": "SK", "KeyType": "RANGE"}],
        GlobalSecondaryIndexes=[{**index, "Projection": {"ProjectionType": "ALL"}}],
        StreamSpecification={"StreamEnabled": True, "StreamViewType": "NEW_IMAGE"},
    )
    call("UpdateTimeToLive", TimeToLiveSpecification={"AttributeName": "until", "Enabled": True})
    for number in range(10):
        item = {"PK": "ODD" if number % 2 else "EVEN", "SK": f"ORDER#{number}", "GSI1PK": "Köln"}
        item |= {"note": "long " * 15 * number + "end", f"attribute{number}": "value"}
        call("PutItem", Item={name: {"S": text} for name, text in item.items()})


def tables() -> None:
    check(".index-" not in shown("list-tables", 0, "using `minidynamo local`", "shop"), "no index table")
    check(".index-" in piped(f"{LOCAL} list-tables").stdout, "a pipe gets index tables")
    shown("--router http://localhost:8000 describe-table shop", 0, "PK:S, sort key SK:S", "GSI1", "NEW_IMAGE", "until")
    check('"KeySchema"' in piped(f"{LOCAL} describe-table shop --output json").stdout, "JSON has the definition")
    check(len(piped(f"{LOCAL} describe-table shop").stdout.splitlines()) == 4, "a pipe gets only the shards")
    shown("status", 0, ": 1 table and 1 internal table, ")
    check(": 2 tables, " in piped(f"{LOCAL} status").stdout, "a pipe counts the tables that it gets listed")
    shown("query shop", 2, "`minidynamo sql`")
    check("create" not in shown("delete-table nope --yes", 7, "list-tables"), "no advice to create it")
    with open("items.json", "w") as file:
        file.write("{}")
    shown("import items.json", 2, "./items.json")
    said = subprocess.run([BINARY, *LOCAL.split(), "import", "items.json"], input=b"", capture_output=True).stderr
    check(b"./items.json" in said, "a script is told how to name a file too")
    process, terminal = start("import shop")
    check("Ctrl-D" in read(terminal, "Ctrl-D.*\n"), "import says that it waits")
    process.kill()
    process.wait()


def statements() -> None:
    for columns in ("*", "GSI1PK, note, SK, PK"):
        lines = shown(f"{LOCAL} sql 'select {columns} from shop'", 0, "10 items", "--wide").splitlines()
        check(max(map(len, lines)) <= COLUMNS and lines[0].startswith("PK"), "the items fit, with the keys first")
    check(piped(f"{LOCAL} sql 'select note from shop'").stdout.count("end\n") == 10, "a pipe gets whole values")
    shown("sql 'select * from shop limit 5'", 2, "no LIMIT", "\n" + " " * 21 + "^^^^^\n")
    said = piped(f"{LOCAL} sql 'select * from shop limit 5'").stderr
    check(said.startswith("error: INVALID_REQUEST: body: ") and said.count("\n") == 1, "a pipe gets one line")
    shown("sql 'select count(*) from shop'", 2, "no COUNT")
    shown("sql 'show tables'", 2, "list-tables")
    shown("""sql 'select * from shop where PK = "ODD"'""", 2, "'ODD'", '("ODD")')
    shown("""sql 'select * from shop where PK = ("PK")'""", 0, "10 items")
    shown("sql 'select * from shpo'", 7, "`shpo`")
    shown("sql 'select * from shop-dev'", 2, 'double quotes: "shop-dev"')
    process, terminal = start("sql")
    read(terminal, "sql> ")
    one = "select note from shop where PK = 'EVEN' and SK = 'ORDER#2';"
    for typed, answer in [("help", "INSERT INTO"), ("show tables", "available"), ("wide", "whole"), (one, "long end")]:
        os.write(terminal, f"{typed}\r".encode())
        check(answer in read(terminal, "\n.*sql> "), f"the prompt answers {typed}")
    os.write(terminal, b"exit\r")
    read(terminal)
    check(process.wait() == 0, "the prompt ends")


def costs() -> None:
    def sql(source: str, condition: str) -> str:
        return f"{LOCAL} sql {shlex.quote(f'select SK from {source} where {condition}')}"

    scan = sql("shop", "GSI1PK = 'Bonn'")
    shown(scan, 0, "0 items (10 read)", 'hint: the statement scans the whole table: FROM "shop"."GSI1"')
    check(piped(scan).stderr == "", "a script gets no summary")
    for line, summary in [
        (sql('"shop"."GSI1"', "GSI1PK = 'Bonn'"), "0 items (0 read)"),
        (sql("shop", "PK = 'ODD' and GSI1PK = 'Bonn'"), "0 items (5 read)"),
        (sql("shop", "GSI1PK = 'Köln'"), "10 items (10 read)"),
    ]:
        check("hint" not in shown(line, 0, summary), f"{line}: no index would read less")


def top() -> None:
    for ending, code in [(None, 0), (signal.SIGINT, 130), (signal.SIGTERM, 143)]:
        process, terminal = start(f"{LOCAL} top")
        read(terminal, "\n")
        check(not termios.tcgetattr(terminal)[3] & termios.ICANON, "top reads single keys")
        if ending:
            process.send_signal(ending)
        else:
            os.write(terminal, b"xq")
        read(terminal)
        check(process.wait() == code, f"top ends with {code}")
        usual = termios.ICANON | termios.ECHO
        check(termios.tcgetattr(terminal)[3] & usual == usual, f"top restores the terminal, with {code}")
        os.close(terminal)


def other_clusters() -> None:
    done = piped("delete-table shop")
    check(done.returncode == 5 and LOCAL in done.stderr, "a script does not get `local` for a cluster that is down")
    shown("list-tables", 5, ":7400", MINIDYNAMO_KEY="id:secret")
    with socket.create_server(("127.0.0.1", 7400)):
        shown("list-tables --timeout 100ms", 5, ":7400")


def answered(line: str, answer: str, question: str) -> int:
    """Runs a line of a shell whose controlling terminal is ours, and returns its exit code."""
    print(f"\n$ {line}")
    ours, theirs = pty.openpty()
    words = ["setsid", "--ctty", "--wait", "sh", "-c", line]
    with subprocess.Popen(words, stdin=theirs, stdout=theirs, stderr=theirs) as process:
        os.close(theirs)
        check(question in read(ours, r"\[y/N\] "), f"{line}: asks {question!r}")
        os.write(ours, f"{answer}\n".encode())
        read(ours)
    os.close(ours)
    return process.returncode


def questions() -> None:
    command = f"{shlex.quote(BINARY)} {LOCAL}"
    check(piped(f"{LOCAL} create-table asked").returncode == 0, "there is a table to delete")
    delete = f"{command} delete-table asked >log 2>&1"
    check(answered(delete, "n", "Delete table asked") == 1, "a no keeps the table")
    check(answered(f"{delete} </dev/tty", "y", "Delete table asked") == 0, "a yes deletes it")
    advance = f"echo y | {command} backup advance-clock"
    check(answered(advance, "n", "have expired") == 1, "data from a pipe is no answer")


def main() -> None:
    if os.getpid() != 1 or sys.argv[2:] != ["--inside"]:
        tools = all(map(shutil.which, ["setpriv", "unshare", "ip"]))
        if not tools or subprocess.run([*UNSHARE, "true"]).returncode != 0:
            print("can't create a network namespace")
            sys.exit(SKIPPED)
        env = {"PATH": os.environ["PATH"], "TERM": "xterm", "LANG": "C.UTF-8", "AWS_EC2_METADATA_DISABLED": "true"}
        env |= {"AWS_ACCESS_KEY_ID": "any", "AWS_SECRET_ACCESS_KEY": "any"}
        os.execvpe(UNSHARE[0], [*UNSHARE, sys.executable, "-u", __file__, BINARY, "--inside"], env)
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        os.environ.update(HOME=folder, TMPDIR=folder)
        with server("local -inMemory"):
            fill()
            tables()
            statements()
            costs()
            top()
            questions()
            other_clusters()
        with server("dev --nodes 1 --listen 127.0.0.1:7401 --dynamodb-listen 127.0.0.1:8000"):
            shown("list-tables", 5, ":7400")
            shown(f"{LOCAL} list-tables", 0, "no tables")
    print(f"\nfailed checks: {failures}")
    sys.exit(bool(failures))


main()
