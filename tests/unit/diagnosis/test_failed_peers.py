"""The addresses in lines about failed connections."""

import pytest

from nanny_ops.diagnosis import failed_peers
from nanny_ops.diagnosis.measure import Values
from nanny_ops.protocol.diagnosis import Endpoint

NGINX = (
    "connect() failed (111: Connection refused) while connecting to upstream, client: 192.0.2.7, server: _, "
    'upstream: "http://{}:8080/"'
)


@pytest.mark.parametrize(
    ("line", "found"),
    [
        (NGINX.format("192.0.2.103"), ["192.0.2.103"]),
        (NGINX.format("[2001:db8::3]"), ["2001:db8::3"]),
        (NGINX.format("127.0.0.1"), []),
        ('connection to server at "192.0.2.5", port 5432 failed: Connection timed out', ["192.0.2.5"]),
        ("Can't connect to MySQL server on 192.0.2.6.", ["192.0.2.6"]),
        ("[client 192.0.2.7:5120] AH00957: (111)Connection refused: attempt to connect to 192.0.2.8:80", ["192.0.2.8"]),
        ("Accepted publickey for root from 192.0.2.9", []),
        ("library 1.2.3.4.5 refused to load 999.1.1.1", []),
    ],
)
def test_only_the_other_end_of_a_failed_connection_is_named(line: str, found: list[str]) -> None:
    assert list(failed_peers.in_line(line)) == found


@pytest.mark.parametrize(
    ("values", "found"),
    [
        ({"error": NGINX.format("192.0.2.103")}, Endpoint(host="192.0.2.103", port=8080)),
        ({"message": "Can't connect to MySQL server on 192.0.2.6."}, Endpoint(host="192.0.2.6")),
        ({"peer": "[2001:db8::3]:5432", "reachable": False, "local": False}, Endpoint(host="2001:db8::3", port=5432)),
        ({"peer": "db:5432", "reachable": False, "local": False}, Endpoint(host="db", port=5432)),
        ({"peer": "192.0.2.3:80", "reachable": False, "local": True}, None),
        ({"peer": "192.0.2.3:80", "reachable": True, "error": NGINX.format("192.0.2.3")}, None),
        ({"peer": "192.0.2.3:80", "reachable": False, "blocking_rule": "tcp dport 80 drop"}, None),
    ],
)
def test_a_finding_names_a_peer_unless_the_fault_is_here_or_over(values: Values, found: Endpoint | None) -> None:
    assert failed_peers.named_by(values) == found
