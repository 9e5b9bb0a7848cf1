"""Each state of the fleet raises its own objection, and no other."""

from collections.abc import Callable
from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures.failure_history import MAX_FAILURES, FailureHistory
from nanny_ops.control.failures.target_damage import Damage
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.gate import earlier_failures
from nanny_ops.control.gate.availability import Availability
from nanny_ops.control.gate.patch_gate import PatchGate
from nanny_ops.control.gate.rules import Rule
from nanny_ops.control.gate.store import REPAIR
from nanny_ops.control.orders.store import order_store
from nanny_ops.protocol.text.clock import EPOCH
from tests.fakes.simulated_fleet import TEAM
from tests.unit.control.gate.site import Site

pytestmark = pytest.mark.safeguard
APP, OTHER = TargetId("c", "lxc:100"), TargetId("c", "lxc:101")


def rules(site: Site, name: str = "app", step: str = "patch", **busy: str) -> list[Rule]:
    """Return the rules against a step of a target, while others are at the steps in ``busy``."""

    def ask(tx: Tx) -> list[Rule]:
        fleet = Availability(tx, TEAM, ["service-*"], site.now)
        machines = {one.name: one for scope in ("c", "far") for one in fleet.scope(scope).machines.values()}
        for other, other_step in busy.items():
            fleet.reserve(machines[other].place, other_step)
        return [objection.rule for objection in fleet.objections(machines[name], step)]

    return site.database.read_now(ask)


def test_a_target_waits_for_itself_and_for_the_reboot_of_its_node(site: Site) -> None:
    assert rules(site, other="patch", pve2="reboot", pve1="patch") == []
    assert rules(site, app="patch") == [Rule.TARGET_BUSY]
    assert rules(site, app=REPAIR) == [Rule.UPGRADE_AWAITS_REPAIR]
    assert rules(site, pve1="reboot") == [Rule.NODE_BUSY]


def test_a_node_waits_for_other_nodes_and_its_reboot_for_its_guests(site: Site) -> None:
    assert rules(site, "pve1", app="patch") == []
    assert rules(site, "pve1", pve1="patch") == [Rule.TARGET_BUSY]
    assert rules(site, "pve1", pve2="patch") == [Rule.NODE_BUSY]
    assert rules(site, "pve1", "reboot", app="patch") == [Rule.TARGET_BUSY, Rule.UNSAFE_REBOOT]


def test_a_guest_that_its_backup_has_stopped_is_waited_for(site: Site) -> None:
    site.report("app", status="stopped", lock="backup")
    assert rules(site) == [Rule.INTERRUPTED]


@pytest.mark.parametrize("state", [{"status": "stopped"}, {"status": "unknown"}, {"unknown_since": EPOCH}])
def test_a_partner_must_be_known_to_run(site: Site, state: dict) -> None:
    site.pair()
    assert rules(site) == []
    assert rules(site, other="patch") == [Rule.PARTNER_BUSY]
    assert rules(site, other=REPAIR) == [Rule.PARTNER_DOWN]
    site.report("other", **state)
    assert rules(site) == [Rule.PARTNER_DOWN]


def test_only_a_running_member_of_an_ha_group_waits_for_a_busy_one(site: Site) -> None:
    site.report("c", body={"ha": [{"id": f"service:ct:{vmid}", "groups": ["core"]} for vmid in (100, 101)]})
    assert rules(site) == []
    assert rules(site, other=REPAIR) == []
    assert rules(site, other="patch") == [Rule.HA_GROUP_BUSY]
    site.report("app", status="stopped")
    assert rules(site, other="patch") == []


@pytest.mark.parametrize(("state", "rule"), [("running", Rule.MAINTENANCE), ("halted", Rule.MAINTENANCE_STOPPED)])
def test_a_maintenance_counts_in_its_cluster_and_for_partners_elsewhere(site: Site, state: str, rule: Rule) -> None:
    site.add_cluster("far", ["far1"], {"partner": "service-db", "stranger": ""})
    site.pair()
    site.maintain(state, 600)
    assert rules(site) == [rule]
    assert set(rules(site, "partner")) == {rule}
    assert rules(site, "stranger") == []


