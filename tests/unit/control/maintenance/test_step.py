"""The steps of a maintenance, and what stops them."""

from dataclasses import replace
from typing import Any

import pytest

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.activity import store as activity_store
from nanny_ops.control.activity.order_history import KINDS
from nanny_ops.control.agents import policies
from nanny_ops.control.maintenance import step
from nanny_ops.control.notifications import step_event
from nanny_ops.control.orders.store import order_store
from nanny_ops.protocol.agents.policy import PolicyReport
from nanny_ops.protocol.drain import Gate
from nanny_ops.protocol.text.clock import EPOCH
from tests.unit.control.cluster_site import TEAM
from tests.unit.control.maintenance.site import CHANGES, HOMES, Nodes


def test_nodes_are_patched_one_after_the_other(nodes: Nodes) -> None:
    nodes.patch("pve2", "pve1")
    ended = nodes.after()
    assert (ended.outcome, nodes.changes(), nodes.begun("reboot")) == ("ok", CHANGES * 2, ["pve2", "pve1"])
    assert (nodes.cluster.guests, ended.nodes[0].orders.keys()) == (HOMES, step.ACTIVITY.keys())


@pytest.mark.parametrize(
    ("rule", "required", "packages", "changes"),
    [
        ("if-required", False, {}, []),
        ("if-required", True, {}, CHANGES),
        ("if-required", None, {"zfs": "2"}, CHANGES),
        ("if-required", False, {"vim": "9"}, ["evacuate", "apply", "restore"]),
        ("never", True, {"zfs": "2"}, ["evacuate", "apply", "restore"]),
        ("always", False, {}, CHANGES),
    ],
)
@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_steps_depend_on_pending_updates_and_the_reboot_rule(
    nodes: Nodes, rule: str, required: Any, packages: Any, changes: Any
) -> None:
    nodes.machines["pve1"] = replace(nodes.machines["pve1"], reboot_required=required, packages=packages)
    nodes.patch("pve1", reboot=rule)
    assert (nodes.after().state, nodes.changes()) == ("completed", changes)


@pytest.mark.rows("F13")
@pytest.mark.parametrize(
    ("during", "done"), [("scan", 0), ("evacuate", 1), ("patch", 2), ("reboot", 3), ("restore", 4)]
)
@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_no_change_follows_without_a_spare_vote(nodes: Nodes, during: str, done: int) -> None:
    nodes.patch("pve1", "pve2", wait_seconds=60)
    nodes.reach(during)
    nodes.cluster.offline.add("pve3")
    halted = nodes.after()
    assert (halted.state, nodes.changes()) == ("halted", CHANGES[:done])
    assert "Quorum needs 2 votes, and the cluster has 1 without this node" in halted.reason
    nodes.cluster.offline.clear()
    nodes.do("resume")
    assert (nodes.after().outcome, nodes.cluster.guests) == ("ok", HOMES)
    assert nodes.begun() == nodes.begun("reboot") == ["pve1", "pve2"]


@pytest.mark.rows("F13", "F17")
def test_an_unknown_gate_is_waited_for(nodes: Nodes) -> None:
    nodes.cluster.closed = [Gate(name="ceph", state="unknown", reason="got timeout")]
    nodes.patch("pve1")
    assert (nodes.after(300).reason, nodes.changes()) == ("pve1: waiting. Gate ceph (unknown): got timeout", [])
    nodes.cluster.closed = []
    assert nodes.after().outcome == "ok"


def test_a_late_agent_does_not_act_on_old_gates(nodes: Nodes) -> None:
    nodes.patch("pve1", wait_seconds=600)
    nodes.reach("confirm")
    nodes.silent.add("pve1")
    nodes.run(300)
    nodes.silent.clear()
    nodes.cluster.offline.add("pve3")
    assert (nodes.after().state, nodes.changes()) == ("halted", ["evacuate"])


@pytest.mark.parametrize("failure", [{"outcome": "script_failed"}, {"reboot_outcome": "not_rebooted"}])
@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_a_failure_halts_with_the_guests_away(nodes: Nodes, failure: dict[str, Any]) -> None:
    healthy = nodes.machines["pve1"]
    nodes.machines["pve1"] = replace(healthy, **failure)
    nodes.patch("pve1", "pve2")
    assert (nodes.after().state, nodes.cluster.guests[100], nodes.changes("pve2")) == ("halted", "pve2", [])
    nodes.machines["pve1"] = healthy
    nodes.do("resume")
    assert (nodes.after().outcome, nodes.cluster.guests) == ("ok", HOMES)


