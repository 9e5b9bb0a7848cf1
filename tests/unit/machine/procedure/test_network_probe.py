"""Knocking at a real port of this host."""

import io
import socket
import threading
from collections.abc import Iterator

import pytest

from nanny_ops.diagnosis.page_flaws import flaw_of
from nanny_ops.machine.procedure import network_probe
from nanny_ops.machine.procedure.network_probe import NetworkCheck
from tests.support.processes import TIME_LIMIT

PAGE = b"HTTP/1.0 200 OK\r\nContent-Type: text/plain\r\nContent-Length: 5\r\n\r\nhello"


@pytest.fixture
def port() -> Iterator[int]:
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(5)

        def answer() -> None:
            try:
                connection, _ = server.accept()
            except OSError:
                return
            with connection:
                connection.settimeout(TIME_LIMIT)
                try:
                    if connection.recv(1000):
                        connection.sendall(PAGE)
                except OSError:
                    return

        thread = threading.Thread(target=answer)
        thread.start()
        yield int(server.getsockname()[1])
        server.close()
        thread.join()


def test_a_port_takes_connections(port: int) -> None:
    assert network_probe.check_port("127.0.0.1", port, TIME_LIMIT) == ""


@pytest.mark.parametrize(
    ("status", "contains", "well"), [(200, "ell", True), (0, "", True), (404, "", False), (200, "bye", False)]
)
def test_check_page_matches_status_and_content(port: int, status: int, contains: str, well: bool) -> None:
    problem, page, *_ = network_probe.check_page(f"http://127.0.0.1:{port}/x", status, TIME_LIMIT, contains)
    assert (problem == "") == well
    assert page == f"page http://127.0.0.1:{port}/x 200,text/plain - -"


@pytest.mark.parametrize("url", ["http://127.0.0.1:1/", "ftp://127.0.0.1/", "http://"])
def test_unreachable_url_or_port_is_reported_as_a_problem(url: str) -> None:
    assert network_probe.check_page(url, 200, 2).problem
    assert "port 1:" in network_probe.check_port("127.0.0.1", 1, 2)


def test_nothing_connects_to_an_address_for_documentation(monkeypatch: pytest.MonkeyPatch) -> None:
    def connect(*_words: object, **_options: object) -> None:
        pytest.fail("it connects")

    monkeypatch.setattr(socket, "create_connection", connect)
    assert "192.0.2.7 is reserved for documentation" in network_probe.check_port("192.0.2.7", 80, 2)
    assert (
        "2001:db8::7 is reserved for documentation"
        in network_probe.check_page("https://[2001:db8::7]:8006/", 200, 2).problem
    )
    answer = [(socket.AF_INET, socket.SOCK_STREAM, 6, "", ("198.51.100.20", 80))]
    monkeypatch.setattr(socket, "getaddrinfo", lambda *_words, **_options: answer)
    assert "198.51.100.20 is reserved for documentation" in network_probe.check_page("http://web1/", 200, 2).problem


def test_main_prints_one_result_per_check(port: int, monkeypatch, capsys) -> None:
    knocks = [
        NetworkCheck(host="127.0.0.1", port=port, seconds=5),
        NetworkCheck(url="http://127.0.0.1:1/", status=200, seconds=2),
    ]
    monkeypatch.setattr("sys.stdin", io.StringIO(network_probe.encode(knocks).decode()))
    assert network_probe.main() == 0
    said = network_probe.decode(capsys.readouterr().out.encode(), 2)
    assert said is not None
    assert said[0] == network_probe.Checked("")
    assert said[1].problem.startswith("http://127.0.0.1:1/")
    assert network_probe.decode(b'["one"]', 2) is None
    assert network_probe.decode(b"Traceback", 1) is None


@pytest.mark.parametrize(
    ("body", "flaw"),
    [
        ("Database error: no such column", "error"),
        ("<h1>Error establishing a database connection</h1>", "error"),
        ("<p>Welcome</p>" * 100 + "SQLSTATE[HY000] [2002]", "error"),
        ("<p>Welcome</p>" * 100 + "How to read an error: a guide", ""),
        ('{"status": "up", "error": null}', ""),
    ],
)
def test_an_error_counts_on_a_short_page_or_in_a_programs_own_words(body: str, flaw: str) -> None:
    assert flaw_of(200, body) == flaw
