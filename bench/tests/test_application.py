"""The requests, checks and tables of bench/application."""

import json
from pathlib import Path
from xml.etree import ElementTree

import pytest
from measuring.application_report import HEADLINES, SYSTEMS, as_markdown, draw, rounded
from measuring.clients import Flood
from measuring.orders import GET, ORDER, PLAIN_PUT, READS, TABLE, TRANSACTION, WRITES, Request, check_answer, expand
from test_clients import record

COUNT, QUERY = 200, READS["Query of 20"]
ORDERS = [expand(ORDER, it, COUNT) for it in range(COUNT)]


def flood_of(request: Request, directory: Path) -> Flood:
    (template := directory / "template").write_text(json.dumps(request.body))
    return Flood(f"order {request.operation}", 1, TABLE, str(template), items=COUNT, answer_items=request.items)


def test_a_flood_changes_loaded_orders_and_keeps_their_size_and_partitions(tmp_path: Path) -> None:
    loaded = {it["placed"]["S"]: it for it in ORDERS}
    for _, body in record(flood_of(WRITES[TRANSACTION], tmp_path))[0]:
        items = [it["Put"]["Item"] for it in body["TransactItems"]]
        assert len({it["customer"]["S"] for it in items}) == 3
        for new in items:
            old = loaded[new["placed"]["S"]]
            assert new != old and len(str(new)) == len(str(old))
            assert all(new[it] == old[it] for it in ("customer", "invoice", "depot"))


@pytest.mark.parametrize("items", [0, 19, 20, 21])
def test_a_flood_counts_only_whole_pages(items: int, tmp_path: Path) -> None:
    _, served = record(flood_of(QUERY, tmp_path), json.dumps({"Items": ORDERS[:items]}).encode())
    assert (served.count > 0, served.failed > 0) == (items == 20, items != 20)


def test_a_missing_repeated_foreign_or_partial_item_ends_the_benchmark() -> None:
    body, (first, *rest) = expand(QUERY.body, 3, COUNT), ORDERS[3::10]
    check_answer(QUERY, body, {"Items": [first, *rest]})
    for wrong in [], rest[:1], ORDERS[:1], [{it: first[it] for it in first if it != "note"}]:
        with pytest.raises(SystemExit, match="wrong answer"):
            check_answer(QUERY, body, {"Items": wrong + rest})


def test_ratios_divide_by_a_get_a_plain_put_and_the_peer() -> None:
    run = dict.fromkeys(["throughput", "p99_millis", "cpu_micros", "reads", "lag_seconds", "failed_percent"], 60)
    rounds = {it: dict.fromkeys(READS | WRITES, [run]) for it in SYSTEMS}
    rounds["servers"] |= {GET: [run | {"cpu_micros": 15}], PLAIN_PUT: [run | {"cpu_micros": 30}]}
    rounds["emulator"]["PutItem"] = [run | {"throughput": 120}]
    same = " 60 (60 to 60) |" * 3
    assert f"| Query of 20 |{same} 4.0 (4.0 to 4.0) | 1.0 (1.0 to 1.0) |" in as_markdown(rounds)
    assert f"| PutItem |{same} 2.0 (2.0 to 2.0) | 0.50 (0.50 to 0.50) |" in as_markdown(rounds)
    picture = ElementTree.fromstring(draw(rounds, "", "dynoxide 9.8.7"))
    assert {*HEADLINES, "Dynoxide 9.8.7, 1 copy in memory"} < set(picture.itertext())
    assert [rounded(it) for it in (0, 0.034, 9.97, 16_540)] == ["0.00", "0.03", "10", "17,000"]
