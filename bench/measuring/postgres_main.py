"""Compares three servers of Mini-DynamoDB with three of PostgreSQL, in turns, on a table of items of 1 KB.

Each line has our figure, PostgreSQL's, and their ratio. Run it on an idle machine. The default size takes about 15
minutes, and 38 GB of disk."""

import shutil
import sys
from pathlib import Path

from .command_line import add_server_options, apply_server_options, between, new_parser
from .postgres import installed_programs, postgres
from .record_servers import minidynamo
from .record_turns import REQUESTS, SERVERS, Pair
from .records import ITEM_BYTES

# For a byte of items on one server of each system: the tables, PostgreSQL's log, and room for merges.
DISK_BYTES = 5


def main() -> None:
    parser = new_parser("postgres", __doc__)
    add = parser.add_argument
    add("--items", type=between(int, 1000, 10**9), default=2_500_000, metavar="N", help="default: 2500000")
    add("--window", type=between(float, 0.1, 3600), default=3, metavar="N", help="seconds of a turn (default: 3)")
    add("--postgres", type=Path, metavar="DIR", help="the folder of its programs (default: Debian's newest)")
    add_server_options(parser)
    options = parser.parse_args()
    apply_server_options(options)
    programs = options.postgres or installed_programs()
    if not programs or not (programs / "postgres").is_file():
        sys.exit("PostgreSQL is missing: apt-get install postgresql, or correct --postgres")
    needed, free = options.items * ITEM_BYTES * DISK_BYTES * SERVERS, shutil.disk_usage(options.directory).free
    if free < needed:
        sys.exit(f"{options.directory} has {free / 1e9:.0f} of {needed / 1e9:.0f} GB free: choose fewer --items")
    with minidynamo(options.binary) as own, postgres(programs.resolve()) as other:
        pair = Pair(own, other, options.window)
        pair.load(options.items)
        pair.requests(REQUESTS)


if __name__ == "__main__":
    main()
