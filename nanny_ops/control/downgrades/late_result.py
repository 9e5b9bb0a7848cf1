"""Update the result of a finished downgrade when a later check shows whether the downgrade fixed the failure."""

from datetime import datetime

import msgspec

from nanny_ops.control.downgrades import data_result, ending, facts, parent_order, symptoms
from nanny_ops.control.downgrades.machine import Machine
from nanny_ops.control.downgrades.parent_order import ParentOrder
from nanny_ops.control.failure_details import downgrade_offer
from nanny_ops.control.failures import failure_history, recent_updates
from nanny_ops.control.failures.interface import services_awaiting_restart
from nanny_ops.control.orders import lifecycle
from nanny_ops.protocol.downgrade_run import SymptomState
from nanny_ops.protocol.logic import silence
from nanny_ops.protocol.regression import COUNTED
from nanny_ops.protocol.text import local_times
from nanny_ops.protocol.text.clock import EPOCH, parse_reported


def revise(run: ParentOrder) -> None:
    """Store ``symptom``, the record and the reason anew. The outcome stays, and no event is emitted."""
    progress = run.progress
    if run.spec.search or progress.symptom != "unknown" or not (progress.symptoms and progress.on_trial):
        return
    if data_result.destroyed(reports := run.reports()):
        return
    try:
        machine = run.read_machine()
    except parent_order.REFUSALS:
        return
    if machine is None or (changed_at := _in_effect_since(run, machine)) is None:
        return
    states = {key: _state(machine, key, changed_at) for key in progress.symptoms}
    if "stays" in states.values():
        progress.symptom, progress.symptoms = "stays", [key for key, state in states.items() if state == "stays"]
        result = ending.not_fixed(machine, progress)
    elif set(states.values()) == {"ended"}:
        progress.symptom, progress.symptoms = "ended", []
        progress.guilty, progress.on_trial = progress.downgraded, []
        result = ending.fixed(machine, progress)
    else:
        return
    progress.not_restarted = [name for name in progress.not_restarted if name not in progress.waits_for]
    progress.waits_for = []
    note = f"a later check showed this result ({local_times.moment(run.now)})"
    record = ending.complete(machine, progress, run.order.outcome, result).adding(note=note)
    progress.record = data_result.added_to(record, reports)
    stored, reason = msgspec.to_builtins(progress), facts.as_reason(progress.record)
    lifecycle.change(run.tx, run.order, result=stored, reason=reason)


def _in_effect_since(run: ParentOrder, machine: Machine) -> datetime | None:
    """Return since when the downgrade is in effect; None if it is not, or if another downgrade followed it."""
    done = recent_updates.record_of(machine.status).downgraded
    own = [one for one in done if one.update in run.progress.on_trial]
    is_followed = any(one not in own and one.at > run.progress.changed_at for one in done)
    if len(own) < len(run.progress.on_trial) or is_followed or services_awaiting_restart(machine.status, own):
        return None
    return max(one.at for one in own)


def _state(machine: Machine, key: str, changed_at: datetime) -> SymptomState:
    """Return what the stored checks say about a failure. The absence of a crash or an error line verifies nothing."""
    if key == symptoms.DAMAGE:
        return "unknown" if symptoms.needs_repair(machine) else "ended"
    known = next((one for one in failure_history.of(machine.status).regressions if one.symptom.key == key), None)
    if known is None:
        return "unknown"
    symptom = known.symptom
    if downgrade_offer.has_failed_since(symptom, changed_at):
        return "stays"
    if symptom.is_open or symptom.signal in silence.SIGNALS:
        return "unknown"
    has_worked = (parse_reported(symptom.worked_at) or EPOCH) >= changed_at.replace(microsecond=0)
    return "ended" if has_worked or known.confirmed or symptom.signal not in COUNTED else "unknown"
