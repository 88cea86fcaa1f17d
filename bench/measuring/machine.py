"""Describes the machine and its programs, for a file of results."""

import os
import re
import subprocess
from pathlib import Path

UNKNOWN = "unknown"
CORES = len(os.sched_getaffinity(0))


def describe_machine(directory: Path) -> dict[str, object]:
    """`directory` has the servers' data."""
    return {
        "cores": CORES,
        "processor": processor(Path("/proc/cpuinfo").read_text()),
        "memory_mib": os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") >> 20,
        "kernel": os.uname().release,
        "filesystem": filesystem(Path("/proc/mounts").read_text(), directory.resolve()),
        "load_before": round(os.getloadavg()[0], 2),
    }


def processor(cpuinfo: str) -> str:
    found = re.search(r"^model name\s*: (.*)", cpuinfo, re.MULTILINE)
    return found[1] if found else UNKNOWN


def filesystem(mounts: str, directory: Path) -> str:
    kinds = {Path(fields[1]): fields[2] for fields in map(str.split, mounts.splitlines())}
    return next((kinds[it] for it in (directory, *directory.parents) if it in kinds), UNKNOWN)


def first_line(*command: str) -> str:
    try:
        return subprocess.check_output(command, stderr=subprocess.STDOUT, text=True).partition("\n")[0].strip()
    except (OSError, subprocess.CalledProcessError):
        return UNKNOWN
