"""Measures what clients notice during a fault, and whether the cluster catches up."""

import sys
from pathlib import Path

from .command_line import ROOT, add_server_options, apply_server_options, between, new_parser, write_result
from .faults_backlogs import draw_backlogs, report_backlogs
from .faults_busy import measure_busy
from .faults_disk import as_text, draw, measure_disk
from .faults_repair import measure_repair
from .processes import Binary, report


def main() -> None:
    parser = new_parser("faults", __doc__)
    faults = parser.add_subparsers(dest="fault", required=True)
    disk = faults.add_parser("disk", help="a node's disk hangs, works, is full, and works again. Two minutes, as root")
    disk.add_argument("--svg", type=Path, default=ROOT / "bench/results/disk-faults.svg", help="the picture to write")
    repair = faults.add_parser("repair", help="a fourth node joins, and then one is destroyed")
    repair.add_argument(
        "--megabytes", type=between(int, 0, 10**9), default=10_000,
        help="the size of the table (default: 10000). The disk needs six times as much",
    )
    busy = faults.add_parser("busy", help="under load, a server is away, the load triples, and a disk is replaced")
    busy.add_argument(
        "--megabytes", type=between(int, 1, 10**9), default=2000,
        help="the size of the busy table (default: 2000). The disk needs ten times as much",
    )
    busy.add_argument("--idle-tables", type=between(int, 0, 1000), default=40, help="(default: 40)")
    busy.add_argument("--seconds", type=between(int, 5, 3600), default=60, help="of each fault (default: 60)")
    busy.add_argument(
        "--recovery-seconds", type=between(int, 10, 86_400), default=600,
        help="the longest wait for the backlogs after each fault (default: 600)",
    )
    busy.add_argument("--svg", type=Path, default=ROOT / "bench/results/backlogs.svg", help="the picture to write")
    add_server_options(busy)
    add_server_options(disk)
    add_server_options(repair)
    options = parser.parse_args()
    apply_server_options(options)
    if options.fault == "disk":
        seconds = measure_disk(Binary(options.binary))
        report(as_text(seconds))
        write_result(options.svg, draw(seconds))
    elif options.fault == "busy":
        run = measure_busy(Binary(options.binary), options)
        has_recovered = report_backlogs(run)
        write_result(options.svg, draw_backlogs(run))
        sys.exit(0 if has_recovered else 1)
    else:
        measure_repair(Binary(options.binary), options.megabytes)


if __name__ == "__main__":
    main()
