"""Runs one case of a test in Python, in an empty directory. Exits with 77 if this machine can't run the case.

TIME_LIMIT sets the seconds of each wait.
"""

import argparse
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

from sites import CLEANUP, Skipped, new_address

UNSHARE = ["unshare", "--map-root-user", "--mount"]
SKIPPED = 77


def isolate(directory, binary):
    """No process gets the user's keys, or reaches AWS or the user's cluster."""
    (directory / "bin").mkdir()
    (directory / "bin/minidynamo").symlink_to(binary.resolve())
    os.chdir(directory)
    path, nobody = f"{directory}/bin:{os.environ['PATH']}", f"http://{new_address()}"
    os.environ.clear()
    os.environ.update(PATH=path, HOME=str(directory), LANG="C.UTF-8")
    os.environ.update(AWS_ACCESS_KEY_ID="any", AWS_SECRET_ACCESS_KEY="any", AWS_EC2_METADATA_DISABLED="true")
    os.environ.update(MINIDYNAMO_AWS_ENDPOINT=nobody, MINIDYNAMO_ROUTER=nobody)


def run_chosen(cases, with_own_mounts):
    by_name = {it.__name__: it for it in cases}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("case", choices=by_name)
    parser.add_argument("--binary", type=Path, required=True)
    parser.add_argument("--keep", action="store_true", help="keep the logs and directories")
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    case = by_name[arguments.case]
    if case in with_own_mounts and not arguments.inside:
        if not shutil.which("unshare") or subprocess.run([*UNSHARE, "true"]).returncode != 0:
            raise Skipped("can't create a mount namespace")
        os.execvp(UNSHARE[0], [*UNSHARE, sys.executable, "-B", *sys.argv, "--inside"])

    signal.signal(signal.SIGTERM, signal.default_int_handler)
    directory = Path(tempfile.mkdtemp(prefix=f"{arguments.case}-"))
    with CLEANUP:
        CLEANUP.callback(print if arguments.keep else shutil.rmtree, directory)
        isolate(directory, arguments.binary)
        try:
            case()
        except BaseException:
            for log in sorted(directory.glob("*.log")):
                print(f"--- {log.name}", *log.read_text(errors="replace").splitlines()[-20:], sep="\n", flush=True)
            raise


def main(cases, with_own_mounts=()):
    """Each case is a function. Those in `with_own_mounts` run in a mount namespace."""
    try:
        run_chosen(cases, with_own_mounts)
    except Skipped as reason:
        print(reason)
        sys.exit(SKIPPED)
