"""Rings go in order, bake, and halt."""

from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders import leases
from nanny_ops.control.orders.store import order_store, wakeup_store
from nanny_ops.control.rollouts import step
from nanny_ops.control.rollouts.state import Run
from nanny_ops.protocol.operation import Ack
from tests.fakes.simulated_fleet import SimulatedFleet
from tests.unit.control.cluster_site import TEAM
from tests.unit.control.rollouts.site import BROKEN, CANARY, GUESTS
from tests.unit.control.schedules.site import ScheduledFleet
from tests.unit.control.sqlite_store import NOW


@pytest.mark.safeguard
def test_a_ring_starts_after_the_bake_time_of_the_one_before(sim: SimulatedFleet) -> None:
    key = sim.start(rings=[{"tags": ["canary"], "bake_seconds": 600}, {"concurrency": 2}])
    sim.run(659)
    assert (sim.get(key).state, sim.begun()) == ("baking", ["test"])
    sim.run(1)
    assert len(sim.begun()) == 3
    sim.run()
    assert (sim.get(key).outcome, sorted(sim.begun())) == ("ok", sorted(GUESTS))
    assert " ".join(sim.events()) == "created started ring_started baking ring_passed ring_started ring_passed ended"
    assert sim.database.read_now(wakeup_store.first) is None


def test_a_failed_ring_halts_the_rest(sim: SimulatedFleet) -> None:
    sim.machines["test"].outcome = "rolled_back"
    key = sim.start(rings=CANARY)
    sim.run(86_400)
    assert ([ring.state for ring in sim.get(key).rings], sim.begun()) == (["halted", "pending"], ["test"])
    assert "test: rolled_back" in sim.get(key).reason


def test_a_halt_withdraws_orders_that_have_not_begun(sim: SimulatedFleet) -> None:
    sim.machines["test"].outcome, sim.silent = "script_failed", {"pve2"}
    key = sim.start()
    sim.run(61)
    sim.silent.clear()
    sim.run()
    assert (sim.begun(), sim.targets(key)["web1"].state) == (["test", "db"], "pending")


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("criteria", "outcome"),
    [({"max_failures": 1}, None), ({"max_failure_percent": 34}, "partial"), ({"accept": ["blocked"]}, "ok")],
)
def test_ring_failure_thresholds_decide_the_rollout_outcome(
    sim: SimulatedFleet, criteria: dict[str, Any], outcome: str | None
) -> None:
    sim.machines["db"].outcome = sim.machines["mail"].outcome = "blocked"
    key = sim.start(rings=[criteria])
    sim.run()
    assert sim.get(key).outcome == outcome


@pytest.mark.safeguard
def test_unreachable_canary_halts_the_rollout(sim: SimulatedFleet) -> None:
    sim.silent = {"pve1"}
    key = sim.start(rings=CANARY)
    sim.run()
    assert (sim.get(key).state, sim.targets(key)["test"].state, sim.begun()) == ("halted", "missed", [])
    sim.act(key, "resume")
    sim.run()
    assert (sim.get(key).outcome, sim.get(key).counts) == ("partial", {"succeeded": 4, "missed": 2})


def with_waiting_order(sim: SimulatedFleet, **terms: object) -> str:
    """Start a rollout in which db runs, while the order of mail waits for its agent."""
    sim.silent.add("pve2")
    key = sim.start(select={"names": ["db", "mail"]}, **terms)
    sim.run(1)
    return key


def may_begin(sim: SimulatedFleet) -> bool:
    """Let the agent of mail ask for its lease before the rollout's next step."""
    (order,) = sim.database.read_now(lambda tx: order_store.open_of(tx, "pve2"))
    agent, ack = HostAgent("pve2", TEAM, "pve2"), Ack(state="running", claim="c", amends=True)
    answer = sim.database.write_now(lambda tx: leases.acknowledge(tx, agent, order.id, ack, sim.now)).answer
    return answer is not None and answer.proceed


@pytest.mark.safeguard
@pytest.mark.parametrize(("outcome", "begins"), [("ok", True), ("script_failed", False)])
def test_no_order_begins_between_a_failure_and_the_halt(sim: SimulatedFleet, outcome: str, begins: bool) -> None:
    sim.machines["db"].outcome = outcome
    with_waiting_order(sim)
    sim.database.write_now(lambda tx: sim.finish(tx, sim.jobs[0]))
    assert may_begin(sim) is begins


@pytest.mark.safeguard
@pytest.mark.parametrize("action", ["pause", "halt", "abort"])
def test_no_waiting_order_begins_after_a_person_has_stopped_its_rollout(sim: SimulatedFleet, action: str) -> None:
    sim.act(with_waiting_order(sim), action)
    sim.silent.clear()
    sim.run(200)
    assert sim.begun() == ["db"]


@pytest.mark.safeguard
@pytest.mark.parametrize(("seconds", "begins"), [(3600, True), (30, False)])
def test_no_waiting_order_begins_that_its_shortened_window_cannot_hold(
    night: ScheduledFleet, seconds: int, begins: bool
) -> None:
    night.run(3600 + 600)
    night.add_cluster("other", ["pve2"], {"mail": ""})
    night.silent.add("pve2")
    night.start(select={"names": ["mail"]}, window="night")
    night.run(1)
    night.change_window(duration_seconds=600 + seconds)
    assert may_begin(night) is begins


