"""Where a target listens for DNS queries."""

from nanny_ops.diagnosis.profile import Item, Profile
from nanny_ops.machine.procedure.health import dns_port


def test_the_stub_of_systemd_resolved_is_left_out() -> None:
    items = (
        Item("port", "udp/53", "127.0.0.53,192.0.2.53"),
        Item("port", "tcp/53", "::1"),
        Item("port", "tcp/80", "::"),
    )
    assert dns_port.addresses(Profile("", items)) == ["192.0.2.53"]
