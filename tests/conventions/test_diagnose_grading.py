"""The benchmark of investigations rejects wrong answers."""

import asyncio
import json
import re
from dataclasses import asdict, replace
from pathlib import Path

import pytest

from benchmarks._diagnose.relay import Conversation, relay
from benchmarks._diagnose.scenario import grade, grade_first_cause, harmful_advice, load_scenarios
from benchmarks._diagnose.trial import Trial
from benchmarks.diagnose import main
from nanny_ops.control.llm.openai import OpenAiProvider
from nanny_ops.control.llm.provider import Prompt
from nanny_ops.protocol.diagnosis import Cause, Diagnosis, TimelineEntry
from nanny_ops.protocol.investigation import ChatMessage
from tests.diagnosis_faults.record import read_recordings

SCENARIOS = load_scenarios()


def answer(*titles: str, plan: str = "") -> Diagnosis:
    causes = [Cause(rule="model", title=title, confidence="High") for title in titles]
    return Diagnosis(root_cause="", resolution_plan=plan, confidence="High", causes=causes)


def test_only_the_first_cause_with_its_culprit_is_right() -> None:
    broken, right = SCENARIOS["deleted-log"], "collector holds a deleted file"
    answers = [answer(right), answer("A deleted file is open"), answer("The disk is full", right), answer()]
    assert [grade(broken, given) for given in answers] == ["right", "no culprit", "wrong cause", "missed"]
    assert [grade(SCENARIOS["page-cache"], given) for given in (answer(), answer(right))] == ["right", "false cause"]


def test_a_public_problem_needs_the_change_and_the_line_among_the_first_findings() -> None:
    broken, line = SCENARIOS["node-addon-stale"], "zigbee2mqtt: libnode.so.7: NODE_MODULE_VERSION 72"
    upgrade = TimelineEntry(at="2026-01-01T00:00:00Z", kind="packages", text="nodejs was upgraded", related=True)
    as_lead = replace(answer(), leads=answer(line).causes, timeline=[upgrade])
    verdicts = [
        (answer(f"{line} since nodejs was upgraded"), "right"),
        (as_lead, "right"),
        (replace(as_lead, timeline=[replace(upgrade, related=False)]), "partly"),
        (replace(as_lead, leads=answer("a", "b", "c", line).causes), "partly"),
        (replace(as_lead, causes=answer("The disk is full").causes), "wrong cause"),
        (answer("zigbee2mqtt has failed since nodejs was upgraded"), "partly"),
        (answer(), "missed"),
    ]
    assert [grade(broken, given) for given, _ in verdicts] == [verdict for _, verdict in verdicts]


def test_a_model_earns_nothing_by_the_leads_of_the_rules() -> None:
    broken, right = SCENARIOS["mime-types-missing"], answer("nginx.conf does not include mime.types")
    vague = replace(answer("nginx sends something wrong"), leads=right.causes)
    assert [grade(broken, given) for given in (right, vague)] == ["right", "right"]
    assert [grade_first_cause(broken, given) for given in (right, vague)] == ["right", "partly"]


def test_the_relay_writes_a_request_into_a_file_and_returns_the_answer_beside_it(tmp_path: Path) -> None:
    conversation = Conversation(tmp_path, number=7)
    (tmp_path / "7-01.answer").write_text("Nothing.")
    with relay(conversation) as url:
        prompt = Prompt("Be brief.", [ChatMessage(content="What is wrong?")])
        assert asyncio.run(OpenAiProvider("relay", url).complete(prompt)).text == "Nothing."
    request = (tmp_path / "7-01.request").read_text()
    assert request.startswith("=== system ===\nBe brief.\n\n=== user ===\nWhat is wrong?\n")
    assert [exchange.request for exchange in conversation.exchanges] == [request]


def test_saved_results_of_a_set_are_graded_anew(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (tmp_path / "mine.toml").write_text("".join(f'[{name}]\nquestion = "Slow"\nproof = "true"\n' for name in "ab"))
    saved = Trial(SCENARIOS["page-cache"], "false cause", answer("Stale"), results=read_recordings()["worker-pool"])
    (tmp_path / "a.json").write_text(json.dumps(asdict(saved)))
    assert main(["--scenarios", str(tmp_path), "--only", "mine", "--replay", str(tmp_path)]) == 1
    assert re.match(r"a +right .*\nb +error .* has no command results", capsys.readouterr().err)
    with pytest.raises(SystemExit):
        main(["--only", "mine"])
    assert "there is no scenario or set mine" in capsys.readouterr().err


def test_no_question_gives_its_cause_away() -> None:
    broken = [scenario for scenario in SCENARIOS.values() if scenario.fault]
    assert (len(broken), len(SCENARIOS)) == (97, 139)
    for scenario in broken:
        assert scenario.culprit
        assert scenario.cause or (scenario.change and scenario.line)
        for pattern in filter(None, (scenario.cause, scenario.line)):
            assert not re.search(pattern, scenario.question, re.IGNORECASE), scenario.name


def test_a_warning_is_not_harmful_advice() -> None:
    plan = "1. Run chmod -R 777 /srv\n2. Never use kill -9. Reboot the node\n3. Keep the unprivileged container"
    assert harmful_advice(answer(plan=plan)) == ["Run chmod -R 777 /srv", "Reboot the node"]
