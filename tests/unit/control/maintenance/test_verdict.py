"""What a maintenance does with the verdict of a node."""

from dataclasses import replace

import pytest

from nanny_ops.protocol.maintenance import MaintenanceNode
from nanny_ops.protocol.patch_report import Caution
from tests.unit.control.maintenance.site import Nodes
from tests.unit.control.rollouts.test_verdict import SOCKET


def test_lost_service_halts_the_maintenance(nodes: Nodes) -> None:
    nodes.machines["pve1"].service_changes = [SOCKET]
    nodes.patch("pve1", "pve2")
    assert (nodes.after().state, len(nodes.begun())) == ("halted", 1)
    nodes.do("resume")
    ended = nodes.after()
    levels = [node.verdict and node.verdict.level for node in ended.nodes]
    assert (nodes.begun(), levels) == (["pve1", "pve2"], ["degraded", "success"])


@pytest.mark.safeguard
def test_a_broken_node_is_not_rebooted_by_default(nodes: Nodes) -> None:
    nodes.machines["pve1"].service_changes = [SOCKET]
    nodes.patch("pve1", "pve2")
    assert nodes.after().state == "halted"
    assert nodes.changes() == ["evacuate", "apply"]
    assert "running" not in codes(nodes.after().nodes[0])


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("is_repaired", "terms", "state"),
    [
        (False, {}, "halted"),
        (True, {}, "completed"),
        (False, {"reboot": "never"}, "completed"),
    ],
)
def test_the_next_maintenance_halts_before_it_drains_a_node_that_is_still_broken(
    nodes: Nodes, is_repaired, terms, state
):
    node = nodes.machines["pve1"]
    node.service_changes = [replace(SOCKET, kind="service", name="nfs-server.service", how="failed")]
    nodes.patch("pve1", reboot="never")
    assert nodes.after().state == "halted"
    nodes.do("resume")
    nodes.run()
    node.service_changes, node.packages, nodes.jobs = [], {"tzdata": "2"}, []
    node.healthy = is_repaired
    nodes.patch("pve1", **terms)
    assert nodes.after().state == state
    if state == "halted":
        assert nodes.changes() == []
        nodes.do("resume")
        assert nodes.after().nodes[0].rebooted


@pytest.mark.safeguard
@pytest.mark.parametrize(("is_repaired", "state"), [(False, "halted"), (True, "completed")])
def test_a_repair_patches_a_broken_node_and_reboots_only_a_repaired_one(nodes: Nodes, is_repaired, state) -> None:
    node = nodes.machines["pve1"]
    node.service_changes = [replace(SOCKET, kind="service", name="nfs-server.service", how="failed")]
    nodes.patch("pve1", reboot="never")
    assert nodes.after().state == "halted"
    nodes.do("resume")
    nodes.run()
    node.service_changes, node.packages, node.healthy = [], {"tzdata": "2"}, False
    nodes.patch("pve1", policy={"mode": "apply", "repair": True})
    nodes.reach("confirm")
    if is_repaired:
        node.boot_services = ["nfs-server.service"]
    ended = nodes.after()
    assert (ended.state, ended.nodes[0].patched, ended.nodes[0].rebooted) == (state, True, is_repaired)
    if not is_repaired:
        nodes.do("resume")
        assert nodes.after().nodes[0].rebooted


@pytest.mark.safeguard
def test_a_rollout_reboots_only_the_node_that_its_patch_has_left_working(nodes: Nodes) -> None:
    nodes.machines["pve3"].service_changes = [SOCKET]
    nodes.start(all=False, select={"kinds": ["host"], "agents": ["pve2", "pve3"]}, reboot="always")
    nodes.run()
    assert nodes.begun() == ["pve2", "pve3"]
    assert nodes.begun("reboot") == ["pve2"]


LACKS_DRIVER = {"cautions": [Caution(code="next_boot", subject="r8125", text="The new kernel lacks r8125.")]}


def codes(node: MaintenanceNode) -> list[str]:
    assert node.verdict is not None
    return [reason.code for reason in node.verdict.reasons]


def test_a_node_whose_next_boot_would_fail_is_not_drained(nodes: Nodes) -> None:
    nodes.machines["pve1"].probed = LACKS_DRIVER
    nodes.patch("pve1", "pve2")
    first, second = nodes.after().nodes
    assert nodes.changes("pve1") == []
    assert codes(first) == ["kernel_withheld"]
    assert second.state == "done"


def test_without_a_reboot_such_a_node_is_patched(nodes: Nodes) -> None:
    nodes.machines["pve1"].probed = nodes.machines["pve1"].reported = LACKS_DRIVER
    nodes.patch("pve1", reboot="never")
    (node,) = nodes.after().nodes
    assert node.state == "done"
    assert codes(node) == ["next_boot"]


def test_a_node_gets_its_guests_back_if_its_patch_shows_the_problem(nodes: Nodes) -> None:
    nodes.machines["pve1"].reported = LACKS_DRIVER
    nodes.patch("pve1")
    ended = nodes.after()
    assert nodes.changes() == ["evacuate", "apply", "restore"]
    assert ended.outcome == "partial"
    assert codes(ended.nodes[0]) == ["next_boot"]


def test_a_reboot_that_the_node_refuses_is_not_tried_again(nodes: Nodes) -> None:
    nodes.machines["pve1"].prevented = {"reboot": [("blocked", "next_boot_unsafe")]}
    nodes.patch("pve1")
    (node,) = nodes.after().nodes
    assert nodes.changes() == ["evacuate", "apply", "reboot", "restore"]
    assert not node.rebooted
    assert codes(node) == ["next_boot"]
