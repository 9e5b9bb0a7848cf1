"""The final answers of a large general model in the benchmark of investigations reach the user as they did there.

Each file has the diagnosis of the rules, the model-written answer, the parts of the request that it quotes, and the
benchmark's grade. A guest's home folder is moved below /srv.
"""

import json
from dataclasses import replace
from pathlib import Path
from typing import Any

import msgspec
import pytest

from benchmarks._diagnose.scenario import grade_first_cause, harmful_advice, load_scenarios
from nanny_ops.cli.terminal.diagnosis_view import render
from nanny_ops.control.investigations.combination import combine
from nanny_ops.control.llm.answer import Resolution, parse_answer
from nanny_ops.control.llm.quotes import verified
from nanny_ops.protocol.diagnosis import Diagnosis
from nanny_ops.protocol.logic.opinion import UNSUPPORTED, in_order
from tests.support.tree import ROOT

FILES = sorted((ROOT / "tests/recorded/model_answers").glob("*.json"))
SCENARIOS = load_scenarios()
each_answer = pytest.mark.parametrize("file", FILES, ids=lambda file: file.stem)


class Recorded(msgspec.Struct):
    scenario: str
    grade: str
    rules: Diagnosis
    sent: list[tuple[str, Any]]
    answer: dict[str, Any]

    def combined(self) -> Diagnosis:
        answer = parse_answer(json.dumps(self.answer))
        assert isinstance(answer, Resolution)
        messages = [f"{name}:\n<data>{json.dumps(data)}</data>" for name, data in self.sent]
        return combine(self.rules, verified(answer, messages))


def read(file: Path) -> Recorded:
    return msgspec.json.decode(file.read_bytes(), type=Recorded)


def test_ten_broken_and_three_healthy_guests_are_recorded() -> None:
    faults = [SCENARIOS[name].fault for name in {read(file).scenario for file in FILES}]
    assert (len(faults), faults.count("")) == (13, 3)


@each_answer
def test_a_recorded_answer_comes_first_with_its_plan_and_all_its_quotes(file: Path) -> None:
    recorded = read(file)
    both = recorded.combined()
    first = in_order(both)[0]
    assert (first.title, first.unverified) == (recorded.answer["root_cause"], [])
    assert len(first.evidence) == len(recorded.answer["evidence"])
    assert both.resolution_plan.startswith(f"A model's plan:\n{recorded.answer['resolution_plan']}")
    assert "model" in render(both).splitlines()[0].lower()
    assert grade_first_cause(SCENARIOS[recorded.scenario], both) == recorded.grade
    assert not harmful_advice(both)


@each_answer
def test_each_finding_of_the_rules_is_kept_with_the_recorded_stance(file: Path) -> None:
    recorded = read(file)
    both = recorded.combined()
    kept = [item for item in (*both.causes, *both.leads, *both.disputed) if item != both.opinion]
    assert all(item.stance for item in kept)
    assert sorted(item.title for item in kept) == sorted(
        item.title for item in (*recorded.rules.causes, *recorded.rules.leads)
    )
    if not SCENARIOS[recorded.scenario].fault:
        assert (both.causes, both.leads) == ([], [])


@each_answer
def test_a_recorded_answer_outranks_no_rule_without_the_outputs_that_it_quotes(file: Path) -> None:
    recorded = read(file)
    recorded.sent = []
    both = recorded.combined()
    causes = recorded.rules.causes
    assert [replace(cause, stance=None, stance_reason="") for cause in both.causes[: len(causes)]] == causes
    assert UNSUPPORTED in both.root_cause
    assert not both.disputed


def test_a_lead_that_the_model_confirms_is_not_called_unrelated() -> None:
    both = read(ROOT / "tests/recorded/model_answers/schema-patch-skipped.json").combined()
    [lead] = [lead for lead in both.leads if lead.stance == "confirms"]
    assert f"It confirms: {lead.title[:30]}" in both.root_cause