def test_a_name_server_and_other_targets_wait_for_each_other(site: Site) -> None:
    site.report("app", body={"addresses": ["192.0.2.53"]})
    site.report("other", body={"nameserver": "192.0.2.53"})
    assert rules(site, other="patch") == [Rule.SHARED_SERVER]
    assert rules(site, "other", app="patch") == [Rule.SHARED_SERVER]
    assert rules(site, "other", pve1="reboot") == [Rule.SHARED_SERVER]
    assert rules(site, other=REPAIR) == []
    assert rules(site, app="patch") == [Rule.TARGET_BUSY]


def about(site: Site, name: str, question: Callable[[Availability, Candidate], Any], scope: str = "c") -> Any:
    """Return the answer to a question about a target."""

    def ask(tx: Tx) -> Any:
        fleet = Availability(tx, TEAM, ["service-*"], site.now)
        return question(fleet, next(one for one in fleet.scope(scope).machines.values() if one.name == name))

    return site.database.read_now(ask)


@pytest.mark.parametrize(("status", "warnings"), [("running", 1), ("stopped", 0)])
def test_only_a_running_guest_is_warned_of_a_stopped_partner(site: Site, status: str, warnings: int) -> None:
    site.pair()
    site.report("other", status="stopped")
    site.report("app", status=status)
    assert len(site.order("app", start_stopped=True).spec.warnings) == warnings


@pytest.mark.parametrize(("excused", "expected"), [([], [Rule.HA_GROUP_BUSY, Rule.PARTNER_BUSY]), ([OTHER], [])])
def test_an_excused_member_holds_up_neither_its_group_nor_its_service(
    site: Site, excused: list, expected: list[Rule]
) -> None:
    def ask(fleet: Availability, app: Candidate) -> list[Rule]:
        fleet.reserve(OTHER, "patch")
        return [objection.rule for objection in fleet.service_objections(app, excused)]

    site.pair()
    site.report("c", body={"ha": [{"id": f"service:ct:{vmid}", "groups": ["core"]} for vmid in (100, 101)]})
    assert about(site, "app", ask) == expected


def test_a_silent_node_and_a_guest_without_a_status_count_as_down(site: Site) -> None:
    site.database.write_now(lambda tx: agent_store.change(tx, "pve2", last_seen=EPOCH))
    site.report("app", status="unknown")
    assert about(site, "pve1", Availability.down_reason) == ""
    assert about(site, "pve2", Availability.down_reason) == "not responding"
    assert "check pvestatd on pve1" in about(site, "app", Availability.down_reason)


def test_a_busy_guest_that_has_gone_holds_up_no_name_server(site: Site) -> None:
    def ask(fleet: Availability, app: Candidate) -> list:
        fleet.reserve(TargetId("c", "lxc:999"), "patch")
        return list(fleet.objections(app, "patch"))

    site.report("app", body={"addresses": ["192.0.2.53"]})
    site.report("other", body={"nameserver": "192.0.2.53"})
    assert about(site, "app", ask) == []


def test_an_agent_patches_its_own_node_offline_only_if_that_is_alone(site: Site) -> None:
    def may_begin(name: str, scope: str, *, installs: bool = True) -> bool:
        return about(
            site, name, lambda fleet, one: PatchGate(fleet, "named").may_begin_unasked(one, installs=installs), scope
        )

    site.add_cluster("far", ["far1"], {})
    assert not may_begin("pve1", "c")
    assert may_begin("pve1", "c", installs=False)
    assert may_begin("app", "c")
    assert may_begin("far1", "far")
    site.database.write_now(lambda tx: agent_store.change(tx, "far1", cluster_pk=None))
    assert may_begin("far1", "far1")


SOUND = FailureHistory(in_a_row=MAX_FAILURES)
DAMAGED = FailureHistory(
    damage=Damage(order_id="patch-1", text="Its shop is down."), broken_at=EPOCH + timedelta(days=1)
)


