"""What a target has lost of its network. The node reaches it without one, so it would otherwise seem healthy."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from nanny_ops.diagnosis.profile import Item
from nanny_ops.machine.procedure.health.finding import SILENT, WRONG, Finding, Weight, loss, note, unknown
from nanny_ops.machine.procedure.health.network_reading import DNS, Address, Network
from nanny_ops.protocol.patch_report import Suspect

KINDS = ("address", "route", "resolver")
_NETWORK, _ROUTE, _RESOLVER = "the network", "the default route", "the name resolution"
_MANAGERS = (
    r"ifupdown.*|(lib)?netplan.*|network-?manager|systemd-networkd|wicked|network-scripts|netifrc|cloud-init"
    r"|dhcpcd.*|isc-dhcp-(client|common)|dhcp-client|dhclient|udhcpc"
)
_DEVICES = r"(systemd-|e)?udev|systemd|iproute2?|busybox|bridge-utils|vlan|ifenslave|wireguard.*|openvpn|tailscale"
_KERNELS = r"linux-(image|modules)-.+|kernel(-core|-modules.*)?|linux(-lts|-virt)?"
_RESOLVERS = r"systemd-resolved|libnss-.+|resolvconf|openresolv|dnsmasq.*|unbound"


def find(before: Network, now: Network) -> list[Finding]:
    """Return the findings; a lost network is the only one, since the route and the name servers go with it."""
    if not before.is_read:
        return []
    if not now.is_read:
        return [unknown(Item("address", _NETWORK, ""), "can no longer be read", WRONG)]
    patience = SILENT if now.has_dhcp_client else WRONG
    if predicate := _why_cut_off(before, now):
        return [_loss("address", _NETWORK, predicate, "firm", patience)]
    found = list(_of_addresses(before, now, patience))
    # Beside IPv4, the route of IPv6 says more about the router's announcements than about the target.
    version = 4 if 4 in before.default_routes else 6
    if version in before.default_routes and version not in now.default_routes:
        found.append(_loss("route", _ROUTE, f"of IPv{version} is gone", "firm", patience))
    if predicate := _why_unresolved(before, now):
        found.append(_loss("resolver", _RESOLVER, predicate, "lost", patience))
    return found


def abilities(network: Network) -> Iterator[tuple[str, str]]:
    """Yield what a network has, by the names of its losses."""
    if any(address.device for address in network.addresses):
        yield _NETWORK, "IPv4"
    if network.has_ipv6:
        yield _NETWORK, "IPv6"
    if network.resolvers:
        yield _RESOLVER, "up"
    yield from ((_ROUTE, f"IPv{version}") for version in network.default_routes)
    yield from ((_name(address), "up") for address in network.addresses if address.device)


def suspects(findings: Sequence[Finding], packages: Mapping[str, str]) -> list[Suspect]:
    """Return the changed packages of the likeliest group that could explain a loss of the network."""
    kinds = {one.change.item.kind for one in findings if one.change.lost}.intersection(KINDS)
    if not kinds:
        return []
    groups = (_RESOLVERS, _MANAGERS, _DEVICES) if kinds == {"resolver"} else (_MANAGERS, _DEVICES, _KERNELS)
    for group in groups:
        if names := [name for name in packages if re.fullmatch(group, name.partition(":")[0], re.IGNORECASE)]:
            return [Suspect(name=name[:255], version=packages[name][:255], why="network") for name in names]
    return []


def _why_cut_off(before: Network, now: Network) -> str:
    attached = [address for address in before.addresses if address.device]
    if attached and not any(address.device for address in now.addresses):
        return f"is gone: {attached[0].device} had {attached[0].text}, and no interface is up with an IPv4 address now"
    if before.has_ipv6 and not (before.addresses or now.addresses or now.has_ipv6):
        return "is gone: no interface has an address now"
    return ""


def _of_addresses(before: Network, now: Network, patience: float) -> Iterator[Finding]:
    """Yield the single addresses that are gone; a lease may change, and a floating address may move to a partner."""
    earlier = {address.text for address in before.addresses}
    attached = [address for address in now.addresses if address.device]
    for old in before.addresses:
        if any(new.text == old.text for new in (attached if old.device else now.addresses)):
            continue
        heirs = [new for new in attached if new.text not in earlier or new.device == old.device]
        heirs += [new for new in attached if new.network == old.network]
        if old.is_static or (old.device and not heirs):
            predicate = f"of {old.device} is gone" if old.device else "is gone"
            yield _loss("address", _name(old), predicate, "lost", patience)
        elif old.device and heirs[0].text not in earlier:
            yield note(Item("address", f"the address {old.text}", ""), "replaced", f"was replaced by {heirs[0].text}")


def _why_unresolved(before: Network, now: Network) -> str:
    """Return why names cannot be resolved by the target's own fault; a name server that is down is none of its."""
    if not before.resolvers:
        return ""
    if not now.resolvers:
        return f"is gone: it used {before.resolvers[0]}, and has no name server now"
    answering = [server for server in before.resolvers if now.reached.get((server, DNS))]
    if answering and all(now.reached.get((server, DNS)) is False for server in now.resolvers):
        return f"now uses {now.resolvers[0]}, which does not answer, in place of {answering[0]}"
    return ""


def _name(address: Address) -> str:
    return f"the address {address.text}" if address.is_static else f"the address in {address.network}"


def _loss(kind: str, name: str, predicate: str, weight: Weight, patience: float) -> Finding:
    # Pages may fail for as long as a lease takes.
    return replace(loss(Item(kind, name, ""), "gone", predicate, weight, patience), explains=True)
