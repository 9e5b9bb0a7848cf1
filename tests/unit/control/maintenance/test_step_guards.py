"""What keeps a maintenance from its next change, one decision at a time. ``test_step.py`` plays whole runs."""

from dataclasses import replace
from datetime import timedelta
from typing import Any

import msgspec
import pytest

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.failures import failure_history
from nanny_ops.control.failures.target_damage import Damage
from nanny_ops.control.fleet import patch_status
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.maintenance import guest, member, step
from nanny_ops.control.maintenance import order as maintenance_order
from nanny_ops.control.maintenance.run import MaintenanceRun
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.protocol.drain import DrainGuest, Gate, Votes
from nanny_ops.protocol.maintenance import GuestPlacement, MaintenanceNode
from tests.unit.control.cluster_site import TEAM
from tests.unit.control.maintenance.site import Nodes
from tests.unit.control.maintenance.stored_step import at_step

pytestmark = [pytest.mark.safeguard, pytest.mark.parametrize("database", ["sqlite"], indirect=True)]

#: By each change of a node: the state in which a reading decides about that change.
BEFORE: dict[str, dict[str, Any]] = {
    "evacuate": {"step": "check"},
    "patch": {"step": "confirm", "drained": True},
    "reboot": {"step": "confirm", "drained": True, "patched": True},
}
HERE = DrainGuest(vmid=100, kind="lxc", node="pve1", running=True)
CONTAINER = GuestPlacement(vmid=100, kind="lxc", name="web1", method="restart", target="pve2", location="pve1")
STAYING = replace(CONTAINER, method="stay", target="")


def ended(run: MaintenanceRun, kind: str, **fields: Any) -> StoredOrder:
    usual = {"status": "completed", "outcome": "ok", "started_at": run.now, "result": None, "request": {}}
    return replace(run.order, id="child", kind=kind, **usual | fields)


def after_reading(
    nodes: Nodes, change: str, placements: tuple[GuestPlacement, ...] = (), age: int = 0, **read: Any
) -> str:
    """Return the step that follows a reading of a node without guests; ``read`` has what differs from that."""

    def ask(run: MaintenanceRun, node: MaintenanceNode) -> str:
        reading = replace(nodes.cluster.read("pve1"), **{"guests": []} | read)
        result, at = {"reading": msgspec.to_builtins(reading)}, run.now - timedelta(seconds=age)
        step._handle_result(run, node, ended(run, "drain", request={"action": "check"}, result=result, started_at=at))
        return node.step

    return at_step(nodes, ask, guests=list(placements), **BEFORE[change])


@pytest.mark.parametrize("change", BEFORE)
def test_each_change_needs_a_recent_reading_with_all_gates_open(nodes: Nodes, change: str) -> None:
    gates = nodes.cluster.read("pve1").gates
    assert after_reading(nodes, change, age=120) == change
    assert after_reading(nodes, change, age=121) != change
    assert after_reading(nodes, change, votes=Votes(expected=3, total=2, needed=2, own=1)) != change
    assert after_reading(nodes, change, gates=gates[1:]) != change
    for state in ("unknown", "waiting", "failed"):
        assert after_reading(nodes, change, gates=[*gates, Gate(name="ceph", state=state)]) != change


@pytest.mark.parametrize("change", ["patch", "reboot"])
def test_only_a_guest_that_was_planned_to_stay_may_run_on_the_drained_node(nodes: Nodes, change: str) -> None:
    assert after_reading(nodes, change, (STAYING,), guests=[HERE]) == change
    assert after_reading(nodes, change, (CONTAINER,), guests=[HERE]) == "confirm"
    assert after_reading(nodes, change, guests=[HERE]) == "confirm"


def test_a_guest_that_has_stopped_since_its_migration_prevents_the_patch(nodes: Nodes) -> None:
    away = replace(HERE, node="pve2")
    assert after_reading(nodes, "patch", (CONTAINER,), guests=[away]) == "patch"
    assert after_reading(nodes, "patch", (CONTAINER,), guests=[replace(away, running=False)]) == "confirm"


def test_a_stopped_guest_that_the_boot_would_start_prevents_the_reboot(nodes: Nodes) -> None:
    assert after_reading(nodes, "reboot", guests=[replace(HERE, running=False)]) == "reboot"
    assert after_reading(nodes, "reboot", guests=[replace(HERE, running=False, onboot=True)]) == "confirm"


@pytest.mark.parametrize("change", BEFORE)
def test_a_change_that_does_not_begin_in_time_needs_a_new_reading(nodes: Nodes, change: str) -> None:
    def ask(run: MaintenanceRun, node: MaintenanceNode) -> tuple[timedelta, str]:
        step._place(run, node, None)
        child = run.child()
        step._handle_result(run, node, replace(child, status="failed", outcome="expired"))
        return child.expires_at - run.now, node.step

    assert at_step(nodes, ask, step=change) == (step.MAX_READING_AGE, BEFORE[change]["step"])