@pytest.mark.parametrize(
    ("histories", "ordered_at", "expected"),
    [
        ({APP: SOUND, OTHER: SOUND}, EPOCH, []),
        ({APP: FailureHistory(in_a_row=MAX_FAILURES + 1)}, EPOCH, [Rule.NEEDS_REPAIR]),
        ({OTHER: DAMAGED}, None, [Rule.PARTNER_NEEDS_REPAIR]),
        ({OTHER: DAMAGED}, DAMAGED.broken_at, [Rule.PARTNER_NEEDS_REPAIR]),
        ({OTHER: DAMAGED}, EPOCH, [Rule.PARTNER_JUST_BROKE]),
        ({APP: DAMAGED, OTHER: DAMAGED}, EPOCH, [Rule.NEEDS_REPAIR, Rule.PARTNER_NEEDS_REPAIR]),
    ],
)
def test_each_earlier_failure_of_a_guest_or_its_partner_has_its_rule(
    site: Site, histories: dict, ordered_at: Any, expected: list[Rule]
) -> None:
    site.pair()
    found = about(site, "app", lambda fleet, app: list(earlier_failures.objections(fleet, histories, app, ordered_at)))
    assert [objection.rule for objection in found] == expected


def test_a_paused_partner_counts_as_down_and_a_guest_in_an_unknown_state_waits_for_its_partner(site: Site) -> None:
    site.pair()
    site.report("other", status="paused")
    assert rules(site) == [Rule.PARTNER_DOWN]
    site.report("app", status="unknown")
    assert Rule.PARTNER_DOWN in rules(site)


def test_a_guest_waits_until_its_rebooted_node_has_been_checked(site: Site) -> None:
    assert rules(site, pve1="probe") == [Rule.NODE_BUSY]


def test_a_node_reboot_waits_for_the_partners_of_each_guest_that_may_run_on_it(site: Site) -> None:
    site.pair()
    site.report("other", status="stopped")
    assert Rule.PARTNER_DOWN not in rules(site, "pve1")
    for status, waits in (("running", True), ("unknown", True), ("stopped", False)):
        site.report("app", status=status)
        assert (Rule.PARTNER_DOWN in rules(site, "pve1", "reboot")) is waits
    assert Rule.TARGET_BUSY in rules(site, "pve1", "reboot", app="reboot")


def test_a_node_with_a_name_server_reboots_only_while_no_other_target_is_patched(site: Site) -> None:
    site.report("app", body={"addresses": ["192.0.2.53"]})
    site.report("other", body={"nameserver": "192.0.2.53"})
    assert Rule.SHARED_SERVER in rules(site, "pve1", "reboot", other="patch")
    assert Rule.SHARED_SERVER not in rules(site, "pve1", other="patch")


def test_a_node_reboot_takes_turns_with_the_servers_and_clients_of_its_guests(site: Site) -> None:
    def objections(step: str) -> list[Rule]:
        def ask(fleet: Availability, node: Candidate) -> list[Rule]:
            fleet.dependencies.related = lambda place: {OTHER} if place == APP else set()
            fleet.reserve(OTHER, "patch")
            return [objection.rule for objection in fleet.objections(node, step)]

        return about(site, "pve1", ask)

    assert Rule.DEPENDENCY_BUSY in objections("reboot")
    assert objections("patch") == []


@pytest.mark.parametrize(("last_seen", "expected"), [({}, []), ({"last_seen": None}, [Rule.QUORUM])])
def test_a_node_whose_agent_has_never_reported_has_no_vote(site: Site, last_seen: dict, expected: list[Rule]) -> None:
    site.add_cluster("far", ["far1", "far2", "far3"], {})
    site.database.write_now(lambda tx: agent_store.change(tx, "far3", status="active", **last_seen))
    assert rules(site, "far1", "reboot") == expected


@pytest.mark.parametrize(
    ("kind", "terms", "expected"),
    [
        ("patch", {"mode": "dry-run"}, []),
        ("patch", {"mode": "apply"}, [Rule.PARTNER_BUSY]),
        ("reboot", {}, [Rule.PARTNER_BUSY]),
        ("rollback", {}, [Rule.PARTNER_BUSY]),
    ],
)
def test_each_kind_of_order_that_changes_a_partner_is_waited_for(
    site: Site, kind: str, terms: dict, expected: list[Rule]
) -> None:
    site.pair()
    at, until = site.now, site.now + timedelta(hours=1)
    order = order_store.StoredOrder("o", TEAM, "pve2", kind, "running", "lxc:101", terms, "u", at, at, until, vmid=101)
    site.database.write_now(lambda tx: order_store.add(tx, replace(order, held_until=until)))
    assert rules(site) == expected
