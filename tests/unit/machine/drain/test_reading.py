"""Read votes, room and guests."""

from typing import Any

import pytest

from nanny_ops.lab.pve.state.access import Grant
from nanny_ops.lab.pve.state.availability import HaResource
from nanny_ops.machine.drain.reading import read
from nanny_ops.protocol.drain import Votes
from tests.unit.machine.drain.node import Node


@pytest.mark.parametrize("node", ["8.4", "9.2"], indirect=True)
def test_offline_node_reduces_the_votes_and_is_no_peer(node: Node) -> None:
    node.state.set_online("pve3", online=False)
    node.lab.stop(104)
    node.state.update(104, onboot=None)
    found = read(node, [102])
    assert found.votes == Votes(expected=3, total=2, needed=2, own=1)
    assert [(peer.name, list(peer.storages), peer.missing_bridges) for peer in found.peers] == [("pve2", ["local"], [])]
    assert [(guest.vmid, guest.replicas) for guest in found.guests] == [(101, ["pve2"]), (102, []), (201, [])]
    assert {gate.state for gate in found.gates} == {"ok"}


@pytest.mark.rows("F17")
def test_a_guest_that_the_token_cannot_see_is_not_overlooked(node: Node) -> None:
    node.lab.access.grants.append(Grant("/vms/201", "nanny@pve", "NoAccess"))
    result = node.do("check")
    assert (result.outcome, result.reading) == ("blocked", None)
    assert "VM.Audit on /vms/201" in result.reason


def test_cpus_are_compared_for_a_vm_that_uses_all_features(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    cpus = {"pve1": ("A", "sse avx"), "pve2": ("A", "sse"), "pve3": ("B", "sse")}
    get = node.api.get

    def with_cpu(path: str, **parameters: Any) -> Any:
        cpu = cpus.get(path.removeprefix("nodes/").removesuffix("/status"))
        return {"cpuinfo": {"model": cpu[0], "flags": cpu[1]}} if cpu else get(path, **parameters)

    monkeypatch.setattr(node.api, "get", with_cpu)
    for kind, lesser in ("x86-64-v2-AES", []), ("host", ["pve3"]), ("flags=+aes,cputype=max", ["pve3"]):
        node.state.update(201, cpu=kind)
        assert [peer.name for peer in read(node, []).peers if peer.lesser_cpu] == lesser
    cpus["pve3"] = ("B", "sse avx avx2")
    assert not any(peer.lesser_cpu for peer in read(node, []).peers)


def test_two_nodes_say_whether_ha_is_in_use(node: Node) -> None:
    assert read(node, []).has_ha is None
    for guest in node.state.list_guests(node="pve3"):
        del node.state.guests[guest.vmid]
    del node.state.nodes["pve3"]
    assert read(node, []).has_ha is False
    node.state.ha["ct:102"] = HaResource("ct:102")
    assert read(node, []).has_ha is True


@pytest.mark.parametrize("is_hidden", [True, False])
def test_a_missing_bridge_is_found_although_the_token_may_not_see_bridges(
    node: Node, monkeypatch: pytest.MonkeyPatch, is_hidden: bool
) -> None:
    def without_bridges_on_pve3(get: Any) -> Any:
        return lambda path, **parameters: [] if path == "nodes/pve3/network" else get(path, **parameters)

    if is_hidden:
        node.lab.access.grants.append(Grant("/sdn", "nanny@pve", "NoAccess"))
    assert bool(node.api.get("nodes/pve2/network", type="any_bridge")) is not is_hidden
    for api in (node.api, node.admin):
        monkeypatch.setattr(api, "get", without_bridges_on_pve3(api.get))
    assert {peer.name: peer.missing_bridges for peer in read(node, []).peers} == {"pve2": [], "pve3": ["vmbr0"]}
