"""Measures what clients notice during a fault, on three data nodes and a router."""

from pathlib import Path

from command_line import ROOT, add_server_options, apply_server_options, between, new_parser, write_result
from faults_disk import as_text, draw, measure_disk
from faults_repair import measure_repair
from processes import Binary, report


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
    add_server_options(disk)
    add_server_options(repair)
    options = parser.parse_args()
    apply_server_options(options)
    if options.fault == "disk":
        seconds = measure_disk(Binary(options.minidynamo))
        report(as_text(seconds))
        write_result(options.svg, draw(seconds))
    else:
        measure_repair(Binary(options.minidynamo), options.megabytes)


if __name__ == "__main__":
    main()
