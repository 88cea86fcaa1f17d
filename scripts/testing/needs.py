"""What tests need besides Rust. A pattern matches the start of a test's full name: `CRATE/BINARY MODULE::TEST`."""

import os
import re
import subprocess
import sys
from collections.abc import Iterable
from pathlib import Path

# These end-to-end tests run programs and commands as a user would.
AS_USER = "console|controls|dynamodb|guides|pods|policies|programs|readme|retries|runners|security|sync|three_machines"
# The tests that need each group of scripts/prerequisites.
GROUPS = {
    "zookeeper": [
        "minidynamo/e2e "
        "(?!(backup_commands|dev|drill|guides|import|laptop|large_values|listener|programs|runners|security|terminal)::)",
        "zookeeper/zookeeper ",
        "coordination/coordination conformance::(?!embedded_)",
        "coordination/coordination damage::",
        "coordination/coordination ledger::(?!a_removal_waits_)",
        "coordination/coordination registry::(?!a_parent_of_tombstones_|a_record_that_can_t_)",
    ],
    "system": [
        "storage/storage power::",
        f"minidynamo/e2e ({AS_USER}|half_alive|interface|laptop|migrate|terminal|transaction_edges|upgrade)::",
    ],
    "clients": [f"minidynamo/e2e ({AS_USER}|erasure)::"],
    "runners": ["minidynamo/e2e (drill|policies|runners)::"],
    "sdks": ["minidynamo/e2e retries::"],
    "jq": ["minidynamo/e2e guides::"],
    "analysis": ["minidynamo/e2e guides::(duckdb|postgres)_"],
    "lz4": ["minidynamo/e2e erasure::"],
    "chromium": ["minidynamo/e2e console::"],
    "haproxy": ["minidynamo/e2e three_machines::"],
    "machines": ["minidynamo/e2e three_machines::"],
    "garage": ["minidynamo/e2e backups::.*_s3_", "minidynamo/e2e console::cluster::"],
    "postgres": ["minidynamo/e2e guides::postgres_"],
    "helm": ["minidynamo/e2e pods::"],
    "kubernetes": ["minidynamo/e2e pods::"],
    "promtool": ["minidynamo/checks references::monitoring::promtool_"],
}
PROGRAMS = {
    "zookeeper": ["java", "openssl"],
    "system": ["curl", "ip", "pgrep", "readelf", "strace", "xz"],
    "clients": ["aws", "node", "npm"],
    "chromium": ["certutil", "chromium"],
}
# These need all processors.
ALONE = "minidynamo/e2e (pods|snapshot|three_machines)::|zookeeper/zookeeper distance::"


def groups_of(test: str) -> list[str]:
    return [group for group, patterns in GROUPS.items() if re.match("|".join(patterns), test)]


def runs_alone(test: str) -> bool:
    return re.match(ALONE, test) is not None


def place_in_queue(test: str, known_seconds: int) -> tuple[int, int]:
    """Unit tests that need no other program report first. Long tests start early, so that none runs on its own."""
    if not groups_of(test) and not test.startswith("minidynamo/e2e "):
        part = 0
    elif runs_alone(test):
        part = 1
    else:
        # Unknown tests with other programs may be long.
        part = 2 if known_seconds or groups_of(test) else 3
    return part, -known_seconds


def may_skip() -> bool:
    """.ci/run and scripts/soak demand all tests."""
    return not os.environ.get("MINIDYNAMO_NO_SKIPS")


def prerequisites(function: str, *groups: str) -> subprocess.CompletedProcess[str]:
    """Calls a function of scripts/prerequisites, and captures its standard output."""
    command = ["bash", "-euo", "pipefail", "-c", '. scripts/prerequisites; "$@"', "scripts/test", function, *groups]
    return subprocess.run(command, stdout=subprocess.PIPE, text=True)


def can_install(*groups: str) -> bool:
    done = prerequisites("install_prerequisites", *groups)
    print(done.stdout, end="", flush=True)
    return done.returncode == 0


def install(groups: Iterable[str]) -> None:
    """Exits if that fails."""
    if not can_install(*groups):
        sys.exit(1)


def provide(groups: set[str]) -> dict[str, str]:
    """Installs what it can. Returns what each of the other groups lacks."""
    if not may_skip():
        install(groups)
        return {}
    lacking = {}
    # `clients` empties target/programs, so it must keep its place before the programs there.
    for group in (it for it in GROUPS if it in groups):
        if not can_install(group):
            packages = prerequisites("missing_packages", group).stdout.split()
            lacking[group] = ", ".join(packages) or f"{group}, whose installation has failed"
    return lacking


def path_for(test: str, scratch: Path) -> str:
    """A PATH on which the programs of other groups fail. So a gap in GROUPS shows on a machine that has them all."""
    folders = [scratch / f"without-{group}" for group in PROGRAMS if group not in groups_of(test)]
    for folder in folders:
        if not folder.exists():
            folder.mkdir()
            for program in PROGRAMS[folder.name.removeprefix("without-")]:
                complaint = f"this test runs {program}: say so in scripts/testing/needs.py"
                (folder / program).write_text(f"#!/bin/sh\necho '{complaint}' >&2\nexit 127\n")
                (folder / program).chmod(0o755)
    return os.pathsep.join([*map(str, folders), os.environ["PATH"]])
