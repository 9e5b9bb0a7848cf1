"""Combine what the rules have found with a model's answer, which comes first if its evidence is verified."""

from collections.abc import Mapping
from dataclasses import replace

from nanny_ops.control.llm.answer import Resolution, Review
from nanny_ops.protocol.diagnosis import Cause, Diagnosis, Stance
from nanny_ops.protocol.logic.opinion import leading, of_rules, remark, sentence, statement
from nanny_ops.protocol.logic.timeline import LEAD, plan_of, with_timeline

#: Causes or leads of the rules that ``root_cause`` names after a model's answer.
MAX_NAMED = 3
#: What stands before a lead that a model has confirmed without finding its cause.
CONFIRMED = "It confirms:"
#: What the rules have found where none was applied.
NO_FINDINGS = Diagnosis(root_cause="", resolution_plan="", confidence="Low")


def causes_by_id(rules: Diagnosis) -> dict[str, Cause]:
    """Return the causes of the rules by the IDs with which a model refers to them."""
    return {f"C{number}": cause for number, cause in enumerate(rules.causes, 1)}


def leads_by_id(rules: Diagnosis) -> dict[str, Cause]:
    """Return the leads of the rules by the IDs with which a model refers to them."""
    return {f"L{number}": lead for number, lead in enumerate(rules.leads, 1)}


def combine(rules: Diagnosis, model: Resolution) -> Diagnosis:
    """Return the diagnosis that users see; the model's evidence must be verified already.

    A forged log line can mislead a model, so nothing that the rules have found is lost: what it refutes moves to
    ``disputed``. NannyAgent prints only ``root_cause`` and the plan, so these name the disputed causes too.
    """
    causes, leads = _reviewed(causes_by_id(rules), model), _reviewed(leads_by_id(rules), model)
    contested = [cause for cause in causes if cause.stance == "disputes"]
    opinion = model.opinion
    own = [opinion] if model.found else []
    traces = "\n".join(filter(None, [rules.ebpf_evidence, model.ebpf_evidence and f"A model: {model.ebpf_evidence}"]))
    both = replace(rules, opinion=opinion, causes=[*causes, *own], leads=leads, ebpf_evidence=traces)
    if opinion.evidence:
        both = replace(
            both,
            causes=[*own, *(cause for cause in causes if cause.stance != "disputes")],
            leads=[lead for lead in leads if lead.stance != "disputes"],
            disputed=[item for item in (*causes, *leads) if item.stance == "disputes"],
        )
    disputes = [f"The rules found: {sentence(cause.title)} {remark(both, cause)}" for cause in contested]
    if not leading(both):
        return replace(both, root_cause=" ".join([rules.root_cause, statement(both), *_objections(contested)]))
    both = replace(
        both,
        root_cause=" ".join([statement(both), *disputes, *_remaining(both)]),
        resolution_plan=_plan(both, opinion, plan_of(rules) if causes and causes[0] in both.causes else ""),
        confidence=opinion.confidence,
    )
    return with_timeline(both, [])


def _reviewed(items: Mapping[str, Cause], model: Resolution) -> list[Cause]:
    reviews = {review.id.strip().upper(): review for review in model.reviews}
    return [_with_review(item, reviews.get(key), found=model.found) for key, item in items.items()]


def _with_review(item: Cause, review: Review | None, *, found: bool) -> Cause:
    if review is None:
        return item
    # Without a cause of which it could be an effect, a finding is explained as harmless.
    stance: Stance = "disputes" if review.stance == "explains" and not found else review.stance
    return replace(item, stance=stance, stance_reason=" ".join(review.reason.split()))


def _objections(contested: list[Cause]) -> list[str]:
    return [f"It disputes: {sentence(cause.title)}" for cause in contested]


def _remaining(both: Diagnosis) -> list[str]:
    """Return sentences on what the rules have found and the model's answer does not cover."""
    if both.opinion in both.causes:
        causes = [cause for cause in of_rules(both) if cause.stance is None]
    else:
        causes = of_rules(both)
    if both.causes:
        return [f"The rules found: {sentence(cause.title)}" for cause in causes[:MAX_NAMED]]
    leads = [lead for lead in both.leads if lead.stance != "disputes"]
    return [f"{CONFIRMED if lead.stance == 'confirms' else LEAD} {sentence(lead.title)}" for lead in leads[:MAX_NAMED]]


def _plan(both: Diagnosis, opinion: Cause, plan_of_rules: str) -> str:
    """Return the model's plan with all warnings; that of the rules follows if only they have a cause."""
    steps = [step.text for step in opinion.plan] or ["No action is proposed."]
    never = dict.fromkeys(text for cause in (opinion, *of_rules(both)) for text in cause.never)
    lines = ["A model's plan:", *steps, *(f"Never: {text}" for text in never)]
    if plan_of_rules and opinion not in both.causes:
        lines += ["The plan of the rules:", plan_of_rules]
    return "\n".join(lines)
