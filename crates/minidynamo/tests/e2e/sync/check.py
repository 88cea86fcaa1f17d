"""Tests `minidynamo sync` with real processes. Exits with 77 if this machine can't run the case.

MINIDYNAMO_SOAK=1 selects the long form of splits_and_kills. TIME_LIMIT sets the seconds of each wait.
"""

import argparse
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

sys.path.insert(1, str(Path(__file__).resolve().parents[5] / "target/programs/python"))
from faults import splits_and_kills  # noqa: E402
from mistakes import bad_input, full_directory  # noqa: E402
from recipes import another_server, coming_from_aws, second_site  # noqa: E402
from sites import CLEANUP, Skipped, new_address  # noqa: E402

CASES = [coming_from_aws, second_site, another_server, splits_and_kills, bad_input, full_directory]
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


def main():
    cases = {it.__name__: it for it in CASES}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("case", choices=cases)
    parser.add_argument("--binary", type=Path, required=True)
    parser.add_argument("--keep", action="store_true", help="keep the logs and directories")
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    case = cases[arguments.case]
    if case is full_directory and not arguments.inside:
        if not shutil.which("unshare") or subprocess.run([*UNSHARE, "true"]).returncode != 0:
            raise Skipped("can't create a mount namespace")
        os.execvp(UNSHARE[0], [*UNSHARE, sys.executable, "-B", *sys.argv, "--inside"])

    signal.signal(signal.SIGTERM, signal.default_int_handler)
    directory = Path(tempfile.mkdtemp(prefix="sync-"))
    with CLEANUP:
        CLEANUP.callback(print if arguments.keep else shutil.rmtree, directory)
        isolate(directory, arguments.binary)
        try:
            case()
        except BaseException:
            for log in sorted(directory.glob("*.log")):
                print(f"--- {log.name}", *log.read_text(errors="replace").splitlines()[-20:], sep="\n", flush=True)
            raise


if __name__ == "__main__":
    try:
        main()
    except Skipped as reason:
        print(reason)
        sys.exit(SKIPPED)
