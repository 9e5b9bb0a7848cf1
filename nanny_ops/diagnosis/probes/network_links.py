"""Interfaces, bridges, the default gateway and the path MTU."""

import re
from collections.abc import Iterator
from dataclasses import dataclass

from nanny_ops.diagnosis.measure import Bytes, Probe
from nanny_ops.diagnosis.sources.counters import extract, read_files
from nanny_ops.diagnosis.sources.proxmox_api import guest_devices
from nanny_ops.diagnosis.sources.socket_table import (
    ESTABLISHED,
    address_of,
    endpoint,
    interface_to,
    is_loopback,
    peers,
    routes,
)
from nanny_ops.diagnosis.survey import Output, Survey, Unchecked, optional

#: Bytes of the IP and ICMP headers.
HEADERS = 28
#: MTUs of Ethernet, PPPoE, VXLAN, WireGuard and other tunnels.
COMMON_MTUS = (1500, 1492, 1450, 1420, 1400, 1280, 576)
_VIRTUAL = re.compile(r"lo$|veth|tap|fw|vmbr|br|bond|docker|lxc|sit|tun|gre|erspan|ip6|ip_|dummy|ifb|teql")


@dataclass(kw_only=True)
class Interface:
    """An interface that /etc/network/interfaces relies on; ``unused`` lists cards that the file does not name."""

    name: str
    role: str
    exists: bool | None
    state: str
    redundant: bool
    unused: str


@dataclass(kw_only=True)
class Gateway:
    """The default route; ``resolved`` is whether the gateway answers ARP."""

    interface: str
    link: str
    has_route: bool | None
    gateway: str = ""
    resolved: bool | None = None
    configured: bool
    guest_network: str


@dataclass(kw_only=True)
class PathMtu:
    """The path to a peer; ``passes`` is the largest packet that was answered, ``reported`` whether ICMP reports it."""

    peer: str
    mtu: int
    passes: int | None = None
    large_lost: bool
    reported: bool = False


def _links(survey: Survey, attribute: str) -> dict[str, str]:
    output = survey.run(read_files(["/sys/class/net/*/operstate", "/sys/class/net/*/mtu"]))
    return dict(output.require(any_status=True).findall(rf"^/sys/class/net/([^/]+)/{attribute}:(\w+)"))


def _configuration(survey: Survey) -> Output:
    keywords = "^[[:space:]]*(auto|iface|bridge.ports|bond.slaves|gateway)[[:space:]]"
    return survey.run(f"grep -s -h -E '{keywords}' /etc/network/interfaces /etc/network/interfaces.d/*")


def interfaces(survey: Survey) -> Iterator[Interface]:
    """Measure the ports of bridges and bonds, and the other interfaces that start at boot with an address."""
    configuration, devices = _configuration(survey), survey.run("cat /proc/net/dev")
    states = optional(lambda s: _links(s, "operstate"), survey) or {}
    present = devices.require().findall(r"^ *([^\s:]+):")
    configuration.require(any_status=True)
    automatic = " ".join(configuration.findall(r"^\s*auto\s(.*)")).split()
    for stanza in re.split(r"(?m)^\s*iface\s+", configuration.text)[1:]:
        owner = stanza.split()[0]
        listed = extract(r"(?:ports|slaves)\s+([^#\n]*)", stanza).split()
        if {"none", "all", "regex", "glob"} & set(listed) or not (owner in automatic or owner in present):
            continue
        ports = [re.split(r"[.:]", name)[0] for name in listed or re.findall(r"^(\S+) +inet +(?:static|dhcp)", stanza)]
        others = _alternative_names(survey) if set(ports) - set(present) else {}
        real = {name: (others or {}).get(name, name) for name in ports}
        used = {(others or {}).get(word, word) for word in re.findall(r"[^\s.:]+", configuration.text)}
        for name in ports:
            yield Interface(
                name=name,
                role=f"a port of {owner}" if listed else "configured with an address",
                exists=True if real[name] in present else None if others is None else False,
                state=states.get(real[name], ""),
                redundant=any(states.get(real[other]) == "up" for other in ports if other != name),
                unused=", ".join(card for card in present if not _VIRTUAL.match(card) and card not in used),
            )


def _alternative_names(survey: Survey) -> dict[str, str] | None:
    """Return the interfaces by their altnames, which neither /proc nor /sys shows; None if they are unknown."""
    output = survey.run("ip -o link show")
    if not output.missing and (not output.ok or output.result.truncated):
        survey.skip(f"alternative names: {output.failure}")
        return None
    links = output.findall(r"^\d+: ([^\s:@]+)(.*)$")
    return {other: name for name, details in links for other in re.findall(r"\baltname ([^\s\\]+)", details)}


