"""The changes that recent rollbacks have discarded. No later patch brings them back, so none ends their notice."""

from collections import defaultdict
from datetime import datetime, timedelta
from typing import NamedTuple

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures.interface import outside_rollbacks_of_teams
from nanny_ops.control.guest_state import store
from nanny_ops.control.guest_state.attempt import Attempt, Mark
from nanny_ops.control.guest_state.history import History
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.snapshots import rollback
from nanny_ops.control.update_status import status_update
from nanny_ops.protocol import result_record
from nanny_ops.protocol.result_record import ResultRecord

#: Long enough for an admin who opens the overview once a week.
SHOWN_FOR = timedelta(days=7)


class DataLoss(NamedTuple):
    """An attempt with the periods that it has discarded, and the states that it has kept."""

    attempt: Attempt
    record: ResultRecord
    #: Whether an admin has made the rollback; the attempt then stands for its order, or for the patch that it undid.
    is_requested: bool = False


def find(tx: Tx, history: History, now: datetime) -> dict[str, list[DataLoss]]:
    """Return the losses by the id of their machine, oldest first."""
    since = now - SHOWN_FOR
    recent = {one.order_id: one for one in history.troubles if one.order_id and one.at >= since}
    of_targets = store.target_verdicts(tx, [(one.parent_id, one.machine) for one in recent.values() if one.parent_id])
    of_orders = store.order_verdicts(tx, recent)
    found = defaultdict[str, list[DataLoss]](list)
    for one in recent.values():
        # That of a rollout also has its earlier patches, and a rollback after the reboot.
        stored = of_targets.get((one.parent_id, *one.machine.place)) or of_orders.get(one.order_id)
        if stored and (values := (verdict := patch_verdict.read(stored)).discarded()):
            found[one.machine.id].append(DataLoss(one, verdict.kept().adding(data_loss=values)))
    for order in store.rollbacks_by_admins(tx, history.teams, since, rollback.DONE):
        if machine := history.machines.at(status_update.place(tx, order), order.created_at):
            requested = Attempt(machine, order.created_at, Mark.ROLLED_BACK, order.id)
            found[machine.id].append(DataLoss(requested, rollback.discarded(tx, order), is_requested=True))
    for place, some in outside_rollbacks_of_teams(tx, history.teams).items():
        for outside in some:
            if outside.at >= since and (machine := history.machines.at(place, outside.since)):
                undone = Attempt(machine, outside.at, Mark.ROLLED_BACK, outside.patch_id)
                found[machine.id].append(
                    DataLoss(undone, result_record.of(data_loss=outside.data_loss), is_requested=True)
                )
    return {key: sorted(losses, key=lambda loss: loss.attempt.at) for key, losses in found.items()}
