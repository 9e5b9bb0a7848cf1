"""Rules of nftables and iptables in the target that block one of its listening ports."""

import re
from collections.abc import Iterator
from dataclasses import dataclass

from nanny_ops.diagnosis.measure import Probe
from nanny_ops.diagnosis.sources.packet_rules import BLOCKS, covers, ruleset
from nanny_ops.diagnosis.sources.process_table import identify
from nanny_ops.diagnosis.sources.socket_table import is_loopback, listening, named_ports, owners
from nanny_ops.diagnosis.survey import Survey

SSH = 22
#: What limits an accepting rule to certain ports, or to packets other than new TCP connections from outside.
_NARROW = re.compile(r'(?i)dport|policy|^-P |established|icmp|igmp|udp|(?:iif|iifname|-i) "?lo\b')


@dataclass(kw_only=True)
class FilteredPort:
    """What the rules say about a public port; their order and their sources are not evaluated."""

    port: int
    process: str
    blocking_rule: str
    default_drop: bool
    accepted: bool
    named: bool
    #: No service other than SSH can be reached, which is hardly ever intended.
    all_blocked: bool = False


def filtered_ports(survey: Survey) -> Iterator[FilteredPort]:
    """Measure the ports in the question, or else all that listen on a public address."""
    text = re.sub(r"(?s)hook (?:output|forward).*?(?:\n\t\}|\Z)|-A (?:OUTPUT|FORWARD)[^\n]*", "", ruleset(survey))
    rules = [line.strip() for line in text.splitlines() if "dport" in line and "tcp" in line]
    named = named_ports(survey)
    measures = []
    for port, socket in {s.port: s for s in listening(survey) if not is_loopback(s.address)}.items():
        own = [rule for rule in rules if covers(rule, port)]
        blocking = [rule for rule in own if BLOCKS.search(rule)]
        measures.append(
            FilteredPort(
                port=port,
                process=identify(survey, owners(survey).get(socket.inode))[0],
                blocking_rule=next((rule for rule in blocking if not re.search("saddr| -s |limit|recent", rule)), ""),
                default_drop=bool(re.search("hook input .*policy drop|-P INPUT DROP", text)),
                accepted=len(own) > len(blocking),
                named=port in named,
            )
        )
    services = [measure for measure in measures if measure.port != SSH]
    blocked = all(not m.accepted and (m.blocking_rule or m.default_drop) for m in services) and not _may_admit_any(text)
    for measure in services:
        measure.all_blocked = blocked
    yield from (measure for measure in measures if measure.named or not named)


def _may_admit_any(text: str) -> bool:
    """Return whether a rule accepts by source or interface alone, or has its ports in a set or map."""
    accepting = re.findall(r"(?im)^.*\baccept\b.*", text)
    return bool(re.search("dport (?:@|vmap|!=)", text)) or not all(map(_NARROW.search, accepting))


PROBES = (Probe("filtered_port", "firewall", FilteredPort, filtered_ports, absent="no rule names and blocks a port"),)
