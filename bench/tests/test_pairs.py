"""The turns of two systems, and what a report says of their ratios."""

import pytest
from measuring.compare_main import parse
from measuring.compare_ratios import PUT, Point, chosen, sides
from measuring.compare_report import as_text, results
from measuring.pairs import in_turns, ratio_text


def test_the_order_changes_with_each_round_and_figures_stay_with_their_system():
    order = []

    def measure(system):
        order.append(system)
        return len(order)

    assert in_turns("ab", 3, measure) == [[1, 4, 5], [2, 3, 6]]
    assert "".join(order) == "abbaab"


@pytest.mark.parametrize(
    ("own", "other", "text"),
    [
        ([2, 30, 8], [1, 10, 2], "3.00 (2.00 to 4.00) x"),
        ([95, 100, 108], [100] * 3, "1.00 (0.95 to 1.08) x"),
        ([95, 110, 150], [100] * 3, "1.10 (0.95 to 1.50) x, UNCLEAR: the spread hides the result"),
        ([50, 90, 100], [100] * 3, "0.90 (0.50 to 1.00) x, UNCLEAR: the spread hides the result"),
        ([3], [1], "3.00 x, UNCLEAR: one round has no spread"),
        ([1, 1], [1, 0], "NO RATIO: a divisor is 0"),
    ],
)
def test_a_ratio_divides_within_a_round_and_says_if_it_shows_nothing(own, other, text):
    assert ratio_text(own, other) == text


def test_another_binary_replaces_all_peers_and_no_published_result():
    ratios = [it for each in chosen(False, [], has_other=True).values() for it in each]
    assert {system for _, system in sides(ratios)} == {"servers", "other"}
    options = parse(["--other", "sh"])
    assert (options.json, options.svg) == (None, None)


def test_the_plain_table_marks_an_unclear_ratio():
    def runs(*cpu):
        rest = {"throughput": 1, "latency_micros": {"p50": 1, "p99": 1}, "errors": 0, "foreign": 0}
        return [rest | {"cpu_micros": it, "coordination_cpu_micros": 0} for it in cpu]

    ratios = chosen(True, ["PutItem, 64 clients, 300 B: CPU"], has_other=True)["everyday"]
    text = as_text(results(ratios, {(Point(PUT), "servers"): runs(8, 13), (Point(PUT), "other"): runs(10, 10)}))
    assert text.endswith("against other binary  1.05 (0.80 to 1.30) ×, UNCLEAR: the spread hides the result")
