"""Whether a target listens for DNS queries; the control plane patches a name server while no other target is."""

from nanny_ops.diagnosis.profile import Profile
from nanny_ops.protocol.patch_report import MAX_DNS_ADDRESSES

#: The longest address that a report may have, with the name of its interface.
_LENGTH = 64


def addresses(served: Profile) -> list[str]:
    """Return the addresses beside loopback on which a target listens on port 53."""
    found: set[str] = set()
    for name in ("udp/53", "tcp/53"):
        if (port := served.find("port", name)) is not None:
            found.update(port.state.split(","))
    outside = [host for host in sorted(found) if not host.startswith("127.") and host != "::1"]
    return [host[:_LENGTH] for host in outside[:MAX_DNS_ADDRESSES]]
