"""Measures a command of the command line."""

import subprocess
import time
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from .processes import Cluster, clean_environment, megabytes

SAMPLE_SECONDS = 0.05


class Command(NamedTuple):
    seconds: float
    megabytes: float
    exit_code: int


def run(cluster: Cluster, output: Path, *arguments: str) -> Command:
    """Its files and its journal stay in the cluster's directory."""
    begun = time.monotonic()
    peak = 0.0
    command = [*cluster.binary.command, *arguments]
    variables = clean_environment() | {"XDG_STATE_HOME": str(cluster.directory)}
    with (
        output.open("w") as file,
        subprocess.Popen(command, stdout=file, cwd=cluster.directory, env=variables) as process,
    ):
        while process.poll() is None:
            # A process that has just ended has no such line.
            with suppress(StopIteration):
                peak = megabytes(process.pid, "VmHWM")
            time.sleep(SAMPLE_SECONDS)
    return Command(time.monotonic() - begun, peak, process.returncode)
