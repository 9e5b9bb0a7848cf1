"""The result of a task on one guest or host, such as a patch, a release upgrade, a reboot or a rollback."""

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.holds.interface import describe_pinned_fixes
from nanny_ops.control.notifications import rule, step_event
from nanny_ops.control.notifications.rule import Record
from nanny_ops.control.notifications.texts import endings, event_facts, rollback, text
from nanny_ops.control.notifications.texts.text import Part, Text
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.patching.interface import patch_record_of
from nanny_ops.control.reboots import kernel
from nanny_ops.control.rollouts import target_record
from nanny_ops.control.rollouts import verdict as rollout_verdict
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.control.support.name_list import join_names
from nanny_ops.control.update_status import status_update
from nanny_ops.protocol import data_loss, result_record
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.logic import trial_text
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.repair_wait import RepairWait
from nanny_ops.protocol.result_record import RecordField, ResultRecord
from nanny_ops.protocol.rollout import MAX_TARGETS
from nanny_ops.protocol.text import phrases
from nanny_ops.protocol.verdict import DOWN, UPGRADE_REMEDIES, TargetVerdict

ROLLS_BACK = "nanny-ops now rolls the guest back to its snapshot; the run report will show the result"
#: Reasons of a verdict for which a successful patch is e-mailed, with their words in the subject.
_IN_SUBJECT = {"no_protection": "no snapshot or backup was taken", "upgrade_to_do": "manual steps are required"}

_DATA_KEPT = "the patch was not rolled back, so no data was discarded"
_OUTCOMES = {outcome.value: outcome for outcome in Outcome}


def describe(tx: Tx, record: Record) -> Text:
    """Return the text for the end of a task. If the task was deleted, only the details of its event remain."""
    detail = record["detail"]
    order = order_store.find(tx, detail.get("operation_id", ""))
    trial = kernel.trial_of(order)
    if trial is not None and trial.is_unconfirmed:
        result = trial_text.record(trial)
    elif order is None or order.outcome != detail.get("outcome") or order.kind not in ("patch", "rollback"):
        result = _of_details(tx, record)
    else:
        result = _of_patch(tx, order) if order.kind == "patch" else rollback.of_task(tx, order, _of_details(tx, record))
        result = with_pinned_fixes(tx, order.team_id, status_update.place(tx, order), result)
    if (step := rule.step_of(tx, record)) is not None and step_event.leads_to_rollback(tx, step):
        result = result.replacing(f"{result.headline}; a rollback follows", planned=ROLLS_BACK, action=None)
    elif order is not None and order.kind == "patch":
        result = _with_kept_data(result, order.outcome, patch_verdict.of(order))
    fields = [
        RecordField(name=label.lower(), label=label, values=[value]) for label, value in event_facts.details(record)
    ]
    result = result_record.merged(result, ResultRecord(fields=fields))
    result = result.replacing(result.headline + event_facts.title_suffix(record))
    return text.of_result(event_facts.subject(tx, record), result, event_facts.path(record))


def of_patch_by_hand(tx: Tx, team_id: str, record: Record) -> Text:
    """Return the text of an event of the rollout behind ``nanny-ops patch``, whose user knows only of a patch."""
    is_over = record["kind"] == "rollout.ended"
    targets = rollout_store.target_page(tx, record["id"], MAX_TARGETS, 0)[0] if is_over else []
    shown = sorted(filter(_is_problem, targets), key=_seriousness) or (targets if len(targets) == 1 else [])
    if not shown:
        happened = event_facts.words(record["kind"].partition(".")[2])
        return Text(f"{record['name']}: patch {happened}", [], event_facts.path(record))
    results = [(one, _of_target(tx, team_id, one)) for one in shown]
    first, result = results[0]
    path = f"/console/orders/{first.orders.patch}" if first.orders.patch else event_facts.path(record)
    if len(results) == 1:
        return text.of_result(first.name, result, path)
    alike = [one.name for one, other in results if other.headline == result.headline]
    others = [(one.name, _was_rolled_back(one, other)) for one, other in results if one.name not in alike]
    title = f"{join_names(alike)}: {result.headline}"
    for words, was_rolled_back in (("rolled back", True), ("also failed", False)):
        if names := [name for name, was_undone in others if was_undone == was_rolled_back]:
            title += f"; {words}: {join_names(names)}"
    return Text(title, [], path, [Part(other, f"{one.name}: {other.headline}") for one, other in results])


