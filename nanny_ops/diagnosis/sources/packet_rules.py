"""Read the target's rules of nftables and iptables."""

import ipaddress
import re
from contextlib import suppress

from nanny_ops.diagnosis.sources.counters import extract
from nanny_ops.diagnosis.survey import Survey, Unchecked, optional

BLOCKS = re.compile(r"(?i)\b(drop|reject)\b")


def ruleset(survey: Survey) -> str:
    """Return the rules of both programs. Raises Unchecked."""
    outputs = [survey.run("nft list ruleset"), survey.run("iptables -S")]
    if not any(output.ok for output in outputs):
        raise Unchecked(outputs[0].failure)
    return "\n".join(output.text for output in outputs if output.ok)


def covers(rule: str, port: int) -> bool:
    """Return whether a rule names a destination port."""
    ranges = re.findall(r"(\d+)(?:[-:](\d+))?", extract(r"dports? (\{[^}]*\}|[\d,:-]+)", rule))
    return any(int(low) <= port <= int(high or low) for low, high in ranges)


def outgoing_block(survey: Survey, protocol: str, address: str, port: int) -> str:
    """Return the rule or policy that stops new outgoing traffic, to explain a failure; jumps are not followed."""
    text = optional(ruleset, survey) or ""
    chains = re.findall(r"(?s)hook output.*?(?:\n\t\}|\Z)", text)
    for chain in (*chains, "\n".join(re.findall(r"(?m)^-[AP] OUTPUT.*", text))):
        policy = extract(r"(hook output.*policy drop|-P OUTPUT DROP)", chain)
        rules = [line.strip() for line in chain.splitlines() if not re.search("hook output|^-P ", line)]
        first = next((rule for rule in rules if _decides(rule, protocol, address, port)), policy)
        if BLOCKS.search(first):
            return first
    return ""


def _decides(rule: str, protocol: str, address: str, port: int) -> bool:
    other = "udp" if protocol == "tcp" else "tcp"
    if not re.search(r"(?i)\b(accept|drop|reject)\b", rule) or (other in rule and protocol not in rule):
        return False
    if re.search(r'(?i)established|invalid|(?<!with )icmp|sport|!|(?:oif|oifname|-o) "?lo\b', rule):
        return False
    networks = re.findall(r"[\da-f.:/]{3,}", extract(r"(?:daddr|-d) (\{[^}]*\}|\S+)", rule))
    return ("dport" not in rule or covers(rule, port)) and (not networks or any(_has(n, address) for n in networks))


def _has(network: str, address: str) -> bool:
    with suppress(ValueError):
        return ipaddress.ip_address(address) in ipaddress.ip_network(network, strict=False)
    return False
