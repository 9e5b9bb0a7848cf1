"""The guest that the control plane runs in is named in plans, and patched alone and last."""

import pytest

from nanny_ops.control.services import patch_batch
from nanny_ops.machine import interface
from nanny_ops.protocol.patch import PatchTerms
from nanny_ops.protocol.patch_batch import BatchRequest
from tests.fakes.simulated_fleet import SimulatedFleet
from tests.unit.control.services.batch_site import PERSON
from tests.unit.control.services.rollout_site import sim

__all__ = ["sim"]
MAC = "BC:24:11:00:00:6E"


@pytest.fixture(autouse=True)
def _interfaces(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(interface, "mac_addresses", lambda: [MAC.lower()])


def assert_alone_and_last(sim: SimulatedFleet, name: str) -> None:
    own = [job for job in sim.jobs if job.machine.name == name]
    assert len(sim.begun()) == 6
    assert max(job.end for job in sim.jobs if job not in own) <= own[0].start


def place_batch(sim: SimulatedFleet) -> None:
    request = BatchRequest(order=PatchTerms(mode="apply"), all=True)
    sim.database.write_now(
        lambda tx: patch_batch.place(tx, patch_batch.plan(tx, PERSON, request, "", sim.now), sim.now)
    )
    sim.run()


def test_a_batch_patches_the_guest_with_its_mac_address_last(sim: SimulatedFleet) -> None:
    sim.report("test", body={"net0": f"name=eth0,bridge=vmbr0,hwaddr={MAC},ip=dhcp"})
    sim.report("db", body={"description": f"The control plane has {MAC}."})
    place_batch(sim)
    assert_alone_and_last(sim, "test")


def test_an_agent_that_is_away_does_not_hold_it_back(sim: SimulatedFleet) -> None:
    sim.report("test", tags="nanny-ops")
    sim.silent.add("pve2")
    place_batch(sim)
    assert sim.begun()[-1] == "test"
