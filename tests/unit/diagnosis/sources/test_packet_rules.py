"""Which rule stops outgoing traffic."""

from nanny_ops.diagnosis.sources.packet_rules import outgoing_block
from tests.diagnosis_faults.replay import replay


def blocking(nft: str = "", iptables: str = "") -> str:
    survey = replay("outgoing-filtered", {"^nft": nft, "^iptables": iptables}).survey
    return outgoing_block(survey, "tcp", "192.0.2.1", 587)


def test_the_first_rule_that_applies_decides() -> None:
    chain = "\tchain out {{\n\t\ttype filter hook output priority 0; policy {};\n{}\n\t}}".format
    for rule in ("tcp dport { 25, 587 } drop", "ip daddr 192.0.2.0/24 reject with icmp port-unreachable"):
        assert blocking(chain("accept", rule)) == rule
    for rules in (
        "udp dport 587 drop",
        "ip daddr 192.0.2.9 drop",
        "tcp dport 587 accept\ndrop",
        "ct state invalid drop",
    ):
        assert blocking(chain("accept", rules)) == ""
    assert blocking(chain("drop", 'ct state established accept\noif "lo" accept')).endswith("policy drop")


def test_only_the_output_chain_of_iptables_counts() -> None:
    assert blocking(iptables="-P INPUT DROP\n-A INPUT -p tcp --dport 587 -j DROP") == ""
    assert blocking(iptables="-P OUTPUT DROP\n-A OUTPUT -p tcp --dport 80 -j ACCEPT") == "-P OUTPUT DROP"