@pytest.mark.rows("F15")
def test_a_guest_that_arrives_on_the_drained_node_prevents_the_reboot(nodes: Nodes) -> None:
    nodes.patch("pve1")
    nodes.reach("patch")
    nodes.cluster.guests[300] = "pve1"
    assert "Guest 300 is running on the drained node" in nodes.after().reason
    nodes.do("resume")
    assert (nodes.after().outcome, nodes.changes()) == ("ok", ["evacuate", "apply", "evacuate", "reboot", "restore"])


@pytest.mark.parametrize("mode", ["dry-run", "apply"])
@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_a_plan_that_cannot_work_changes_nothing(nodes: Nodes, mode: str) -> None:
    nodes.cluster.nodes.remove("pve3")
    nodes.patch("pve1", policy={"mode": mode})
    ended = nodes.after(100)
    assert (ended.state, ended.outcome, nodes.changes()) == ("failed", "blocked", [])
    assert "add a node or a QDevice" in ended.nodes[0].reason


def test_maintenance_runs_and_rollouts_of_a_cluster_take_turns(nodes: Nodes) -> None:
    nodes.patch("pve1")
    nodes.reach("evacuate")
    nodes.start(select={"names": ["web3"]})
    nodes.patch("pve2")
    assert nodes.after().outcome == "ok"
    assert nodes.changes() in ([*CHANGES, "apply", *CHANGES], [*CHANGES, *CHANGES, "apply"])


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_two_nodes_are_patched_without_a_reboot_while_both_are_up(nodes: Nodes) -> None:
    nodes.cluster.nodes.remove("pve3")
    nodes.cluster.offline.add("pve2")
    nodes.patch("pve1", "pve2", reboot="never")
    assert "Only 1 of 2 votes" in nodes.after(400).reason
    nodes.cluster.offline.clear()
    assert (nodes.after().outcome, nodes.changes()) == ("ok", ["evacuate", "apply", "restore"] * 2)


@pytest.mark.parametrize("managed", [False, True])
@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_one_of_two_nodes_is_rebooted_on_request_but_not_with_ha(nodes: Nodes, managed: bool) -> None:
    nodes.cluster.nodes.remove("pve3")
    nodes.cluster.unusual[101] = {"ha": managed}  # on the other node
    nodes.patch("pve1", allow_quorum_loss=True)
    ended = nodes.after()
    if managed:
        assert ended.outcome == "blocked"
        assert nodes.changes() == []
        assert "resets itself" in ended.reason
    else:
        assert (ended.outcome, nodes.changes()) == ("ok", CHANGES)
        assert "none can be started" in " ".join(ended.nodes[0].notes)
        assert [job.order.request["allow_quorum_loss"] for job in nodes.jobs if job.kind == "reboot"] == [True]
        assert [job.order.request["after_patch"] for job in nodes.jobs if job.kind == "reboot"] == [True]


def test_a_plan_has_the_forecast(nodes: Nodes) -> None:
    rules = PolicyReport(file="/policy.toml", signatures="offline")
    nodes.database.write_now(lambda tx: policies.ingest(tx, HostAgent("pve1", TEAM, "pve1"), rules, nodes.now))
    nodes.patch("pve1", "pve2", policy={"mode": "dry-run"})
    assert ["requires 1 offline signature" in " ".join(node.notes) for node in nodes.after().nodes] == [True, False]


def test_a_step_that_is_ordered_again_is_no_news(nodes: Nodes) -> None:
    nodes.machines["pve1"].prevented = {"apply": [("blocked", "")]}
    nodes.patch("pve1")
    assert nodes.after().outcome == "ok"
    (blocked,) = [job.order.id for job in nodes.jobs if job.kind == "apply"][:-1]
    assert nodes.database.read_now(lambda tx: step_event.is_taken_up(tx, order_store.find(tx, blocked)))


def test_a_plan_that_is_blocked_is_no_failed_order(nodes: Nodes) -> None:
    nodes.cluster.closed = [Gate(name="ceph", state="unknown", reason="got timeout")]
    nodes.patch("pve1", policy={"mode": "dry-run"})
    assert nodes.after().outcome == "blocked"
    wanted = activity_store.Filter(teams=[TEAM], kinds=KINDS)
    assert nodes.database.read_now(lambda tx: activity_store.standing_failures(tx, wanted, EPOCH, 5)) == ([], 0)
