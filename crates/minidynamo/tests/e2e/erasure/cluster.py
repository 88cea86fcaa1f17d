"""A router and three data nodes, each in its own process, whose clocks the test can set ahead."""

import ctypes
import json
import mmap
import os
import re
import signal
import subprocess
import sys
import time
import urllib.request
from pathlib import Path

from search import search
from sites import CLEANUP, ROOT, Process, Site, new_address, run, say, until
from sync.function import Function

sys.path.append(str(ROOT / "scripts"))
from testing.zookeeper import shared_server  # noqa: E402

MINUTE = 60_000
HOUR = 60 * MINUTE
DAY = 24 * HOUR


class Clock:
    """The wall clock of all processes that start from now on. See preload.c."""

    def __init__(self):
        library, file = Path("preload.so").resolve(), Path("clock").resolve()
        subprocess.run(["cc", "-shared", "-fPIC", "-o", library, Path(__file__).with_name("preload.c")], check=True)
        file.write_bytes(bytes(8))
        with file.open("r+b") as opened:
            self.ahead = ctypes.c_int64.from_buffer(mmap.mmap(opened.fileno(), 8))
        os.environ.update(LD_PRELOAD=str(library), CLOCK_FILE=str(file), KILL_FILE="")

    def now(self):
        """In milliseconds, like all times here."""
        return time.time_ns() // 1_000_000 + self.ahead.value

    def skip(self, millis):
        say(f"the clocks skip {millis // MINUTE} minutes")
        self.ahead.value += millis


class Node(Process):
    def __init__(self, name, flags):
        self.directory, self.address, self.admin = Path(name), new_address(), new_address()
        self.kill_file = Path(f"{name}-kill-at").resolve()
        flags = [*flags, "--data-dir", name, "--listen", self.address, "--admin-listen", self.admin]
        flags += ["--workers", 1, "--cache-memory", "32MiB", "--min-free-space", "64MiB"]
        super().__init__(name, "minidynamo", "datanode", *flags, env=os.environ | {"KILL_FILE": str(self.kill_file)})

    def die_at(self, part):
        """The node dies just before it removes a file with this in its path."""
        self.kill_file.write_text(part)

    def was_killed(self):
        assert self.child.poll() in (None, -signal.SIGKILL), f"{self.directory} has ended with {self.child.returncode}"
        return self.child.returncode is not None

    def metric(self, name):
        with urllib.request.urlopen(f"http://{self.admin}/metrics") as response:
            return float(re.search(rf"^{name}(?:{{.*}})? (\S+)$", response.read().decode(), re.MULTILINE)[1])


class Cluster(Site):
    def __init__(self, *node_flags):
        zookeeper = ["--zookeeper", f"{CLEANUP.enter_context(shared_server(Path()))}/erasure"]
        self.clock, self.function = Clock(), Function()
        self.nodes = [Node(f"node-{number}", [*zookeeper, *node_flags]) for number in range(3)]
        address, router = new_address(), new_address()
        flags = ["--dynamodb-listen", address, "--listen", router, "--admin-listen", new_address()]
        flags += ["--default-shards", 2, *self.function.flags("router")]
        for name in "backups", "exports":
            Path(name).mkdir()
        flags += ["--backup-store", Path("backups").resolve().as_uri()]
        flags += ["--export-buckets", f"exports={Path('exports').resolve().as_uri()}"]
        self.router = Process("router", "minidynamo", "router", *zookeeper, *flags)
        os.environ["MINIDYNAMO_ROUTER"] = f"http://{router}"
        super().__init__([f"http://{address}"])
        self.wait_for_nodes()

    def status(self):
        """What `status` says about the erasure on each node that answers, by its address."""
        printed = run("status", "--output", "json", code=None).stdout
        return {it["address"]: it["erasure"] for it in json.loads(printed or "{}").get("nodes", []) if "erasure" in it}

    def wait_for_nodes(self):
        self.router.until(lambda: len(self.status()) == len(self.nodes), "all nodes")

    def wait_until_erased(self, millis, nodes=None):
        def is_erased(node, status):
            node.assert_running()
            return (status.get(node.address, {}).get("erased_before_millis") or 0) >= millis

        def are_erased():
            status = self.status()
            return all(is_erased(it, status) for it in nodes or self.nodes)

        try:
            until(are_erased, f"the erasure up to {millis}")
        except AssertionError as error:
            error.add_note(json.dumps(self.status()))
            raise
        say("the nodes have erased")

    def erase(self, *flags, code=0):
        """Runs the command, and returns its report."""
        done = run("erase-deleted", "--output", "json", *flags, code=code)
        say(done.stderr.strip())
        report = json.loads(done.stdout)
        assert report["erased"] == (code == 0), report
        assert report["erased"] == ((report["erased_before_millis"] or 0) >= report["before_millis"]), report
        return report

    def restart_nodes(self):
        for node in self.nodes:
            node.kill()
        for node in self.nodes:
            node.start()
        self.wait_for_nodes()

    def wait_for_marks(self, marks, accepts=lambda _: True, nodes=None):
        """Each node must get each mark, in a place that the function accepts."""
        for node in nodes or self.nodes:
            missing = set(marks)

            def has_all(node=node, missing=missing):
                missing.difference_update(it.name for it in search(node.directory, marks) if accepts(it))
                return not missing

            until(has_all, missing)

    def assert_no_file_has(self, marks, nodes=None):
        finds = [it for node in nodes or self.nodes for it in search(node.directory, marks)]
        assert not finds, "\n".join(["deleted data is still there:", *map(str, finds)])