@pytest.mark.safeguard
@pytest.mark.parametrize(("mode", "begins"), [("apply", False), ("dry-run", True)])
def test_no_waiting_patch_begins_once_its_partner_is_down(sim: SimulatedFleet, mode: str, begins: bool) -> None:
    sim.report("mail", tags="service-web")
    with_waiting_order(sim, policy={"mode": mode})
    sim.report("web2", status="stopped")
    assert may_begin(sim) is begins


@pytest.mark.safeguard
@pytest.mark.parametrize(
    "change", [{"node": "pve3", "reported_by": "pve3"}, {"node": "far", "reported_by": "far"}, {"gone_at": NOW}]
)
def test_no_waiting_reboot_begins_on_a_node_that_its_guest_has_left(sim: SimulatedFleet, change: dict) -> None:
    sim.start(select={"names": ["mail"]}, reboot="always")
    sim.run(1)
    sim.later(59, lambda _: sim.silent.add("pve2"))
    sim.run(60)
    sim.report("mail", **change)
    assert not may_begin(sim)


@pytest.mark.safeguard
def test_a_dry_run_waits_for_no_partner(sim: SimulatedFleet) -> None:
    sim.report("web2", status="stopped")
    sim.start(select={"names": ["web1"]}, policy={"mode": "dry-run"})
    sim.run(1)
    assert sim.begun("dry-run") == ["web1"]


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("change", "terms", "state"),
    [
        ({"tags": "no-patch"}, {}, "skipped"),
        ({"ostype": "nixos"}, {}, "skipped"),
        ({"status": "stopped"}, {}, "skipped"),
        ({"status": "stopped"}, {"start_stopped": True}, "succeeded"),
    ],
)
def test_a_target_is_judged_as_it_is_at_its_turn(sim: SimulatedFleet, change: dict, terms: dict, state: str) -> None:
    key = sim.start(select={"names": ["db", "mail"]}, rings=[{"concurrency": 1}], policy={"mode": "apply"} | terms)
    sim.run(1)
    sim.report("mail", **change)
    sim.run(900)
    assert sim.targets(key)["mail"].state == state


@pytest.mark.safeguard
def test_a_guest_that_is_excluded_during_its_patch_still_gets_the_reboot_of_that_patch(sim: SimulatedFleet) -> None:
    sim.start(select={"names": ["db"]}, reboot="always")
    sim.run(1)
    sim.report("db", tags="no-patch")
    sim.run(200)
    assert sim.begun("reboot") == ["db"]


#: The kind of a waiting order, and what its request has beyond that of a patch.
WAITING = {
    "patch": ("patch", {}),
    "check": ("patch", {"mode": "dry-run"}),
    "rollback": ("rollback", {}),
    "urgent": ("rollback", {"is_urgent": True}),
    "recheck": ("patch", {"mode": "dry-run", "is_recheck": True}),
}


def admitted(sim: SimulatedFleet, key: str, **progress: Any) -> list[str]:
    """Return the orders of ten minutes that may begin on mail while its rollout has this progress."""

    def ask(tx: Tx) -> list[str]:
        run = Run.load(tx, order_store.find(tx, key), sim.now)
        run.progress = replace(run.progress, **progress)
        (order,) = order_store.open_of(tx, "pve2")
        request = order.request | {"estimate_seconds": 600}
        orders = {name: replace(order, kind=kind, request=request | more) for name, (kind, more) in WAITING.items()}
        return [name for name, child in orders.items() if not step.admit(run, child)]

    return sim.database.write_now(ask)


@pytest.mark.safeguard
def test_only_a_stop_by_a_person_keeps_an_urgent_rollback_from_beginning(sim: SimulatedFleet) -> None:
    key = with_waiting_order(sim)
    assert admitted(sim, key) == list(WAITING)
    assert admitted(sim, key, state="halted", reason_code="failures") == ["urgent", "recheck"]
    assert admitted(sim, key, state="halted") == ["recheck"]
    assert admitted(sim, key, state="paused") == ["recheck"]


@pytest.mark.safeguard
def test_only_urgent_orders_and_rechecks_may_overrun_the_window(sim: SimulatedFleet) -> None:
    key = with_waiting_order(sim)
    assert admitted(sim, key, until=sim.now + timedelta(seconds=600)) == list(WAITING)
    assert admitted(sim, key, until=sim.now + timedelta(seconds=599)) == ["urgent", "recheck"]
    assert admitted(sim, key, until=sim.now - timedelta(seconds=1)) == ["urgent", "recheck"]


@pytest.mark.safeguard
def test_a_partner_that_is_down_stops_neither_a_rollback_nor_a_check(sim: SimulatedFleet) -> None:
    sim.report("mail", tags="service-web")
    key = with_waiting_order(sim)
    sim.report("web2", status="stopped")
    assert admitted(sim, key) == ["check", "rollback", "urgent", "recheck"]


@pytest.mark.safeguard
def test_a_loss_in_a_good_patch_stops_a_waiting_order(sim: SimulatedFleet) -> None:
    sim.machines["db"].service_changes = BROKEN["service_changes"]
    with_waiting_order(sim)
    sim.database.write_now(lambda tx: sim.finish(tx, sim.jobs[0]))
    assert not may_begin(sim)


@pytest.mark.safeguard
@pytest.mark.parametrize("is_missed", [False, True])
def test_a_halt_names_the_canary_that_has_failed_or_was_missed(sim: SimulatedFleet, is_missed: bool) -> None:
    sim.machines["test"].outcome = "script_failed"
    sim.silent = {"pve1"} if is_missed else set()
    key = sim.start(rings=CANARY, select={"names": ["test", "mail"]}, wait_seconds=60)
    sim.run(200)
    assert sim.get(key).state == "halted"
    assert " test: " in sim.get(key).reason
