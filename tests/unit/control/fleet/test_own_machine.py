"""The guest that the control plane runs in is named in plans, and patched alone and last."""

import pytest

from nanny_ops.control.fleet import interface, own_machine
from nanny_ops.control.rollouts import kind as rollout_kind
from tests.fakes.simulated_fleet import SimulatedFleet, request
from tests.unit.control.cluster_site import PERSON
from tests.unit.control.maintenance.site import Nodes
from tests.unit.control.rollouts.site import CANARY

MAC = "BC:24:11:00:00:6E"


@pytest.fixture(autouse=True)
def _interfaces(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(interface, "mac_addresses", lambda: [MAC.lower()])


def assert_alone_and_last(sim: SimulatedFleet, name: str) -> None:
    own = [job for job in sim.jobs if job.machine.name == name]
    assert len(sim.begun()) == 6
    assert max(job.end for job in sim.jobs if job not in own) <= own[0].start


def patch_all(sim: SimulatedFleet) -> None:
    sim.start(rings=[{"max_failure_percent": 100}], by_hand=True)
    sim.run()


def test_a_rollout_patches_the_guest_with_its_mac_address_last(sim: SimulatedFleet) -> None:
    sim.report("test", body={"net0": f"name=eth0,bridge=vmbr0,hwaddr={MAC},ip=dhcp"})
    sim.report("db", body={"description": f"The control plane has {MAC}."})
    patch_all(sim)
    assert_alone_and_last(sim, "test")


def test_offline_agent_does_not_delay_the_control_plane_guest(sim: SimulatedFleet) -> None:
    sim.report("test", tags="nanny-ops")
    sim.silent.add("pve2")
    patch_all(sim)
    assert sim.begun()[-1] == "test"


def test_control_plane_guest_is_put_in_the_last_ring(sim: SimulatedFleet) -> None:
    sim.report("test", body={"net1": f"virtio={MAC},bridge=vmbr0"})
    fields = {
        "rings": [{"concurrency": 4, "max_failures": 1}],
        "reboot": "always",
        "select": {"kinds": ["host", "lxc"]},
    }
    plan = sim.database.read_now(lambda tx: rollout_kind.preview(tx, PERSON, request(**fields), sim.now))
    assert (plan.rings[-1].name, [target.name for target in plan.rings[-1].targets]) == ("control plane", ["test"])
    said = {target.name: target.warning for ring in plan.rings for target in ring.targets}
    assert [name for name, text in said.items() if own_machine.NODE in text] == ["pve1"]
    assert own_machine.GUEST in said["test"]
    sim.start(**fields | {"select": {}})
    sim.run()
    assert_alone_and_last(sim, "test")


def test_control_plane_guest_stays_the_canary_if_there_is_no_other(sim: SimulatedFleet) -> None:
    sim.report("test", tags="canary;nanny-ops")
    sim.start(rings=CANARY)
    sim.run()
    assert sim.begun()[0] == "test"


@pytest.mark.parametrize(
    ("guest", "outcome", "text"),
    [
        ({}, "ok", "which keeps running"),
        ({"kind": "lxc"}, "ok", "does not answer while that guest is migrated"),
        ({"local_resources": ["usb0"], "onboot": True}, "ok", "does not answer during the reboot"),
        ({"local_resources": ["usb0"]}, "blocked", "nothing would start after the reboot"),
    ],
)
def test_a_maintenance_names_it_and_does_not_leave_it_down(
    nodes: Nodes, guest: dict[str, object], outcome: str, text: str
) -> None:
    nodes.report("web1", tags="nanny-ops")
    nodes.cluster.unusual[100] = guest
    nodes.patch("pve1", "pve2", restart_containers=True, allow_downtime=True)
    ended = nodes.after()
    assert (ended.outcome, ended.nodes[1].notes) == (outcome, [])
    assert text in " ".join([ended.reason, *ended.nodes[0].notes])
