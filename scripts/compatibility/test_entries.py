"""The comparison notices what breaks a program of the last release, and nothing else."""

import pytest

from compatibility.entries import broken, parse, render

RELEASED = """\
arguments put: TABLE | KEY
columns backup list: BACKUP | SIZE | ARN
columns backup list: HISTORY OF | ARN
flag get: --raw
flag scan: --raw
json status: .nodes[].id
label minidynamo_requests_total: outcome
metric minidynamo_requests_total: counter
setting [backup]: keep
"""


def complaints(old: str, new: str) -> list[str]:
    assert old in RELEASED
    return broken(parse(RELEASED), parse(RELEASED.replace(old, new)))


@pytest.mark.parametrize("line", RELEASED.splitlines())
def test_a_removed_entry_is_named(line: str) -> None:
    assert complaints(f"{line}\n", "") == [f"gone: {line}"]


@pytest.mark.parametrize(
    "columns",
    ["BACKUP | SIZE | EXPIRES | ARN", "BACKUP | ARN | SIZE", "BACKUP | SIZE", "BACKUP | SIZE | ARNS", "SIZE | ARN"],
)
def test_a_column_must_keep_its_name_and_its_place(columns: str) -> None:
    expected = f"changed: columns backup list: BACKUP | SIZE | ARN, now {columns}"
    assert complaints("BACKUP | SIZE | ARN", columns) == [expected]


def test_an_argument_must_keep_its_place() -> None:
    assert complaints("TABLE | KEY", "KEY | TABLE") == ["changed: arguments put: TABLE | KEY, now KEY | TABLE"]


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("flag get: --raw", "flag get: --raw-value"),
        ("json status: .nodes[].id", "json status: .nodes.id"),
        ("metric minidynamo_requests_total: counter", "metric minidynamo_requests_total: gauge"),
        ("setting [backup]: keep", "setting [server]: keep"),
        ("columns backup list: HISTORY OF | ARN", "columns backup list --wide: HISTORY OF | ARN"),
    ],
)
def test_a_similar_entry_is_no_replacement(old: str, new: str) -> None:
    assert complaints(old, new) == [f"gone: {old}"]


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("SIZE | ARN", "SIZE | ARN | EXPIRES"),
        ("TABLE | KEY", "TABLE | KEY | VALUE"),
        ("flag get: --raw\n", "flag get: --raw\nflag get: --new\n"),
        ("outcome\n", "outcome\nlabel minidynamo_requests_total: table\n"),
        ("HISTORY OF | ARN\n", "HISTORY OF | ARN\ncolumns backup list: COPY | ARN\n"),
    ],
)
def test_additions_pass(old: str, new: str) -> None:
    assert complaints(old, new) == []


def test_a_list_is_read_as_it_was_written() -> None:
    assert render(parse(f"# A comment.\n{RELEASED}")) == RELEASED


@pytest.mark.parametrize("text", ["", "# Only a comment.\n", "flag get\n", f"{RELEASED}=======\n"])
def test_an_empty_or_damaged_list_is_refused(text: str) -> None:
    with pytest.raises(ValueError):
        parse(text)
