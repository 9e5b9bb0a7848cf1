"""Holds that are proposed after a rollback, so that no target gets the suspect version again."""

import shlex
from collections.abc import Collection, Iterator, Sequence
from datetime import datetime, timedelta

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures import failure_history
from nanny_ops.control.failures.failure_history import FailureHistory
from nanny_ops.control.fleet.store import proxmox_store
from nanny_ops.control.holds import held_suspects
from nanny_ops.control.holds.store import hold_store
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.support.name_list import join_names
from nanny_ops.control.update_status import status_update
from nanny_ops.control.update_status.package_pattern import bare_name, first_match
from nanny_ops.control.update_status.store import offered_store
from nanny_ops.control.update_status.store.offered_store import Version
from nanny_ops.protocol.hold import PROPOSED_DAYS, ProposedHold
from nanny_ops.protocol.image_name import short
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.package_name import is_for_package_manager
from nanny_ops.protocol.patch import PatchTerms

#: How long after a rollback a hold is proposed.
RECENT = timedelta(days=30)


def find_proposed_holds(tx: Tx, teams: Collection[str], now: datetime) -> list[ProposedHold]:
    """Return the likeliest suspects of each rollback that are still pending on its guest, by name.

    A proposal ends once the package is held where it was proposed, the guest has installed that version after all, or
    a user has released it.
    """
    rows = offered_store.rolled_back(tx, teams, now - RECENT)
    # No row stands for an application or an image, which may have been all that a patch changed.
    failed = {
        history.order_id
        for team_id in teams
        for history in failure_history.of_team(tx, team_id).values()
        if history.broken_at >= now - RECENT and _beside_packages(history)
    }
    found: list[ProposedHold] = []
    for order in order_store.get_many(tx, failed | {row.order_id for row in rows}).values():
        own = [row for row in rows if (row.order_id, row.team_id) == (order.id, order.team_id)]
        if own or (order.id in failed and order.outcome == Outcome.ROLLED_BACK):
            found += _of_order(tx, order, own, now)
    return sorted(found, key=lambda item: (item.package, item.version, item.team_id))


def _beside_packages(history: FailureHistory) -> set[Version]:
    """Return the suspects of a target that are applications or images, also those that a user has released."""
    return {
        version
        for version in (*history.versions.held_suspects, *history.released)
        if not is_for_package_manager(version[0])
    }


def _of_order(
    tx: Tx, order: StoredOrder, rows: Sequence[offered_store.RolledBack], now: datetime
) -> Iterator[ProposedHold]:
    scope, _ = status_update.place(tx, order)
    guest = proxmox_store.known_guest(tx, scope, order.vmid or 0)
    where, holds = guest.name if guest else order.target, hold_store.active(tx, order.team_id, now)
    history = failure_history.of_target(tx, order)
    pending = {(row.name, row.version) for row in rows if row.target == order.target} | _beside_packages(history)
    changes = failure_history.tried(tx, order)
    ranking = failure_history.rank(tx, order, changes)
    if ranking.is_guess:  # what the guest has installed since is innocent
        ranking = failure_history.rank(
            tx, order, [change for change in changes if (change.name, change.version) in pending]
        )
    suspects = [version for version in ranking.first_to_hold if version in pending and version not in history.released]
    proven = failure_history.proven(tx, order.team_id, suspects)
    for name, version in suspects:
        waiting = max(0, sum((row.name, row.version) == (name, version) for row in rows) - 1)
        alone = guest if not waiting or (name, version) in proven else None
        held = [hold.package for hold in holds if hold.scope == "fleet" or (alone and hold.object == alone.id)]
        reason = f"{short(version)} was rolled back on {where}"
        pattern = bare_name(name)
        words = [pattern, *(("--guest", str(alone.vmid)) if alone else ()), "--reason", reason]
        if not first_match(name, held):
            yield ProposedHold(
                package=name,
                version=version,
                rolled_back_on=where,
                order_id=order.id,
                team_id=order.team_id,
                waiting=waiting,
                reason=reason,
                command=shlex.join(["nanny-ops", "hold", "add", *words, "--days", str(PROPOSED_DAYS)]),
                guest_id=alone.id if alone else "",
                why=ranking.why,
            )


def proposed_hold_warnings(tx: Tx, team_id: str, terms: PatchTerms, now: datetime) -> dict[tuple[str, str], list[str]]:
    """Return a warning for each target, by agent and target, that a patch would give a version of a proposed hold."""
    rows = offered_store.rolled_back(tx, [team_id], now - RECENT) if terms.mode == "apply" else []
    if not rows:
        return {}
    proposals = {(item.package, item.version): item for item in find_proposed_holds(tx, [team_id], now)}
    named: dict[tuple[str, str], dict[str, list[str]]] = {}
    held = {
        (target.agent.id, target.target, suspect.package)
        for suspect in held_suspects.held_suspects_of_teams(tx, [team_id] if proposals else [])
        for target in suspect.targets.values()
        if target.agent is not None
    }
    for row in rows:
        if (row.agent_id, row.target, row.name) in held or first_match(row.name, terms.include_held):
            continue
        chosen = (not terms.only or row.name in terms.only) and not first_match(row.name, terms.exclude)
        if chosen and (row.security or not terms.security_only) and (item := proposals.get((row.name, row.version))):
            of_target = named.setdefault((row.agent_id, row.target), {})
            of_target.setdefault(item.rolled_back_on, []).append(f"{row.name} {row.version}")
    advice = "Exclude or hold that to leave it out."
    return {
        key: [
            f"It would get what was rolled back on {where}: {join_names(names)}. {advice}"
            for where, names in of.items()
        ]
        for key, of in named.items()
    }
