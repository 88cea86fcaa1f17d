"""Compares Mini-DynamoDB with Dynoxide and etcd, and with nginx and Redis as limits, all on this machine and under
the same load. The last lines are the ratios. Writes only the two files of results, and temporary data."""

import argparse
import json
import sys
import time
from pathlib import Path

from .command_line import ROOT, add_server_options, apply_server_options, between, new_parser, program, write_result
from .compare_indexes import measure_indexes
from .compare_plot import draw
from .compare_ratios import chosen, sides
from .compare_report import Json, Runs, as_text, results
from .compare_runs import run_scenario
from .dynoxide import add_dynoxide_option, installed_dynoxide
from .items import REPLICAS, SHARDS
from .machine import describe_machine, first_line
from .processes import progress, report

# For each option: its values, its default, that with --quick, and its meaning.
SIZES = {
    "rounds": (between(int, 1, 100), 5, 3, "the runs of each system under each load"),
    "seconds": (between(float, 0.1, 3600), 2.0, 0.8, "the length of a run, after a warm-up of a quarter of it"),
    "connections": (between(int, 1, 1000), 6, 6, "the connections that the clients of etcd share"),
    "keys": (between(int, 1000, 10**7), 100_000, 20_000, "the number of items"),
    "many_items": (between(int, 1000, 10**9), 10**7, 300_000, "the number of items for data beyond the caches"),
}
PROGRAMS = {"etcd": "etcd", "nginx": "nginx", "redis": "redis-server"}
# Signing, the warm-up and the run must fit into the five minutes for which a signature is valid.
MOST_SIGNED_SECONDS = 200


def parse(arguments: list[str]) -> argparse.Namespace:
    parser = new_parser("compare", __doc__)
    add = parser.add_argument
    add("--quick", action="store_true", help="fewer ratios, fewer items and shorter runs")
    add("--dynamodb", action="store_true", help="compare DynamoDB's protocol, which is the default")
    add("--grpc", action="store_true", help=argparse.SUPPRESS)
    add(
        "--only", action="append", default=[], metavar="TEXT",
        help="only ratios with this text in their names; may be repeated. `indexes` measures indexes and streams",
    )
    add("--other", type=program, metavar="FILE", help="compare the plain table with this binary, and with no peer")
    add("--json", type=Path, metavar="FILE", help="default: bench/results/dynamodb.json; none with --only or --other")
    add("--svg", type=Path, metavar="FILE", help="the picture (default: the JSON file's name with the ending svg)")
    for name, (values, full, quick, meaning) in SIZES.items():
        add(f"--{name.replace('_', '-')}", type=values, metavar="N", help=f"{meaning} (default: {full}, quick {quick})")
    add_server_options(parser)
    add_dynoxide_option(parser)
    for name, default in PROGRAMS.items():
        add(f"--{name}", default=default, metavar="FILE", help=f"the program `{default}`")
    options = parser.parse_args(arguments)
    if options.grpc:
        parser.exit(2, "bench/compare has no --grpc: measure gRPC with `minidynamo bench`\n")
    for name, (_, full, quick, _) in SIZES.items():
        setattr(options, name, getattr(options, name) or (quick if options.quick else full))
    if options.other and (options.svg or options.only == ["indexes"]):
        parser.error("--other has no picture, and does not measure indexes")
    # A partial comparison must not replace a complete one.
    options.json = options.json or (None if options.only or options.other else ROOT / "bench/results/dynamodb.json")
    if options.json and not options.other:
        options.svg = options.svg or options.json.with_suffix(".svg")
    return options


def setting(options: argparse.Namespace) -> Json:
    fixed = {"warmup_seconds": options.seconds / 4, "transaction_items": 3, "shards": SHARDS, "replicas": REPLICAS}
    return {
        "date": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()),
        "machine": describe_machine(options.directory),
        "versions": {
            "minidynamo": first_line(options.binary, "--version"),
            "commit": first_line("git", "describe", "--always", "--dirty"),
            "etcd": first_line(options.etcd, "--version"),
            "other" if options.other else "emulator": first_line(options.other or options.dynoxide, "--version"),
            "nginx": first_line(options.nginx, "-v"),
            "redis": first_line(options.redis, "--version"),
            "zookeeper": first_line("dpkg-query", "--show", "--showformat=${Version}", "libzookeeper-java"),
        },
        "conditions": {name: getattr(options, name) for name in ("quick", *SIZES)} | fixed,
    }


def main() -> None:
    options = parse(sys.argv[1:])
    apply_server_options(options)
    if options.only == ["indexes"]:
        measure_indexes(options)
        return
    if not options.other:
        options.dynoxide = options.dynoxide or installed_dynoxide()
    scenarios, document = chosen(options.quick, options.only, bool(options.other)), setting(options)
    if "security" in scenarios and options.seconds > MOST_SIGNED_SECONDS:
        sys.exit(f"signatures would expire: give at most --seconds {MOST_SIGNED_SECONDS}, or --only other ratios")
    if document["machine"]["filesystem"] in ("tmpfs", "ramfs"):
        progress(f"warning: {options.directory} is in memory, where a sync costs nothing; choose another --directory")
    runs: Runs = {}
    for scenario, ratios in scenarios.items():
        runs |= run_scenario(scenario, sides(ratios), options)
    document |= results([it for ratios in scenarios.values() for it in ratios], runs)
    versions = document["versions"]
    report(f"\n{versions['minidynamo']} beside {versions['other' if options.other else 'emulator']}")
    report("\n" + as_text(document))
    if options.json:
        write_result(options.json, json.dumps(document, indent=2) + "\n")
    if options.svg:
        write_result(options.svg, draw(document))


if __name__ == "__main__":
    main()