@pytest.mark.parametrize("change", BEFORE)
def test_a_resumed_maintenance_reads_the_cluster_before_any_change(nodes: Nodes, change: str) -> None:
    def ask(run: MaintenanceRun, node: MaintenanceNode) -> str:
        step.rewind(run)
        return node.step

    assert at_step(nodes, ask, step=change, drained=True) == "check"


@pytest.mark.parametrize(("is_broken", "state"), [(False, "running"), (True, "halted")])
def test_a_repaired_node_is_read_again_before_its_reboot_and_must_no_longer_be_broken(
    nodes: Nodes, is_broken: bool, state: str
) -> None:
    def ask(run: MaintenanceRun, node: MaintenanceNode) -> tuple[str, str]:
        scope, target = patch_status.place_of(maintenance_order.agent_of(run, node))
        history = failure_history.FailureHistory(damage=Damage(order_id="p", text="Down.") if is_broken else None)
        failure_history.put(run.tx, patch_status_store.PatchStatus(scope=scope, target=target, team_id=TEAM), history)
        step._after_patch(run, node)
        return node.step, run.progress.state

    options = {"policy": {"mode": "apply", "repair": True}}
    assert at_step(nodes, ask, options, step="patch", drained=True) == ("confirm", state)


def test_an_unsafe_next_boot_counts_unless_it_is_known_that_no_reboot_follows(nodes: Nodes) -> None:
    def problem(reboot: str, required: bool | None) -> str:
        state = {"step": "patch", "reboot_required": required}
        return at_step(nodes, lambda run, node: step._boot_problem(run, node, "unsafe"), {"reboot": reboot}, **state)

    assert [problem("if-required", required) for required in (True, None, False)] == ["unsafe", "unsafe", ""]
    assert problem("always", required=False) == "unsafe"
    assert problem("never", required=True) == ""


def test_a_maintenance_does_not_take_a_cluster_in_which_a_rollout_is_patching(nodes: Nodes) -> None:
    assert at_step(nodes, step._hold_cluster, step="check") == ""
    nodes.start(select={"names": ["web3"]})
    nodes.run(1)
    assert at_step(nodes, step._hold_cluster, step="check") != ""


@pytest.mark.parametrize(
    ("placement", "at", "goes_down"),
    [
        (CONTAINER, "check", True),
        (replace(CONTAINER, method="ha"), "check", True),
        (replace(CONTAINER, location="pve2"), "restore", True),
        (replace(CONTAINER, location="pve2"), "confirm", False),
        (STAYING, "confirm", True),
    ],
)
def test_no_container_is_restarted_while_its_partner_is_down(
    nodes: Nodes, placement: GuestPlacement, at: str, goes_down: bool
) -> None:
    for name in ("web1", "web2"):
        nodes.report(name, tags="service-web")
    assert at_step(nodes, member.evaluate_gate, step=at, guests=[placement]).state == "ok"
    nodes.report("web2", status="stopped")
    assert (at_step(nodes, member.evaluate_gate, step=at, guests=[placement]).state != "ok") is goes_down


def test_a_node_that_is_a_member_of_a_service_waits_for_its_partner(nodes: Nodes) -> None:
    nodes.database.write_now(lambda tx: agent_store.change(tx, "pve1", tags=["service-web"]))
    nodes.report("web2", tags="service-web")
    assert at_step(nodes, member.evaluate_gate, step="check").state == "ok"
    nodes.report("web2", status="stopped")
    assert at_step(nodes, member.evaluate_gate, step="check").state == "waiting"


def test_a_storage_server_is_cut_off_by_each_kind_of_restart_but_not_by_a_live_migration(nodes: Nodes) -> None:
    storage = {"name": "nfs", "server": "web1", "addresses": ["192.0.2.9"], "takes_disks": True}
    nodes.report("pve2", body={"remote_storages": [storage]})
    nodes.report("web1", body={"rootfs": "local:1", "addresses": ["192.0.2.9"]})
    nodes.report("web2", body={"rootfs": "nfs:1"})
    for placement in (CONTAINER, replace(CONTAINER, method="ha"), STAYING):
        assert at_step(nodes, guest._cut_off, guests=[replace(STAYING, vmid=102), placement])
    assert not at_step(nodes, guest._cut_off, guests=[replace(CONTAINER, kind="qemu", method="live")])


@pytest.mark.parametrize(("onboot", "state"), [(True, "ok"), (False, "failed")])
def test_the_guest_of_the_control_plane_may_stay_only_if_the_boot_starts_it(
    nodes: Nodes, monkeypatch: pytest.MonkeyPatch, onboot: bool, state: str
) -> None:
    monkeypatch.setattr(guest.own_machine, "guests", lambda *_: [HERE])
    reading = replace(nodes.cluster.read("pve1"), guests=[replace(HERE, onboot=onboot)])
    gates = at_step(nodes, lambda run, node: guest.update(run, node, reading), {"allow_downtime": True}, step="check")
    assert gates[-1].state == state
