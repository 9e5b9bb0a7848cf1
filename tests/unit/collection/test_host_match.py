"""A host of any inventory is matched to its guest, and never to another guest."""

from typing import Any

import pytest
from ansible_collections.nanny.ops.plugins.plugin_utils import host_match


def row(name: str, vmid: int, node: str, cluster: str, *addresses: str) -> dict[str, Any]:
    place = {"node": node, "cluster": cluster, "facts": {"addresses": list(addresses)}}
    return {"kind": "lxc" if vmid else "host", "name": name, "vmid": vmid, "guest_id": f"{node}/{vmid}", **place}


ROWS = [
    row("pve1", 0, "pve1", "east"),
    row("pve2", 0, "pve2", "east"),
    row("backup", 0, "backup", ""),
    row("web1", 101, "pve1", "east", "192.0.2.1/24", "2001:db8::1/64"),
    row("db1", 102, "pve1", "east"),
    row("mail.example.com", 103, "pve1", "east"),
    row("backup", 104, "pve1", "east"),
    row("shop", 105, "pve1", "east"),
    row("db1", 102, "pve9", "west"),
    row("wiki", 101, "solo", ""),
]
MATCHER = host_match.Matcher(ROWS, ["web1.example.com", "shop.example.com", "shop.example.org"], lambda _host: {})


@pytest.mark.parametrize(
    ("host", "variables", "guest_id"),
    [
        ("web1", {}, "pve1/101"),
        ("WEB1.example.com", {"ansible_host": "2001:db8:0::1"}, "pve1/101"),
        ("mail", {}, "pve1/103"),
        ("103", {}, "pve1/103"),
        ("wiki", {"proxmox_vmid": "101"}, "solo/101"),
        ("web1", {"proxmox_vmid": "101", "ansible_host": "192.0.2.99"}, "pve1/101"),
        ("alias", {"proxmox_vmid": "101", "proxmox_name": "web1"}, "pve1/101"),
        ("db1", {"proxmox_vmid": "102", "proxmox_node": "pve2"}, "pve1/102"),
        ("db1", {"nanny_cluster": "west"}, "pve9/102"),
        ("backup", {"proxmox_vmid": "104"}, "pve1/104"),
        ("shop.example.com", {"proxmox_vmid": "105"}, "pve1/105"),
        ("alias", {"nanny_guest_id": "pve9/102"}, "pve9/102"),
    ],
)
def test_a_host_is_found(host: str, variables: dict[str, str], guest_id: str) -> None:
    assert MATCHER.match(host, variables)["guest"]["guest_id"] == guest_id


@pytest.mark.parametrize(
    ("host", "variables", "reason", "needs_attention"),
    [
        ("db1", {}, "Several guests match", True),
        ("db1", {"proxmox_vmid": "102"}, "Several guests match", True),
        ("101", {}, "Several guests match", True),
        ("web1", {"proxmox_vmid": "105"}, "is not named web1", True),
        ("web1", {"proxmox_vmid": "101", "proxmox_name": "shop"}, "is not named shop", True),
        ("web1", {"proxmox_vmid": "999"}, "the VMID 999", True),
        ("web1", {"proxmox_vmid": "101", "proxmox_node": "pve9"}, "with the node pve9", True),
        ("web1", {"proxmox_vmtype": "qemu"}, "type lxc, not qemu", True),
        ("web1.example.com", {"ansible_host": "192.0.2.99"}, "the address 192.0.2.99", True),
        ("shop.example.org", {}, "Several hosts of the inventory", True),
        ("backup", {}, "both named backup", True),
        ("alias", {"proxmox_name": "gone"}, "named gone", True),
        ("mail.example.org", {}, "named mail.example.org", False),
        ("pve1.example.com", {}, "not a guest", False),
        ("192.0.2.1", {}, "An address does not identify", False),
    ],
)
def test_a_host_is_not_guessed(host: str, variables: dict[str, str], reason: str, *, needs_attention: bool) -> None:
    result = MATCHER.match(host, variables)
    assert (result["guest"], result["needs_attention"]) == (None, needs_attention)
    assert reason in result["reason"]


@pytest.mark.parametrize(
    ("hosts", "guest_id"),
    [
        ({"app": {"proxmox_vmid": "901", "proxmox_name": "app"}}, None),
        ({"app": {"proxmox_vmid": "901"}, "other": {"proxmox_vmid": "101", "proxmox_name": "web1"}}, None),
        ({"app": {"proxmox_vmid": "901"}, "live": {"proxmox_vmid": "110", "proxmox_name": "app"}}, "pve2/901"),
        ({"app": {"nanny_guest_id": "pve1/110"}}, "pve1/110"),
        ({"copy": {"proxmox_vmid": "901", "proxmox_name": "app"}}, "pve2/901"),
        ({"901": {}}, "pve2/901"),
    ],
)
def test_a_host_that_may_be_two_guests_is_refused(hosts: dict[str, dict[str, str]], guest_id: str | None) -> None:
    rows = [*ROWS, row("app", 110, "pve1", "east"), row("app", 901, "pve2", "east")]
    host = next(iter(hosts))
    result = host_match.Matcher(rows, hosts, hosts.get).match(host, hosts[host])
    assert (result["guest"] or {}).get("guest_id") == guest_id
    assert result["needs_attention"] is ("set nanny_guest_id: pve2/901 for app" in result["reason"]) is (not guest_id)


def test_two_hosts_do_not_share_a_guest() -> None:
    results = host_match.refuse_duplicates([MATCHER.match(host, {}) for host in ("mail", "103", "web1")])
    assert [result["guest"] is None for result in results] == [True, True, False]
    assert "mail and 103 are the same guest" in results[0]["reason"]
