"""The collector reads what a binary prints, and fails where it can't. A shell script stands in for the binary."""

from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from compatibility import outputs, settings, usage
from compatibility.collector import check_commands, check_metrics
from compatibility.entries import Unknown, render
from compatibility.probes import Probes
from compatibility.program import Program

HELP = """\
Usage: minidynamo undo [OPTIONS] <TABLE> [PATH]...

Arguments:
  <TABLE>    Name of the table
  [PATH]...  Files, as for --import

Options:
  -y, --yes           Don't ask [aliases: --force]
      --mode <MODE>   Like the flag
                      --other [possible values: fast,
                      slow]
      --expiry <MODE>
          When items are deleted

          Possible values:
          - manual: Only by a control

  -D <OPTION>
  -h, --help          Print help
"""
METRICS = """\
# TYPE seconds histogram
seconds_bucket{table="a=\\"b\\"",le="1"} 0
seconds_count{table="a"} 0
# TYPE lag gauge
# TYPE ready gauge
ready 1
"""


@pytest.fixture
def program(tmp_path: Path) -> Iterator[Program]:
    with ExitStack() as cleanup:
        yield Program(tmp_path / "binary", tmp_path / "folder", cleanup)


def behave(program: Program, script: str) -> None:
    program.binary.write_text(f"#!/bin/sh\n{script}\n")
    program.binary.chmod(0o755)


def test_a_help_has_flags_values_and_arguments() -> None:
    assert render(usage.of_help("undo", HELP)).splitlines() == [
        "arguments undo: TABLE | PATH",
        *(f"flag undo: {it}" for it in ("--expiry", "--force", "--help", "--mode", "--yes", "-D", "-h", "-y")),
        *(f"value undo: {it}" for it in ("--expiry manual", "--mode fast", "--mode slow")),
    ]


def test_json_has_the_paths_of_all_lines_and_elements() -> None:
    found = outputs.of_json("status", '{"nodes":[{"id":1},{"zone":null}]}\n{"ok":true}\n')
    assert {it.detail for it in found} == {".nodes", ".nodes[].id", ".nodes[].zone", ".ok"}


def test_only_the_first_line_of_a_table_has_its_headings() -> None:
    text = "2 shards DOWN\n\nDATA NODE  SINCE (UTC)   SIZE\nA          today        1 KiB\n\nLATENCY (ms)   p50\n"
    found = outputs.of_tables("status", text)
    assert {it.detail for it in found} == {"DATA NODE | SINCE (UTC) | SIZE", "LATENCY (ms) | p50"}


def test_metrics_have_types_and_labels_and_need_a_sample() -> None:
    found = outputs.of_metrics(METRICS)
    assert render(found) == "label seconds: le\nlabel seconds: table\nmetric ready: gauge\nmetric seconds: histogram\n"
    with pytest.raises(Unknown, match="sample of `lag`:"):
        check_metrics(set(outputs.types_of_metrics(METRICS)), found)


def test_a_command_needs_a_probe() -> None:
    commands = ["backup", "backup list", "backup new", "dev"]
    check_commands(commands, {"backup list", "backup new"})
    with pytest.raises(Unknown, match="runs `backup new`:"):
        check_commands(commands, {"backup list"})


@pytest.mark.parametrize(
    ("output_format", "script", "cause"),
    [
        ("json", "echo '{\"ok\":true}'; exit 1", "has ended with 1"),
        ("text", "echo 'TABLE  STATE'; exit 1", "has ended with 1"),
        ("json", "", "prints nothing"),
        ("text", "", "prints nothing"),
        ("json", "echo done", "something else than JSON"),
        ("json", "echo done >&2", "prints no JSON"),
    ],
)
def test_a_probe_fails_with_its_command(program: Program, output_format: str, script: str, cause: str) -> None:
    behave(program, script)
    with pytest.raises(Unknown, match=cause):
        Probes(program, ["status"], output_format).record("status")


def test_a_command_that_was_only_seen_to_fail_has_no_probe(program: Program) -> None:
    behave(program, "echo '{\"error\":1}' >&2; exit 3")
    probes = Probes(program, ["get"], "json")
    probes.record("get people nobody", code=3)
    assert render(probes.entries) == "json get (stderr): .error\n"
    assert not probes.probed


def test_help_and_errors_of_an_unknown_form_are_refused(program: Program) -> None:
    behave(program, "echo something")
    with pytest.raises(Unknown, match="completions"):
        usage.commands(program)
    with pytest.raises(Unknown, match="help of `get`"):
        list(usage.of_help("get", "something"))
    with pytest.raises(Unknown, match="lists no keys"):
        settings.collect(program)
