"""The changes that rollbacks have discarded. No later patch brings them back, so none ends their notice.

A notice lasts as long as its kept state. That of a rollback without a kept state lasts for a week.
"""

from collections import defaultdict
from collections.abc import Iterable
from datetime import datetime, timedelta
from typing import NamedTuple

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures.interface import outside_rollbacks_of_teams
from nanny_ops.control.fleet.store import snapshot_store
from nanny_ops.control.fleet.store.snapshot_store import KEPT_STATE, Snapshot
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.guest_state import store
from nanny_ops.control.guest_state.attempt import Attempt, Mark
from nanny_ops.control.guest_state.history import History
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.snapshots import need, rollback
from nanny_ops.control.update_status import status_update
from nanny_ops.protocol import data_loss, result_record
from nanny_ops.protocol.kept_state import KeptState
from nanny_ops.protocol.result_record import ResultRecord

#: Long enough for an admin who opens the overview once a week.
SHOWN_FOR = timedelta(days=7)


class DataLoss(NamedTuple):
    """An attempt with the periods that it has discarded, and the states that it has kept."""

    attempt: Attempt
    record: ResultRecord
    #: Whether an admin has made the rollback; the attempt then stands for its order, or for the patch that it undid.
    is_requested: bool = False
    #: Whether a downgrade has destroyed the data, without a rollback.
    is_downgrade: bool = False
    #: The names of its kept states that have discarded data.
    states: tuple[str, ...] = ()
    #: What keeps its kept state, and what ends that.
    note: str = ""


def find(tx: Tx, history: History, now: datetime) -> dict[str, list[DataLoss]]:
    """Return the losses by the id of their machine, oldest first."""
    rows = [row for row in snapshot_store.kept_states(tx, history.teams) if row.state != "made"]
    states, needs = snapshot_store.reported_states(tx, rows), need.why_needed(tx, rows, now)
    rows = [row for row in rows if need.has_discarded_data(states.get(row.id))]
    found = _recent(tx, history, now)
    for row in rows:
        place, note = TargetId(row.scope, row.target), f"{row.name}: {needs[row.id].reason}" if row.id in needs else ""
        if machine := history.machines.at(place, row.created_at):
            losses = found[machine.id]
            told = next((one for one in losses if row.name in one.states), None)
            if told is not None:
                losses.remove(told)
            loss = told or _of_kept_state(tx, machine, row, states.get(row.id))
            losses.append(loss._replace(note=f"{loss.note} {note}".strip()))
    lasting = {key: [one for one in losses if not _is_given_up(tx, one)] for key, losses in found.items()}
    return {key: sorted(losses, key=lambda loss: loss.attempt.at) for key, losses in lasting.items() if losses}


def _is_given_up(tx: Tx, loss: DataLoss) -> bool:
    """Return whether a task has removed the kept states of a loss, and none is left."""
    machine = loss.attempt.machine
    rows = (snapshot_store.named(tx, machine.scope, machine.vmid or 0, KEPT_STATE, name) for name in loss.states)
    return bool(loss.states) and all(row is not None and row.state == "removed" for row in rows)


def _of_kept_state(tx: Tx, machine: store.Machine, row: Snapshot, state: KeptState | None) -> DataLoss:
    """Return the loss that a kept state stands for, as far as the task that has kept it tells."""
    order = order_store.find(tx, row.operation_id or "")
    is_downgrade = state is not None and state.before == "downgrade"
    values = [data_loss.DESTROYED] if is_downgrade else []
    if order is not None and not is_downgrade:
        is_done = order.kind == "rollback" and order.outcome in rollback.DONE
        values = (
            [*rollback.discarded(tx, order).values("data_loss")] if is_done else patch_verdict.of(order).discarded()
        )
    record = data_loss.kept([state] if state else [], before_downgrades=True)
    attempt = Attempt(machine, row.created_at, Mark.ROLLED_BACK, row.operation_id or "")
    is_requested = order is not None and order.kind == "rollback" and order.parent_id is None
    record = record.adding(data_loss=values or [data_loss.UNCERTAIN])
    return DataLoss(attempt, record, is_requested, is_downgrade, (row.name,))


def _recent(tx: Tx, history: History, now: datetime) -> defaultdict[str, list[DataLoss]]:
    since = now - SHOWN_FOR
    recent = {one.order_id: one for one in history.troubles if one.order_id and one.at >= since}
    of_targets = store.target_verdicts(tx, [(one.parent_id, one.machine) for one in recent.values() if one.parent_id])
    of_orders = store.order_verdicts(tx, recent)
    found = defaultdict[str, list[DataLoss]](list)
    for one in recent.values():
        # That of a rollout also has its earlier patches, and a rollback after the reboot.
        stored = of_targets.get((one.parent_id, *one.machine.place)) or of_orders.get(one.order_id)
        if stored and (values := (verdict := patch_verdict.read(stored)).discarded()):
            record = verdict.kept().adding(data_loss=values)
            found[one.machine.id].append(DataLoss(one, record, states=_names(verdict.all_kept_states())))
    for order in store.rollbacks_by_admins(tx, history.teams, since, rollback.DONE):
        if machine := history.machines.at(status_update.place(tx, order), order.created_at):
            requested = Attempt(machine, order.created_at, Mark.ROLLED_BACK, order.id)
            names = _names(rollback.kept_states(order))
            found[machine.id].append(
                DataLoss(requested, rollback.discarded(tx, order), is_requested=True, states=names)
            )
    for place, some in outside_rollbacks_of_teams(tx, history.teams).items():
        for outside in some:
            if outside.at >= since and (machine := history.machines.at(place, outside.since)):
                undone = Attempt(machine, outside.at, Mark.ROLLED_BACK, outside.patch_id)
                found[machine.id].append(
                    DataLoss(undone, result_record.of(data_loss=outside.data_loss), is_requested=True)
                )
    return found


def _names(states: Iterable[KeptState]) -> tuple[str, ...]:
    return tuple(state.name for state in states if need.has_discarded_data(state))
