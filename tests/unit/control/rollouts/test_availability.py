"""Services keep their other members, and clusters their quorum."""

from itertools import pairwise
from typing import Any

import pytest

from nanny_ops.protocol.text.clock import EPOCH
from tests.fakes.simulated_fleet import SimulatedFleet

HOSTS: dict[str, Any] = {"select": {"kinds": ["host"]}, "reboot": "always", "wait_seconds": 120}


def overlap(sim: SimulatedFleet, *names: str) -> bool:
    jobs = [job for job in sim.jobs if job.machine.name in names]
    assert {job.machine.name for job in jobs} == set(names)
    return any(later.start < earlier.end for earlier, later in pairwise(jobs))


@pytest.mark.safeguard
def test_members_take_turns_across_rollouts_and_clusters(sim: SimulatedFleet) -> None:
    sim.add_cluster("far", ["far1"], {"web3": "prod;Service-Web"})
    sim.start(select={"clusters": ["lab"]}, reboot="always")
    sim.start(select={"clusters": ["far"]})
    sim.run()
    assert not overlap(sim, "web1", "web2", "web3")
    assert overlap(sim, "db", "mail")


@pytest.mark.safeguard
def test_members_of_an_ha_group_take_turns(sim: SimulatedFleet) -> None:
    sim.report("lab", body={"ha": [{"id": f"service:ct:{vmid}", "groups": ["core"]} for vmid in (103, 104)]})
    sim.start()
    sim.run()
    assert not overlap(sim, "db", "mail")


def test_a_stopped_member_of_an_ha_group_blocks_no_other(sim: SimulatedFleet) -> None:
    sim.report("lab", body={"ha": [{"id": f"service:ct:{vmid}", "groups": ["core"]} for vmid in (103, 104)]})
    sim.report("mail", status="stopped")
    sim.start(select={"names": ["db"]})
    sim.run()
    assert sim.begun() == ["db"]


@pytest.mark.safeguard
@pytest.mark.parametrize("state", [{"status": "stopped"}, {"unknown_since": EPOCH}, {}])
@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_last_available_service_member_is_not_patched(sim: SimulatedFleet, state: dict[str, Any]) -> None:
    sim.machines["web1"].outcome = "unhealthy"
    sim.report("web1", lock="", **state)
    key = sim.start(rings=[{"max_failures": 1}], wait_seconds=60)
    sim.run()
    assert "web2" not in sim.begun()
    assert sim.targets(key)["web2"].reason.startswith("web1, another member of service-web, is")


@pytest.mark.safeguard
def test_nodes_reboot_one_after_the_other(sim: SimulatedFleet) -> None:
    key = sim.start(**HOSTS)
    sim.run()
    assert (sim.get(key).outcome, sim.begun("reboot")) == ("ok", ["pve1", "pve2", "pve3"])
    assert not overlap(sim, "pve1", "pve2", "pve3")
    assert sim.jobs[1].order.request["keep_quorum"]


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("name", "state"),
    [
        ("pve3", {"online": 0}),
        ("pve3", {"unknown_since": EPOCH}),
        ("pve1", {"body": {"votes": 2}}),
        ("lab", {"quorate": 0}),
        ("lab", {"nodes": 4}),
    ],
)
def test_node_is_not_rebooted_if_quorum_would_be_lost(sim: SimulatedFleet, name: str, state: dict[str, Any]) -> None:
    sim.report(name, **state)
    key = sim.start(**HOSTS | {"select": {"agents": ["pve1"]}})
    sim.run()
    assert (sim.get(key).outcome, sim.begun("reboot")) == ("partial", [])
    assert "quorum" in sim.targets(key)["pve1"].reason


@pytest.mark.safeguard
def test_a_node_that_did_not_come_back_has_no_vote(sim: SimulatedFleet) -> None:
    sim.machines["pve1"].reboot_outcome = "target_lost"
    sim.start(**HOSTS, rings=[{"max_failures": 3}])
    sim.run()
    assert sim.begun("reboot") == ["pve1"]


def test_the_checks_are_repeated_when_the_agent_asks_to_begin(sim: SimulatedFleet) -> None:
    sim.silent = {"pve2"}
    key = sim.start(select={"names": ["web1"]}, wait_seconds=60)
    sim.run(10)
    assert sim.targets(key)["web1"].state == "running"
    sim.report("web2", status="stopped")
    sim.silent.clear()
    sim.run()
    assert (sim.begun(), sim.targets(key)["web1"].state) == ([], "missed")


@pytest.mark.safeguard
def test_a_node_with_two_members_is_not_rebooted(sim: SimulatedFleet) -> None:
    sim.report("web2", node="pve2")
    key = sim.start(**HOSTS)
    sim.run()
    assert sim.begun("reboot") == ["pve1", "pve3"]
    assert "node patch" in sim.targets(key)["pve2"].reason
