"""The generator and the verdicts of bench/overload."""

import socket
from collections import Counter
from contextlib import closing

import pytest
from measuring.overload_generator import ATTEMPTS, Generator, Outcome, Tally
from measuring.overload_report import Window, capacity_of, drift, flaw, recovery
from measuring.protocol import Endpoint, Response, parse_response
from measuring.usage import Used


def window(answered: int = 500, late: float = 0.001, generator: float = 1, machine: float = 0) -> Window:
    tally = Tally(Counter({Outcome.ANSWERED: answered}), late_seconds=[late])
    return Window(tally, Used(seconds=5, generator=generator, machine=machine))


def test_a_response_counts_only_when_it_is_complete() -> None:
    text = b"HTTP/1.1 400 Bad Request\r\nContent-Length: 2\r\n\r\n{}"
    assert parse_response(text) == Response(400, b"{}")
    assert not any(parse_response(text[:length]) for length in range(len(text)))


@pytest.mark.parametrize("ca", [None, "unread.pem"])
def test_each_attempt_at_a_silent_server_has_a_new_connection(ca: str | None, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("measuring.overload_generator.TIMEOUT_SECONDS", 0.01)
    with socket.create_server(("127.0.0.1", 0)) as server:
        endpoint = Endpoint(f"127.0.0.1:{server.getsockname()[1]}", ca)
        with closing(Generator([endpoint], [b"request"] * ATTEMPTS)) as generator:
            tally = generator.offer(300, 0.01)
            generator.drain()
            assert not generator.links
    assert tally.outcomes == {Outcome.TIMED_OUT: 3 * ATTEMPTS}
    assert tally.new_connections == 3 * ATTEMPTS


@pytest.mark.parametrize("flawed", [window(late=0.2), window(generator=4.9), window(machine=10_000)])
def test_one_flawed_window_voids_the_figure(flawed: Window) -> None:
    assert not flaw([window()], [window()])
    assert flaw([window()], [flawed, window()])
    assert flaw([window(), flawed], [window()])


def test_a_capacity_with_failures_voids_the_figure() -> None:
    capacity = window()
    capacity.tally.outcomes[Outcome.REFUSED] = 1
    assert flaw([capacity], [])


def test_one_slow_window_does_not_lower_the_capacity() -> None:
    assert capacity_of([window(500), window(50), window(500)]) == 100


def test_a_capacity_that_does_not_last_voids_the_figure() -> None:
    assert not drift(100, 85)
    assert drift(100, 80) and drift(80, 100) and drift(100, 0)


def test_the_last_window_decides_the_recovery() -> None:
    assert recovery([window(100), window(500)], 100) == "recovers within 5 s"
    assert recovery([window(500), window(100)], 100).startswith("does NOT")


def test_a_cluster_has_not_recovered_while_attempts_time_out() -> None:
    retrying = window(500)
    retrying.tally.outcomes[Outcome.TIMED_OUT] = 500
    assert recovery([retrying], 100).startswith("does NOT")