def of_repair_wait(tx: Tx, record: Record) -> Text:
    """Return the text of a release upgrade that failed and waits for a repair."""
    detail, guest = record["detail"], event_facts.in_command(tx, record)
    deadline = RepairWait(number=detail["number"], until=detail["until"]).deadline()
    result = result_record.of(
        f"upgrade to Debian {detail['release']} failed, and waits for a repair",
        status=f"waiting for a repair until {deadline}",
        failure=detail["failure"],
        note="a rollback discards all data that the guest has written since its snapshot, also during this wait",
        planned=f"without a decision, the node rolls the guest back at {deadline}",
        action=[
            Advice.of("repair the guest; ", Action.SHOW_READINESS(guest), " lists the known remedies"),
            Advice.of("after the repair, finish the upgrade with ", Action.CONTINUE_UPGRADE(guest)),
            Advice.of("or roll back now with ", Action.ROLL_BACK_UPGRADE(guest)),
            "do not take a snapshot meanwhile: on ZFS, a newer snapshot prevents the rollback",
        ],
    )
    return text.of_result(event_facts.subject(tx, record), result, event_facts.path(record))


def with_pinned_fixes(tx: Tx, team_id: str, place: TargetId, result: ResultRecord) -> ResultRecord:
    """Return a result with the security updates that pins keep from a target."""
    return result.adding(note=describe_pinned_fixes(tx, team_id, place))


def _of_patch(tx: Tx, order: StoredOrder) -> ResultRecord:
    verdict = patch_verdict.of(order)
    result = patch_record_of(tx, order, verdict)
    warnings = [words for code, words in _IN_SUBJECT.items() if verdict.level == "warning" and verdict.reason(code)]
    return result.replacing("; ".join([result.headline, *warnings]))


def _of_target(tx: Tx, team_id: str, target: Target) -> ResultRecord:
    result = with_pinned_fixes(tx, team_id, target.place, target_record.of(tx, target))
    return _with_kept_data(result, target.outcome, rollout_verdict.of(target))


def _with_kept_data(result: ResultRecord, outcome: str | None, verdict: TargetVerdict) -> ResultRecord:
    """Say that a broken target was not rolled back. After any other outcome, a rollback may have run unnoticed."""
    is_kept = outcome in (Outcome.OK, Outcome.UNHEALTHY) and verdict.may_go_back and verdict.repair is None
    is_kept = is_kept and not result.values("data_loss")
    return result.adding(note=_DATA_KEPT) if is_kept else result


def _of_details(tx: Tx, record: Record) -> ResultRecord:
    detail = record["detail"]
    outcome, reason = str(detail.get("outcome")), phrases.value(detail.get("reason") or detail.get("error") or "")
    if outcome in GOOD:
        return result_record.of(endings.headline(record), status=reason)
    remedy = Advice()
    # The reason of a refused upgrade has the remedy, and the remedy of that outcome is about policies.
    if "agent_id" in detail and outcome in _OUTCOMES and not (detail.get("release") and outcome == Outcome.REFUSED):
        sentence = (detail.get("release") and UPGRADE_REMEDIES.get(outcome)) or _OUTCOMES[outcome].advice
        values = {"GUEST": event_facts.in_command(tx, record), "ORDER": detail.get("operation_id", "ORDER")}
        remedy = Advice.of(sentence).as_value().filled(values)
    loss = data_loss.describe([], 1, None) if outcome == Outcome.ROLLED_BACK else []
    return result_record.of(endings.headline(record), failure=reason, data_loss=loss, action=remedy)


def _was_rolled_back(target: Target, result: ResultRecord) -> bool:
    return bool(result.values("data_loss")) and not rollout_verdict.of(target).is_loss_uncertain


def _is_problem(target: Target) -> bool:
    verdict = rollout_verdict.of(target)
    return verdict.tone == "bad" or bool(verdict.discarded())


def _seriousness(target: Target) -> tuple[bool, bool]:
    verdict = rollout_verdict.of(target)
    return verdict.level not in DOWN, not verdict.discarded()
