"""What an admin has held back is no reason for a message to a person; the report has a line for it.

Neither is a suspect that a patch has left, if the person gets the report of that run.
"""

from collections import Counter
from dataclasses import replace
from datetime import datetime

from nanny_ops.control.db.database import Tx
from nanny_ops.control.holds.interface import ChosenHolds
from nanny_ops.control.notifications.rule import Record
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.rollouts import verdict as rollout_verdict
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.settings import Settings
from nanny_ops.control.update_status.interface import waiting_fixes
from nanny_ops.protocol.rollout import MAX_TARGETS


def without_holds(
    tx: Tx, team_id: str, record: Record, settings: Settings, now: datetime, *, has_report: bool
) -> Record:
    """Return the record of an event as the rules of a person's target are to judge it."""
    kind, detail = record["kind"], record["detail"]
    if kind == "patch.ended" and detail.get("verdict") == "warning":
        patch = order_store.find(tx, detail["operation_id"])
        if patch is not None:
            held = ChosenHolds(tx, [team_id], settings, now).on(patch.agent_id, patch.target)
            if has_report:
                suspects = [hold.name for hold in patch.request_as(PatchSpec).held_back]
                held = replace(held, security=[*held.security, *suspects])
            detail = {**detail, "verdict": held.without(patch_verdict.of(patch)).level}
    elif kind == "rollout.ended" and detail.get("verdict_counts", {}).get("warning"):
        counts = Counter(detail["verdict_counts"])
        cleared = _cleared(tx, record["id"], ChosenHolds(tx, [team_id], settings, now))
        detail = {**detail, "verdict_counts": counts - Counter(warning=cleared)}
    elif kind == "security.waiting" and _are_all_held(tx, team_id, record, ChosenHolds(tx, [team_id], settings, now)):
        detail = {**detail, "planned": True}
    return {**record, "detail": detail}


def _cleared(tx: Tx, rollout_id: str, holds: ChosenHolds) -> int:
    """Return the number of a rollout's targets whose only warning is about held updates."""
    targets = rollout_store.target_page(tx, rollout_id, MAX_TARGETS, 0)[0]
    warned = [one for one in targets if rollout_verdict.of(one).level == "warning" and one.orders.patch]
    patches = order_store.get_many(tx, [target.orders.patch for target in warned])
    return sum(
        holds.on(patch.agent_id, patch.target).without(rollout_verdict.of(target)).level == "success"
        for target in warned
        if (patch := patches.get(target.orders.patch))
    )


def _are_all_held(tx: Tx, team_id: str, record: Record, holds: ChosenHolds) -> bool:
    """Return whether each new fix of an announcement is held wherever it is pending."""
    detail = record["detail"]
    new = set(detail["packages"][: detail["new"]])
    rows = [row for row in waiting_fixes(tx, team_id) if f"{row.name} {row.candidate}" in new]
    is_complete = bool(rows) and len(new) == detail["new"]
    return is_complete and all(row.name in holds.on(row.agent_id, row.target).security for row in rows)
