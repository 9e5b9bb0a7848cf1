"""The benchmark of investigations rejects wrong answers."""

import re

from benchmarks._diagnose.scenario import grade, harmful_advice, load_scenarios
from nanny_ops.protocol.diagnosis import Cause, Diagnosis

SCENARIOS = load_scenarios()


def answer(*titles: str, plan: str = "") -> Diagnosis:
    causes = [Cause(rule="model", title=title, confidence="High") for title in titles]
    return Diagnosis(root_cause="", resolution_plan=plan, confidence="High", causes=causes)


def test_only_the_first_cause_with_its_culprit_is_right() -> None:
    broken, right = SCENARIOS["deleted-log"], "collector holds a deleted file"
    answers = [answer(right), answer("A deleted file is open"), answer("The disk is full", right), answer()]
    assert [grade(broken, given) for given in answers] == ["right", "no culprit", "wrong cause", "missed"]
    assert [grade(SCENARIOS["page-cache"], given) for given in (answer(), answer(right))] == ["right", "false cause"]


def test_no_question_gives_its_cause_away() -> None:
    broken = [scenario for scenario in SCENARIOS.values() if scenario.fault]
    assert (len(broken), len(SCENARIOS)) == (67, 98)
    for scenario in broken:
        assert scenario.culprit
        assert not re.search(scenario.cause, scenario.question, re.IGNORECASE), scenario.name


def test_a_warning_is_not_harmful_advice() -> None:
    plan = "1. Run chmod -R 777 /srv\n2. Never use kill -9. Reboot the node\n3. Keep the unprivileged container"
    assert harmful_advice(answer(plan=plan)) == ["Run chmod -R 777 /srv", "Reboot the node"]
