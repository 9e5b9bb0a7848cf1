"""A guest that serves DNS to the others is patched alone."""

from typing import Any

import pytest

from nanny_ops.control.rollouts import kind as rollout_kind
from nanny_ops.protocol.logic import plan_words
from nanny_ops.protocol.rollout import RolloutPlan
from tests.fakes.simulated_fleet import PERSON, SimulatedFleet, request

ADDRESS = "192.0.2.53"
OWN = {"addresses": [ADDRESS]}


def plan(sim: SimulatedFleet, **fields: Any) -> RolloutPlan:
    return sim.database.read_now(lambda tx: rollout_kind.preview(tx, PERSON, request(**fields), sim.now))


def name_servers(sim: SimulatedFleet) -> list[str]:
    return [target.name for ring in plan(sim).rings for target in ring.targets if target.serves_dns]


@pytest.mark.safeguard
@pytest.mark.parametrize("name", ["test", "db"])
def test_no_job_overlaps_the_patch_and_reboot_of_a_name_server(sim: SimulatedFleet, name: str) -> None:
    sim.report(name, body=OWN)
    sim.report("wiki", body={"nameserver": f"198.51.100.1 {ADDRESS}"})
    first = sim.start(select={"names": [name, "mail", "web1"]}, reboot="always")
    second = sim.start(select={"names": ["wiki", "web2"]}, reboot="always")
    sim.run()
    assert sim.get(first).outcome == "ok"
    assert sim.get(second).outcome == "ok"
    own = [job for job in sim.jobs if job.machine.name == name]
    others = [job for job in sim.jobs if job.machine.name != name]
    assert [job.machine.name for job in others if job.start < own[-1].end and job.end > own[0].start] == []


def test_the_name_server_of_a_node_is_known_by_its_static_address(sim: SimulatedFleet) -> None:
    sim.report("db", body={"net0": f"name=eth0,gw=192.0.2.1,ip={ADDRESS}/24"})
    sim.report("pve2", body={"name_servers": [ADDRESS]})
    assert name_servers(sim) == ["db"]


def test_a_guest_that_only_asks_itself_is_no_name_server(sim: SimulatedFleet) -> None:
    sim.report("db", body=OWN | {"nameserver": ADDRESS})
    assert name_servers(sim) == []


@pytest.mark.parametrize(("bound", "expected"), [("::", ["db"]), (ADDRESS, ["db"]), ("192.168.122.1", [])])
def test_port_53_counts_only_where_other_machines_reach_it(
    sim: SimulatedFleet, bound: str, expected: list[str]
) -> None:
    sim.report("db", body=OWN)
    sim.machines["db"].probed = {"dns_addresses": [bound]}
    sim.start(policy={"mode": "dry-run"})
    sim.run()
    assert name_servers(sim) == expected


def test_a_name_server_is_named_in_the_plan_and_is_no_canary(sim: SimulatedFleet) -> None:
    sim.report("db", body=OWN)
    sim.report("wiki", body={"nameserver": ADDRESS})
    found = plan(sim, select={"names": ["db", "mail"]}, rings=[{"canary": True}])
    assert [target.name for target in found.rings[0].targets] == ["mail"]
    assert "db serves DNS, and is patched alone." in plan_words.brief(found)
