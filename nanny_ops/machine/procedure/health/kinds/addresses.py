"""Addresses, default route and name servers. The node reaches a target without them, so it would seem healthy."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from nanny_ops.diagnosis.comparison import Failure, Observation
from nanny_ops.diagnosis.profile import Item
from nanny_ops.machine.procedure.health.finding import (
    SILENT,
    WRONG,
    Finding,
    Weight,
    loss,
    note,
    unknown,
)
from nanny_ops.machine.procedure.health.kinds.kind import Kind, subject
from nanny_ops.machine.procedure.health.network_reading import DNS, SUBJECTS, Address, Network
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.sample_context import SampleContext
from nanny_ops.protocol.patch_report import Suspect

_NETWORK, _ROUTE, _RESOLVER = "the network", "the default route", "the name resolution"
_MANAGERS = (
    r"ifupdown.*|(lib)?netplan.*|network-?manager|systemd-networkd|wicked|network-scripts|netifrc|cloud-init"
    r"|dhcpcd.*|isc-dhcp-(client|common)|dhcp-client|dhclient|udhcpc"
)
_DEVICES = r"(systemd-|e)?udev|systemd|iproute2?|busybox|bridge-utils|vlan|ifenslave|wireguard.*|openvpn|tailscale"
_KERNELS = r"linux-(image|modules)-.+|kernel(-core|-modules.*)?|linux(-lts|-virt)?"
_RESOLVERS = r"systemd-resolved|libnss-.+|resolvconf|openresolv|dnsmasq.*|unbound"


def _observe(look: Sample) -> Iterator[Observation]:
    network = look.network
    yield Observation("address", _NETWORK, "is read", network.is_read)
    yield Observation("address", _NETWORK, "IPv4", any(address.device for address in network.addresses))
    yield Observation("address", _NETWORK, "IPv6", network.has_ipv6)
    for address in network.addresses:
        yield Observation("address", _name(address), "up" if address.device else "is assigned", value=address.text)
    yield from (Observation("route", _ROUTE, f"IPv{version}") for version in network.default_routes)
    yield Observation("resolver", _RESOLVER, "up", bool(network.resolvers))
    are_silent = {network.reached.get((server, DNS)) for server in network.resolvers} == {False}
    yield Observation("resolver", _RESOLVER, "is reached", not are_silent)


def _weigh(scene: SampleContext, lost: Failure) -> Finding | None:
    before, now, item = scene.before.network, scene.now.network, subject(lost)
    if not now.is_read:
        return unknown(item, "can no longer be read", WRONG) if lost.seen.ability == "is read" else None
    weight: Weight = "firm"
    predicate = _why_cut_off(before, now)
    if predicate or item.name == _NETWORK:  # the route and the name servers go with the network
        item = Item("address", _NETWORK, "")
    elif item.kind == "address":
        weight, predicate = "lost", _why_gone(lost.seen.value, before, now)
    elif item.kind == "resolver":
        weight, predicate = "lost", _why_unresolved(before, now)
    # Beside IPv4, the route of IPv6 says more about the router's announcements than about the target.
    elif lost.seen.ability == "IPv4" or 4 not in before.default_routes:
        predicate = f"of {lost.seen.ability} is gone"
    if not predicate:
        return None
    # Pages may fail for as long as a lease takes.
    return replace(loss(item, "gone", predicate, weight, SILENT if now.has_dhcp_client else WRONG), explains=True)


def _why_cut_off(before: Network, now: Network) -> str:
    attached = [address for address in before.addresses if address.device]
    if attached and not any(address.device for address in now.addresses):
        return f"is gone: {attached[0].device} had {attached[0].text}, and no interface is up with an IPv4 address now"
    if before.has_ipv6 and not (before.addresses or now.addresses or now.has_ipv6):
        return "is gone: no interface has an address now"
    return ""


def _why_gone(text: str, before: Network, now: Network) -> str:
    """Return the words for a single address; a lease may change, and a floating address may move to a partner."""
    old = next(address for address in before.addresses if address.text == text)
    if any(new.text == text and (new.device or not old.device) for new in now.addresses):
        return ""
    if old.is_static or (old.device and not _heirs(old, before, now)):
        return f"of {old.device} is gone" if old.device else "is gone"
    return ""


def _new_leases(scene: SampleContext) -> Iterator[Finding]:
    before, now = scene.before.network, scene.now.network
    for old in before.addresses:
        if old.is_static or not old.device or any(new.text == old.text for new in now.addresses):
            continue
        heirs = _heirs(old, before, now)
        if heirs and heirs[0] not in before.addresses:
            yield note(Item("address", f"the address {old.text}", ""), "replaced", f"was replaced by {heirs[0].text}")


def _heirs(old: Address, before: Network, now: Network) -> list[Address]:
    earlier = {address.text for address in before.addresses}
    attached = [address for address in now.addresses if address.device]
    heirs = [new for new in attached if new.text not in earlier or new.device == old.device]
    return heirs + [new for new in attached if new.network == old.network]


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


def suspects(findings: Sequence[Finding], packages: Mapping[str, str]) -> list[Suspect]:
    """Return the changed packages of the likeliest group that could explain a loss of the network."""
    kinds = {one.change.item.kind for one in findings if one.change.lost}.intersection(SUBJECTS)
    if not kinds:
        return []
    groups = (_RESOLVERS, _MANAGERS, _DEVICES) if kinds == {"resolver"} else (_MANAGERS, _DEVICES, _KERNELS)
    for group in groups:
        if names := [name for name in packages if re.fullmatch(group, name.partition(":")[0], re.IGNORECASE)]:
            return [Suspect(name=name[:255], version=packages[name][:255], why="network") for name in names]
    return []


KIND = Kind(_observe, _weigh, (_new_leases,))