def _ping(survey: Survey, address: str, mtu: int = 0) -> Output:
    size = f" -M do -s {mtu - HEADERS}" if mtu else ""
    return survey.run(f"ping -c 2 -W 1{size} {address}")


def gateway(survey: Survey) -> Iterator[Gateway]:
    """Measure the default route of a machine that has a network interface."""
    ipv6 = survey.run("grep -s -E '^0{32} 00 ' /proc/net/ipv6_route")
    table, states = routes(survey), optional(lambda s: _links(s, "operstate"), survey) or {}
    cards = [name for name, _, _ in table] + [name for name in states if not _VIRTUAL.match(name)]
    if not cards:
        return
    defaults = [(name, address) for name, default, address in table if default]
    name, address = defaults[0] if defaults else (cards[0], "")
    network = "; ".join((optional(lambda s: guest_devices(s, "net"), survey) or {}).values())
    has_route = bool(defaults) or any(not line.endswith(" lo") for line in ipv6.lines)
    if not has_route:
        survey.skip("there is none")
    yield Gateway(
        interface=name,
        link=states.get(name, ""),
        has_route=has_route if has_route or ipv6.whole else None,
        gateway=address,
        resolved=_resolved(survey, address) if address else None,
        configured="gateway" in _configuration(survey).text or "gw=" in network,
        guest_network=network,
    )


def _resolved(survey: Survey, address: str) -> bool | None:
    # Without ping, the queries to the name servers in the same step make the kernel look for the gateway.
    if _ping(survey, address).ok:
        return True
    flags = survey.run("cat /proc/net/arp").findall(rf"^{re.escape(address)} +\S+ +0x(\w+)")
    if not flags:
        survey.skip(f"no recent traffic shows whether {address} answers")
    return bool(int(flags[0], 16)) if flags else None


def path_mtu(survey: Survey) -> Iterator[PathMtu]:
    """Compare small and full-sized packets to the gateway and to connected peers."""
    table, mtus = routes(survey), _links(survey, "mtu")
    connected = [peer.address for peer in peers(survey) if peer.state == ESTABLISHED and "." in peer.address]
    addresses = [
        address for address in [via for _, _, via in table][:2] + connected if address and not is_loopback(address)
    ]
    sizes = {
        a: int(mtus[name]) for a in list(dict.fromkeys(addresses))[:3] if (name := interface_to(survey, a)) in mtus
    }
    pings = {address: (_ping(survey, address), _ping(survey, address, mtu)) for address, mtu in sizes.items()}
    for address, (small, large) in pings.items():
        if not large.findall("packets transmitted"):
            raise Unchecked(large.failure)
        if not small.ok:
            survey.skip(f"{address} does not answer pings")
            continue
        mtu = sizes[address]
        smaller = (
            {} if large.ok else {size: _ping(survey, address, size) for size in (mtu - 1, *COMMON_MTUS) if size < mtu}
        )
        for output in smaller.values():
            output.require(any_status=True)
        passes = mtu if large.ok else max((size for size, output in smaller.items() if output.ok), default=None)
        reported = bool(large.findall("(?i)frag needed|too long"))
        yield PathMtu(peer=address, mtu=mtu, passes=passes, large_lost=(passes or 0) < mtu - 1, reported=reported)


@dataclass(kw_only=True)
class StalledConnection:
    """An established connection whose data is not acknowledged; ``timeouts`` counts the attempts."""

    peer: str
    unsent: Bytes
    timeouts: int


def stalled_connections(survey: Survey) -> Iterator[StalledConnection]:
    """Measure the connections that are retransmitting the same data in both readings; this needs no ping."""
    readings = survey.twice("grep -s -h -E ' 0[14] [0-9A-F:]{17} 0[14]:' /proc/net/tcp /proc/net/tcp6 | head -n 100")
    form = r"^ *\d+: (\S+) (\w+):(\w+) \w+ (\w+):\w+ \S+ (\w+) +\d+ +(\d+)"
    before, after = (output.require(any_status=True).findall(form) for output in readings)
    earlier = {row[:3] for row in before}
    for local, host, port, queued, retransmits, probes in after:
        # A segment that the first hop refuses is retried by the probe timer instead.
        timeouts = max(int(retransmits, 16), int(probes))
        if (local, host, port) in earlier and timeouts:
            peer = endpoint(address_of(host), int(port, 16))
            yield StalledConnection(peer=peer, unsent=int(queued, 16), timeouts=timeouts)


PROBES = (
    Probe("interface", "network interfaces", Interface, interfaces, normal="{name} {state}"),
    Probe("gateway", "default route", Gateway, gateway, normal="on {interface}"),
    Probe("path_mtu", "path MTU", PathMtu, path_mtu, normal="{passes} bytes reach {peer}"),
    Probe("stalled_connection", "TCP connections", StalledConnection, stalled_connections, absent="none is stalled"),
)
