"""The node knocks only on its own networks, and sends nothing."""

import socket
from ipaddress import IPv4Address
from pathlib import Path

import pytest

from nanny_ops.machine.system.neighbour import Neighbours

ROUTES = """\
Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT
vmbr0\t00000000\t010200C0\t0003\t0\t0\t0\t00000000\t0\t0\t0
vmbr0\t000200C0\t00000000\t0001\t0\t0\t0\t00FFFFFF\t0\t0\t0
vmbr0.20\t006433C6\t00000000\t0001\t0\t0\t0\t00FFFFFF\t0\t0\t0
vmbr0\t007100CB\t010200C0\t0003\t0\t0\t0\t00FFFFFF\t0\t0\t0
"""


@pytest.mark.parametrize(
    ("bridge", "address", "is_on"),
    [
        ("vmbr0", "192.0.2.50", True),
        ("vmbr0", "198.51.100.7", True),
        ("vmbr1", "192.0.2.50", False),
        ("vmbr0", "203.0.113.7", False),
        ("vmbr0", "10.0.0.7", False),
    ],
)
def test_an_address_counts_only_on_its_bridge_and_without_a_router(
    tmp_path: Path, bridge: str, address: str, is_on: bool
) -> None:
    (tmp_path / "route").write_text(ROUTES)
    assert Neighbours(tmp_path / "route").is_on(bridge, IPv4Address(address)) == is_on


def test_a_knock_tells_an_open_port_from_a_closed_one_and_sends_nothing() -> None:
    with socket.socket() as server:
        server.bind(("127.0.0.1", 0))
        assert Neighbours().knock(*server.getsockname()) == "refused"
        server.listen()
        assert Neighbours().knock(*server.getsockname()) == "open"
        with server.accept()[0] as connection:
            assert connection.recv(1) == b""
