"""A model's answer comes first if its evidence is verified, and nothing that the rules have found is lost."""

from typing import Any

import pytest

from nanny_ops.cli.terminal.diagnosis_view import render
from nanny_ops.control.investigations.action import proposed_actions
from nanny_ops.control.investigations.combination import combine
from nanny_ops.control.llm.answer import parse_answer
from nanny_ops.control.llm.quotes import verified
from nanny_ops.protocol.diagnosis import Cause, Diagnosis, PlanStep
from nanny_ops.protocol.logic.opinion import UNSUPPORTED
from tests.fakes.model import resolution

QUOTE = "no servers could be reached"
PRUNE = PlanStep(text="Prune.", action="patch")
FULL = Cause(rule="full", title="Full", confidence="High", plan=[PRUNE], never=["Delete backups."])
LEAD = Cause(rule="lead", title="A line", confidence="Low")
FOUND = Diagnosis(root_cause="Full.", resolution_plan="Prune.", confidence="High", causes=[FULL], leads=[LEAD])
NOTHING = Diagnosis(root_cause="No cause found.", resolution_plan="Try later.", confidence="Low", leads=[LEAD])


def answer(rules: Diagnosis, text: str = "DNS.", stances: dict[str, str] | None = None, **fields: Any) -> Diagnosis:
    reviews = [{"id": key, "stance": stance, "reason": "It is so"} for key, stance in (stances or {}).items()]
    parsed = parse_answer(resolution(text, **{"evidence": [QUOTE], "reviews": reviews, **fields}))
    return combine(rules, verified(parsed, [f'log:\n<data>"dig: {QUOTE}"</data>']))


@pytest.mark.parametrize(
    ("stances", "order", "rest"),
    [
        ({"C1": "confirms"}, ["model", "full"], ""),
        ({"c1": "explains", "C7": "disputes"}, ["model", "full"], ""),
        ({"C1": "disputes"}, ["model"], " The rules found: Full. The model disputes this: It is so."),
        ({}, ["model", "full"], " The rules found: Full."),
    ],
)
def test_a_verified_answer_goes_before_a_more_confident_rule(
    stances: dict[str, str], order: list[str], rest: str
) -> None:
    both = answer(FOUND, stances=stances, confidence="Low")
    assert ([cause.rule for cause in both.causes], both.root_cause) == (order, f"A model says: DNS.{rest}")
    assert (both.resolution_plan.splitlines()[:2], both.confidence) == (["A model's plan:", "Rotate it."], "Low")
    assert render(both).startswith(f"Cause (model, low confidence)\n  DNS.\n  Evidence: {QUOTE}\n")
    assert ("this: It is so." in render(both)) == bool(stances)


def test_a_disputed_cause_is_kept_and_proposes_nothing() -> None:
    both = answer(FOUND, stances={"C1": "disputes"})
    assert ([cause.rule for cause in both.disputed], proposed_actions(both)) == (["full"], [])
    assert "Found by the rules, disputed by the model\n  Full\n" in render(both)


@pytest.mark.parametrize("found", [True, False])
def test_without_verified_evidence_the_rules_stay_first(found: bool) -> None:
    both = answer(FOUND, stances={"C1": "disputes", "L1": "disputes"}, evidence=["dig has timed out"], found=found)
    assert (both.causes[0].rule, both.resolution_plan, both.disputed, len(both.leads)) == ("full", "Prune.", [], 1)
    assert both.root_cause.startswith("Full. A model ")
    assert both.root_cause.endswith(f"DNS. {UNSUPPORTED} It disputes: Full.")
    shown = render(both)
    assert "Evidence:" not in shown
    assert "Not found in the outputs: dig has timed out" in shown
    assert "It does not outrank the rules." in shown


def test_an_answer_in_the_former_format_leads_where_the_rules_have_no_cause() -> None:
    assert combine(NOTHING, parse_answer(resolution("DNS."))).root_cause == f"A model says: DNS. {UNSUPPORTED}"


@pytest.mark.parametrize("stance", ["explains", "disputes"])
def test_nothing_is_wrong_is_an_answer(stance: str) -> None:
    both = answer(NOTHING, "Nothing is wrong.", {"L1": stance}, found=False, resolution_plan="Check the backup.")
    assert (both.root_cause, both.causes, both.leads) == ("A model finds no cause: Nothing is wrong.", [], [])
    assert render(both).splitlines()[:4] == [
        "No cause (model, high confidence)",
        "  Nothing is wrong.",
        f"  Evidence: {QUOTE}",
        "  Plan:     Check the backup.",
    ]


def test_a_cause_that_the_model_passes_over_keeps_its_plan() -> None:
    both = answer(FOUND, "All is well.", found=False)
    assert both.root_cause == "A model finds no cause: All is well. The rules found: Full."
    assert both.causes == [FULL]
    assert both.resolution_plan.endswith("The plan of the rules:\nPrune.")


@pytest.mark.parametrize("found", [True, False])
def test_the_warnings_are_in_the_plan_that_older_agents_print(found: bool) -> None:
    both = answer(FOUND, resolution_plan="chmod 777 /srv", found=found)
    assert "chmod 777 /srv\nNever: Run chmod 777.\nNever: Delete backups." in both.resolution_plan
    assert "Avoid:    Do not run chmod 777." in render(both)
