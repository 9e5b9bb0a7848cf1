"""For the matching of advisories: which updates a target is offered, and which of them are held."""

from collections.abc import Collection
from datetime import datetime

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.holds import chosen_holds, skips
from nanny_ops.control.update_status.package_pattern import first_match
from nanny_ops.control.update_status.store import package_store
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.logic.patch_facts import why_skipped
from nanny_ops.protocol.logic.waiting_updates import KEPT_BACK
from nanny_ops.protocol.package_name import ARCHITECTURE


def holds_mark(tx: Tx, team_id: str, now: datetime) -> object:
    """Return a value that changes with the holds of a team."""
    team = skips.Team(tx, team_id)
    return [row.id for row in team.rows(now)], sorted(team.suspects.versions)


def offered(tx: Tx, kept: PatchStatus) -> Collection[str]:
    """Return the packages for which a target's last check has found an update."""
    return _pending(tx, kept).keys()


def held(tx: Tx, kept: PatchStatus, names: Collection[str], now: datetime) -> dict[str, str]:
    """Return why some packages of a target are held, here or in its package manager, by name."""
    pending = _pending(tx, kept)
    found = {}
    for name, row in pending.items():
        if row.left_because in {"held", "pinned"}:
            found[name] = f"{why_skipped(row.left_because)}."
    skipped = skips.of(tx, kept.team_id, TargetId(kept.scope, kept.target))
    for name, version in skipped.among((row.name, row.candidate) for row in pending.values()):
        charge = skipped.suspects.charge(skipped.place, (name, version))
        found[ARCHITECTURE.sub("", name)] = f"version {version} {charge}."
    reasons = {one.name: one.reason for one in skipped.holds(now)}
    found |= {name: reasons[pattern] for name in names if (pattern := first_match(name, reasons))}
    for order_id in {row.operation_id for row in pending.values() if row.left_because == KEPT_BACK}:
        for name in sorted(chosen_holds.waiting_in(tx, order_id, reasons)):
            found.setdefault(ARCHITECTURE.sub("", name), "its update needs that of a held package.")
    return found


def _pending(tx: Tx, kept: PatchStatus) -> dict[str, package_store.Package]:
    """Return each pending update, by the name of its package."""
    rows = tx.found(
        ("pending", kept.scope, kept.target), lambda: package_store.pending_of(tx, kept.agent_id or "", _target(kept))
    )
    return {ARCHITECTURE.sub("", row.name): row for row in rows}


def _target(kept: PatchStatus) -> str:
    return target_key.parse(kept.target).in_order
