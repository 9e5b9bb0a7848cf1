"""A target that a patch has left in need of repair: the dry run that can show that what it lost is back."""

from collections.abc import Collection, Iterable
from dataclasses import replace
from datetime import datetime

import msgspec

from nanny_ops.control.agents import capability
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.dependencies.graph import Graph
from nanny_ops.control.failures import carried_baseline, failure_history
from nanny_ops.control.failures.failure_history import Failures
from nanny_ops.control.failures.target_damage import Damage
from nanny_ops.control.fleet.store import patch_status_store, proxmox_store, snapshot_store
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.interface import is_release_upgrade
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.update_status import status_update
from nanny_ops.control.update_status.package import GONE
from nanny_ops.control.update_status.store import package_store
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.logic.health import SERVICES
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.probe import MAX_PROBES, STATELESS, Probe


def with_probes(tx: Tx, own: Failures, spec: PatchSpec, agent: Agent | None) -> PatchSpec:
    """Return a spec whose dry run looks for what was lost.

    A page or a crash loop has no probe. For these the node compares the target with its state before the harmful patch.
    A node without that state still reports the abilities of the target.
    """
    damage = own.damage
    if damage is None or agent is None or not capability.is_current(agent):
        return spec
    probes = [*msgspec.convert(damage.probes, list[Probe]), *damage.own_probes]
    probes += [probe for probe in spec.probes if probe.kind in STATELESS and probe not in probes]
    if damage.needs_comparison and _can_look(tx, damage, agent):
        probes.insert(0, Probe(kind="services"))
        spec = replace(spec, verifies=damage.order_id)
    return replace(spec, probes=probes[:MAX_PROBES], dry_run_probes=bool(probes))


def _can_look(tx: Tx, damage: Damage, agent: Agent) -> bool:
    """Return whether the probe ``services`` can show the repair on the node of an agent."""
    if damage.abilities:
        return True
    patch = order_store.find(tx, damage.order_id)
    return patch is not None and not is_release_upgrade(patch) and carried_baseline.can_check_baseline(tx, patch, agent)


def record(tx: Tx, place: TargetId, check: StoredOrder, patch: StoredOrder, now: datetime) -> bool:
    """Record the repair if the dry run before a patch has shown it; return whether it has."""
    own = failure_history.at(tx, place)
    # A target that is tried again still has the check from before its harmful patch.
    if own.damage is None or check.created_at < own.placed_at:
        return False
    if not _is_shown(tx, own.damage, check) or _stays_unknown(own.damage, [check, patch]):
        return False
    failure_history.repaired(tx, place, own.damage.order_id, now)
    return True


def pending_damage(own: Failures) -> Damage | None:
    """Return the damage that waits for a repair, so that a search can record it again after a passed test."""
    return own.damage


def is_contradicted(tx: Tx, place: TargetId, working: Collection[str]) -> bool:
    """Return whether all that a patch had broken is among the services and ports that were seen working."""
    damage = failure_history.at(tx, place).damage
    if damage is None or not damage.lost or damage.failed_probes or damage.failed_clients:
        return False
    return set(damage.lost) <= set(working)


def reopen(tx: Tx, place: TargetId, damage: Damage) -> bool:
    """Record a damage again if a check has closed it, and return whether that was necessary."""
    status = patch_status_store.find(tx, *place)
    if status is None or (own := failure_history.at(tx, place)).damage is not None:
        return False
    failure_history.put(tx, status, replace(own, damage=damage))
    return True


def _is_shown(tx: Tx, damage: Damage, check: StoredOrder) -> bool:
    """Return whether a dry run has shown a target repaired; a repository that does not answer is no objection."""
    if check.outcome not in (*GOOD, Outcome.PARTIAL):
        return False
    report = patch_store.read_report(tx, check.id)
    if not report.probes and (damage.probes or check.request_as(PatchSpec).dry_run_probes):
        return False
    if any(not result.healthy and result.name not in (SERVICES, *damage.excused) for result in report.probes):
        return False
    # Another loss may be the admin's own change since then.
    if any(change.name in damage.lost for change in report.losses()):
        return False
    is_as_before = report.watch is not None and report.watch.result == "healthy"
    is_back = damage.has_abilities_back(report) if damage.abilities and damage.needs_comparison else damage.is_visible
    if (is_back or is_as_before) and damage.passes_own_probes(report) and _has_clients_back(tx, damage, check):
        return True
    return _was_rolled_back(tx, damage, check) or _is_behind_patch(tx, damage, check)


def _has_clients_back(tx: Tx, damage: Damage, check: StoredOrder) -> bool:
    """Return whether each client that the patch has broken was seen connected to the target since."""
    if not damage.failed_clients:
        return True
    graph = Graph.of_team(tx, check.team_id, check.created_at, open_after=damage.since)
    connected = set()
    for scope, target in graph.clients(status_update.place(tx, check)):
        if guest := proxmox_store.known_guest(tx, scope, int(target_key.parse(target).vmid)):
            connected.add(guest.name)
    return connected.issuperset(damage.failed_clients)


def _stays_unknown(damage: Damage, orders: Iterable[StoredOrder]) -> bool:
    """Return whether a target's health is unknown, and none of some orders has a probe that could tell it."""
    return damage.is_health_unknown and not any(order.request_as(PatchSpec).probes for order in orders)


def _was_rolled_back(tx: Tx, damage: Damage, check: StoredOrder) -> bool:
    """Return whether an admin has ordered the rollback to the snapshot of the patch."""
    scope, _ = status_update.place(tx, check)
    rows = snapshot_store.of_guests(tx, scope, [check.vmid]) if check.vmid else []
    return any(
        row.operation_id == damage.order_id and row.state == "rolled_back" and row.state_at > row.created_at
        for row in rows
    )


def _is_behind_patch(tx: Tx, damage: Damage, check: StoredOrder) -> bool:
    """Return whether all upgrades of the patch are gone, as after a rollback in Proxmox VE or a restore."""
    rows = package_store.pending_of(tx, check.agent_id, check.target)
    pending = {row.name: row for row in rows if row.operation_id == check.id}
    upgrades = [
        one for one in patch_store.changes_of(tx, damage.order_id) if one.old_version and one.action not in GONE
    ]
    for upgrade in upgrades:
        row = pending.get(upgrade.name)
        if row is None or not (row.installed == upgrade.old_version or row.candidate == upgrade.version):
            return False
    return bool(upgrades)
