"""An approval of a rollout counts only while its giver is an enabled operator of the team."""

from datetime import datetime

from nanny_ops.control.accounts import audit
from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.accounts.users import operates
from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders import parent
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.rollouts.state import ACTIVE, Run
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.rollouts.store.rollout_store import Progress
from nanny_ops.protocol.operation import OPEN


def drop_lapsed(tx: Tx, now: datetime) -> None:
    """Drop the approvals that count no more; rollouts that needed them start nothing until they get others.

    Call it with each change of rights. The scheduler calls it too, for an approval that has raced with such a change.
    """
    for progress in sorted(rollout_store.open_of_teams(tx, team_store.every(tx)), key=lambda found: found.team_id):
        if _lapsed(tx, progress):
            parent.lock(tx, progress.team_id)
            order = order_store.get(tx, progress.operation_id, "rollout", [progress.team_id])
            if order is not None and order.status in OPEN:
                _drop(Run.load(tx, order, now))


def _lapsed(tx: Tx, progress: Progress) -> list[dict[str, str]]:
    return [approval for approval in progress.approvals if not operates(tx, approval["user_id"], progress.team_id)]


def _drop(run: Run) -> None:
    progress = run.progress
    if not (lapsed := _lapsed(run.tx, progress)):
        return
    kept = [approval for approval in progress.approvals if approval not in lapsed]
    emails = " and ".join(approval["email"] for approval in lapsed)
    audit.note(run.tx, "rollout.approval_lapsed", run.order.id, run.now, progress.team_id, email=emails)
    progress.approvals = kept
    if progress.state in {*ACTIVE, "awaiting_approval"}:  # a paused or halted one asks when it is resumed
        run.request_approval(
            f"The approval by {emails} is no longer valid: an approver must be an enabled operator of the team.", kept
        )
        parent.postpone(run.tx, run.order.id, progress.team_id, run.now)
    run.save()
