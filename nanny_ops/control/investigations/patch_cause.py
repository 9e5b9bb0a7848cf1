"""Add the details of a failed patch to a diagnosis: the rules cannot tell a broken service from a stopped one."""

from dataclasses import replace

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failure_details import target_details
from nanny_ops.control.failures import repair_check
from nanny_ops.control.investigations import trigger
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.update_status import status_update
from nanny_ops.protocol import record_text
from nanny_ops.protocol.condition import Story
from nanny_ops.protocol.diagnosis import Cause, Diagnosis, PlanStep
from nanny_ops.protocol.logic.opinion import statement
from nanny_ops.protocol.logic.timeline import plan_of, with_timeline
from nanny_ops.protocol.text import phrases

RULE = "failed-patch"
#: The rule with which the node judges whether a regression is the subject of the question.
_OF_NODE = "regression-after-patch"
_ANOTHER_MATTER = "This may be another matter; 'nanny-ops status' has its next step."
_REPAIRED = PlanStep(text="The next dry run of this target records the repair.", is_aside=True)


def with_failure_details(tx: Tx, order: StoredOrder, diagnosis: Diagnosis) -> Diagnosis:
    """Return a diagnosis whose first cause is a lost service or a likely update; other trouble is only a lead.

    Automatic investigations get neither, since their message would repeat that of the patch.
    """
    if order.created_by in {trigger.SCHEDULE, trigger.FAILED_PATCH}:
        return diagnosis
    place = status_update.place(tx, order)
    target = target_details.at(tx, order.team_id, place)
    if target.story is None or not target.needs_attention:
        return diagnosis
    cause = _cause(target.words, target.story)
    is_cause = target.condition.state == "needs_repair"
    if is_cause and repair_check.is_contradicted(tx, place, diagnosis.working):
        cause, is_cause = replace(cause, title=f"Earlier, and working now: {cause.title}", plan=[_REPAIRED]), False
    elif target.condition.state == "regressed" and _is_about_other_trouble(diagnosis):
        cause = replace(cause, plan=[PlanStep(text=_ANOTHER_MATTER, is_aside=True)])
    elif target.condition.state == "regressed":
        is_cause = True
    if not is_cause:
        return replace(diagnosis, leads=[replace(cause, confidence="Low"), *diagnosis.leads])
    others, plan = statement(diagnosis), target.story.next_step
    if diagnosis.causes:
        others, plan = f"Also: {diagnosis.root_cause}", f"{plan}\n{plan_of(diagnosis)}"
    diagnosis = replace(
        diagnosis,
        root_cause=f"{cause.title} {others}".strip(),
        resolution_plan=plan,
        confidence=cause.confidence,
        causes=[cause, *diagnosis.causes],
    )
    return with_timeline(diagnosis, [])


def _is_about_other_trouble(diagnosis: Diagnosis) -> bool:
    if diagnosis.causes:
        return all(one.rule != _OF_NODE for one in diagnosis.causes)
    # A regression is also a mere lead if the node could not read the logs again.
    plans = [one.plan for one in diagnosis.leads if one.rule == _OF_NODE]
    return bool(plans) and all(any(step.is_aside for step in plan) for plan in plans)


def _cause(words: str, failure: Story) -> Cause:
    record = failure.as_record()
    return Cause(
        rule=RULE,
        title=f"{words.capitalize()} after a patch: {failure.gist()} {failure.cause}".strip(),
        confidence="Medium",  # somebody may have repaired it since its last check
        evidence=record_text.labelled(record.replacing(action=None)),
        plan=[PlanStep(text=phrases.sentence(action)) for action in record.values("action")],
    )
