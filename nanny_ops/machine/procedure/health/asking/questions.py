"""Which ports of a target are asked, and in which protocol; this module runs nothing."""

import re
from collections.abc import Iterator
from dataclasses import dataclass, replace

from nanny_ops.diagnosis.profile import Item
from nanny_ops.machine.procedure.health.asking.client import Exchange, Step
from nanny_ops.machine.procedure.health.asking.protocols import (
    DNS,
    KNOCK,
    PROTOCOLS,
    REDIS_SERVERS,
    TLS,
    Protocol,
    resolver_steps,
    zone_steps,
)
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.web import pages

#: Maximum number of questions in a look, and of zones that a DNS server is asked for.
MAX_QUESTIONS, MAX_ZONES = 32, 5
#: The bus of a Redis cluster is so far above the port for clients.
_BUS_OFFSET = 10_000
_GUARDS = re.compile(r"(fail2ban|sshguard|crowdsec)(\.service)?")
#: Beside the proxies of pages, these pass a connection on, perhaps to another machine.
_RELAYS = re.compile(r"|systemd.*|nginx|socat|stunnel.*|sshd?|rinetd|sslh.*|xinetd|inetd|pgbouncer")
_ZONE = re.compile(r"([A-Za-z0-9_-]{1,63}\.){0,10}[A-Za-z0-9_-]{1,63}")


@dataclass(frozen=True)
class Question:
    """A port, the protocol in which it is asked, and its service; ``site`` is the name given in a TLS handshake."""

    protocol: Protocol
    port: Item
    unit: str
    address: str
    site: str = ""
    is_from_network: bool = False

    @property
    def name(self) -> str:
        """Return what identifies it, such as ``SMTP on port 25``."""
        name = f"{self.protocol.name} on port {self.port.name[4:]}"
        if self.is_from_network:
            return f"{name} for the network"
        return f"{name} for {self.site}" if self.site else name

    def exchange(self, before: Sample) -> Exchange:
        """Return the exchange; a DNS server is asked for the zones that it had before the patch."""
        protocol, number = self.protocol, int(self.port.name[4:])
        is_tls = protocol is TLS or number in protocol.tls_ports
        steps = [step for step in protocol.steps if not (is_tls and step.starts_tls)]
        if protocol is DNS:
            steps = self._dns_steps(before)
        return Exchange(self.address, number, steps, protocol.goodbye, protocol.is_udp, is_tls, self.site)

    def _dns_steps(self, before: Sample) -> list[Step]:
        program = self.unit if self.port.program == "systemd" else self.port.program
        zones = zone_steps(self._own(before.fields("zone", 2)))
        # A secondary zone may be away for the sake of its primary, so its step is no firm evidence.
        zones = zones or zone_steps(self._own(before.fields("secondary", 2)), "has a copy of")
        if not zones:
            return resolver_steps(program, has_localhost=not before.has("no_localhost", program))
        # A server for its own zones may refuse any other name, which its guard counts.
        return [zones[0]._replace(name="answers", good=r"\Ano"), *zones]

    def _own(self, zones: list[list[str]]) -> list[str]:
        names = [zone for program, zone in zones if self.port.program.startswith(program)]
        return [zone for zone in names if _ZONE.fullmatch(zone)][:MAX_ZONES]


def choose(look: Sample) -> list[Question]:
    """Return the questions for the ports whose protocol is known, and for the certificates of the pages."""
    known = [*_known(look)]
    known += [other for question in known for other in _from_the_network(question, look)]
    found = [question for question in known if _is_harmless(question, look)]
    secure = [page for page in pages.choose(look) if page.url.startswith("https:")]
    found += [Question(TLS, page.port, page.port.unit, page.address, page.site) for page in secure]
    return found[:MAX_QUESTIONS]


def knocks(before: Sample, now: Sample) -> list[Question]:
    """Return a connection without a byte for each other port that has no clients, and had none.

    It stays in the port's queue if nobody accepts it. A port with a client is left alone, since some servers drop
    that client for the next. So is one on loopback, which may only be a lock against a second instance.
    """
    known = {question.port.name for question in _known(now)} | {page.port.name for page in pages.choose(now)}
    found = []
    for port in now.served.items:
        traffic = [look.traffic.get(port.name) for look in (before, now)]
        is_idle = all(one is not None and not one.clients and not one.waiting for one in traffic)
        is_relay = port.program in pages.PROXIES or _RELAYS.fullmatch(port.program)
        if is_idle and port.unit and port.name not in known and not (is_relay or port.on_loopback):
            found.append(Question(KNOCK, port, port.unit, pages.local_address(port)))
    return [question for question in found if _is_harmless(question, now)][:MAX_QUESTIONS]


def protocol_of(port: Item, look: Sample) -> Protocol | None:
    """Return the protocol that a port is known to speak."""
    return next((question.protocol for question in _known(look) if question.port == port), None)


def _known(look: Sample) -> Iterator[Question]:
    for port in look.served.items:
        if port.kind != "port" or _is_cluster_bus(port, look):
            continue
        program, unit = port.program, port.unit
        if program == "systemd":
            program = unit = look.activated.get(port.name, "")
        for protocol in PROTOCOLS:
            if re.fullmatch(rf"({protocol.programs})(\.service)?", program) and _has_port(protocol, port, unit):
                yield Question(protocol, port, unit, pages.local_address(port))


def _is_cluster_bus(port: Item, look: Sample) -> bool:
    """Return whether a port is the one on which Redis speaks only to the other members of its cluster."""
    if not re.fullmatch(REDIS_SERVERS, port.program):
        return False
    for_clients = look.served.find("port", f"tcp/{int(port.name[4:]) - _BUS_OFFSET}")
    return for_clients is not None and for_clients.unit == port.unit


def _has_port(protocol: Protocol, port: Item, unit: str) -> bool:
    if port.name.startswith("udp/") != protocol.is_udp:
        return False
    if int(port.name[4:]) in (*protocol.ports, *protocol.tls_ports):
        return True
    # The ports that sshd forwards for a login belong to no service, or are on loopback.
    return protocol.on_any_port and bool(unit) and not (protocol.name == "SSH" and port.on_loopback)


def _from_the_network(question: Question, look: Sample) -> Iterator[Question]:
    """Yield the same question at the target's own address, since a server may come to answer only loopback."""
    hosts = set(question.port.state.split(","))
    listens = bool(hosts & {"0.0.0.0", "::", look.address})  # noqa: S104  nothing is bound
    if question.protocol.limits_sources and look.address not in ("", question.address) and listens:
        yield replace(question, address=look.address, is_from_network=True)


def _is_harmless(question: Question, look: Sample) -> bool:
    """Return whether nobody would count the connection against its source; guards trust loopback unless told not to."""
    is_loopback = question.address.startswith(("127.", "::1"))
    if question.protocol.counted_by == "server":
        return is_loopback
    is_guarded = any(item.kind == "service" and _GUARDS.fullmatch(item.name) for item in look.served.items)
    if question.protocol.counted_by == "guard" and is_guarded:
        return is_loopback and not look.fields("guard", 1)  # such a row says that fail2ban would ban the target itself
    return True
