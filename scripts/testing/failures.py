"""Keeps the last run's failed tests with copies of their binaries, which the next build would replace."""

import json
import shutil
import sys
import time
from pathlib import Path

from .binaries import Build, copy_into

FOLDER = Path("target/failed")
RECORD = FOLDER / "tests.json"


def save(names: list[str], targets: set[str], build: Build) -> None:
    """Keeps the test binaries of these targets, and all programs."""
    shutil.rmtree(FOLDER, ignore_errors=True)
    FOLDER.mkdir(parents=True, exist_ok=True)
    record = {
        "time": time.strftime("%Y-%m-%d %H:%M:%S"),
        "names": names,
        "tests": {name: copy_into(FOLDER, path) for name, path in build.tests.items() if name in targets},
        "programs": {name: copy_into(FOLDER, path) for name, path in build.programs.items()},
    }
    RECORD.write_text(json.dumps(record, indent=2))
    print("`scripts/test --failed` repeats the failed tests on the same binaries", flush=True)


def load() -> tuple[list[str], Build]:
    """Exits if there are none."""
    try:
        record = json.loads(RECORD.read_text())
    except FileNotFoundError:
        sys.exit("no run in this checkout has left a failed test")
    except ValueError:
        sys.exit(f"{RECORD} is damaged: run the tests again")
    print(f"Repeating what failed at {record['time']}, on the binaries of that run", flush=True)
    return record["names"], Build(record["tests"], record["programs"])
