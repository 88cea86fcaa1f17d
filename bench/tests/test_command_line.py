"""The ways in which the commands take the binary."""

from argparse import Namespace

import pytest
from measuring.command_line import named, parse_with_binary, parser_with_binary
from measuring.compare_main import parse


def parsed(line: str, takes_other: bool) -> Namespace:
    parser = parser_with_binary(None)
    if takes_other:
        parser.add_argument("other", nargs="?")
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("sys.argv", ["bench", *line.split()])
        return parse_with_binary(parser)


@pytest.mark.parametrize("line", ["sh", "--binary sh", "sh ls", "--binary sh ls", "ls --binary=sh"])
def test_the_binary_is_an_option_or_the_first_argument(line: str) -> None:
    options = parsed(line, takes_other=True)
    assert (options.binary, options.other) == ("sh", "ls" if "ls" in line else None)


@pytest.mark.parametrize(
    ("line", "takes_other", "error"),
    [("--binary sh ls", False, "twice"), ("--binary sh ls ls", True, "twice"), ("--binary /", False, "no program")],
)
def test_a_wrong_binary_is_refused(line: str, takes_other: bool, error: str, capsys: pytest.CaptureFixture) -> None:
    with pytest.raises(SystemExit, match="2"):
        parsed(line, takes_other)
    assert error in capsys.readouterr().err


def test_minidynamo_is_another_name_of_the_option() -> None:
    assert parse(["--minidynamo", "sh"]).binary == parse(["--binary", "sh"]).binary == "sh"


@pytest.mark.parametrize(
    ("patterns", "chosen"),
    [([], ["get", "hot get", "put"]), (["get"], ["get"]), (["put", "*get"], ["get", "hot get", "put"])],
)
def test_only_selects_whole_names_in_the_order_of_the_rows(patterns: list[str], chosen: list[str]) -> None:
    assert named(["get", "hot get", "put"], patterns) == chosen


def test_a_wrong_name_lists_the_rows() -> None:
    with pytest.raises(SystemExit, match="`ge`; there are:\nget\nput"):
        named(["get", "put"], ["put", "ge"])
