"""Which rule stops a connection. The files are what iptables 1.8.9 and nft 1.0.6 print for composed rules."""

from pathlib import Path

from nanny_ops.diagnosis.sources.packet_rules import Packet, blocking_rule, outgoing_block
from tests.diagnosis_faults.replay import replay

RECORDED = Path(__file__).parents[3] / "recorded/firewall"


def blocking(nft: str = "", iptables: str = "") -> str:
    survey = replay("outgoing-filtered", {"^nft": nft, "^iptables": iptables}).survey
    return outgoing_block(survey, "tcp", "192.0.2.1", 587)


def test_the_first_rule_that_applies_decides() -> None:
    chain = "table ip f {{\n\tchain out {{\n\t\ttype filter hook output priority 0; policy {};\n{}\n\t}}\n}}".format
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


def incoming(nft: str, iptables: str, *ports: int, strangers: bool = True) -> list[str]:
    outputs = {
        f"^{name}": file and (RECORDED / file).read_text() for name, file in (("nft", nft), ("iptables", iptables))
    }
    survey = replay("port-filtered", outputs).survey
    return [blocking_rule(survey, Packet("input", "tcp", port), strangers=strangers) for port in ports]


def test_the_chains_of_proxmox_ve_are_followed() -> None:
    assert incoming("", "iptables.txt", 8006, 5901, 443, 9100, 9200) == [
        *[""] * 3,
        "-A PVEFW-HOST-IN -j DROP",
        "-A PVEFW-reject -p tcp -j REJECT --reject-with tcp-reset",
    ]
    both = incoming("iptables-seen-by-nft.txt", "iptables.txt", 8006, 5901, 443, 9100, 9200)
    assert list(map(bool, both)) == [False, False, False, True, True]
    assert "REJECT" in blocking(iptables=(RECORDED / "iptables.txt").read_text())


def test_jumps_and_maps_of_nftables_are_followed() -> None:
    rules = incoming("nft.txt", "", 22, 8080, 443, 9100, 9200)
    assert rules[:3] == [""] * 3
    assert "reject with icmpx" in rules[3]
    assert rules[4] == "tcp dport 9200 drop"
    assert incoming("nft.txt", "", 9100, strangers=False) == [""]  # one address is admitted to every port


def test_chains_that_jump_to_each_other_block_nothing() -> None:
    assert blocking(iptables="-P OUTPUT DROP\n-N a\n-A OUTPUT -j a\n-A a -j a") == ""
