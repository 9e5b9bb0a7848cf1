"""Servers that programs fail to reach."""

from nanny_ops.diagnosis.probes.failed_connections import server_in
from tests.diagnosis_faults.replay import MACHINE, replay

MESSAGES = {
    '2026/01/02 03:04:05 [error] 7#7: *1 connect() failed (111: Connection refused), client: 192.0.2.9, request: "GET /'
    ' HTTP/1.1", upstream: "http://127.0.0.1:8000/", host: "shop:8080"': ("127.0.0.1", 8000),
    "connect() to unix:/run/php/fpm.sock failed (2: No such file or directory)": ("/run/php/fpm.sock", 0),
    'connection to server at "db" (192.0.2.7), port 5432 failed: No route to host': ("192.0.2.7", 5432),
    'connection to server on socket "/var/run/postgresql/.s.PGSQL.5432" failed': ("/run/postgresql/.s.PGSQL.5432", 0),
    "dial tcp [::1]:6379: connect: connection refused (main.go:41)": ("::1", 6379),
    "HTTPConnectionPool(host='api', port=81): Failed to establish a new connection": ("api", 81),
    "Connect call failed ('192.0.2.7', 5672)": ("192.0.2.7", 5672),
    "curl: (7) Failed to connect to localhost port 9000 after 0 ms": ("localhost", 9000),
    "connect to mx.example[192.0.2.25]:25: Connection timed out": ("192.0.2.25", 25),
    "Connection from 192.0.2.9 port 50022 timed out": None,
    "app.py:120 connection refused": None,
}
ORDERS = "Id=orders.service\nActiveState=failed\nSubState=failed\nType=simple"
DATABASE = "Id=db@main.service\nActiveState=inactive\nSubState=dead\nType=forking\nUnitFileState=enabled-runtime"


def causes(server: str, *, age: int = 5, **more: str) -> list[str]:
    journal = f"{1000 - age}.0 host python3[9]: cannot connect to {server}\n" * 3
    outputs = {"^date": "1000 +0000", "-10min|-u orders": journal, "^find /var/log": "", "s_client": "", **more}
    return replay(MACHINE, outputs, question="It fails").causes


def test_the_server_is_read_from_the_messages_of_common_programs() -> None:
    assert {message: server_in(message) for message in MESSAGES} == MESSAGES


def test_an_error_counts_while_it_is_recent_and_the_server_is_still_away() -> None:
    assert [causes("127.0.0.1:81"), causes("127.0.0.1:443"), causes("127.0.0.1:53")] == [["backend-down"], [], []]
    assert [causes("192.0.2.7:81"), causes("192.0.2.7:81", age=300)] == [["peer-unreachable"], []]
    assert causes("192.0.2.7:81", **{"uniq -c . sort": " 3  070200C0:0051 06 "}) == []
    assert causes("/run/db.sock", **{"net/unix": "0: 2 0 00010000 0001 01 7 /var/run/db.sock"}) == []
    assert causes("/run/db.sock", **{"net/unix": ""}) == ["backend-down"]


def test_a_stopped_database_explains_the_service_that_fails_on_it() -> None:
    assert causes("127.0.0.1:81", **{"show --all": f"{ORDERS}\n\n{DATABASE}"}) == ["backend-down"]


def test_a_server_that_only_a_log_names_is_not_contacted() -> None:
    journal = "999.0 host app[9]: cannot connect to 192.0.2.7:81\n" * 3
    played = replay(MACHINE, {"^date": "1000 +0000", "-10min": journal}, question="It fails")
    assert "192.0.2.7" in played.diagnosis.root_cause
    assert "192.0.2.7" not in str(played.steps)
