"""The engine ends, is deterministic, and survives any output."""

import json

from nanny_ops.diagnosis import engine
from nanny_ops.diagnosis.rule import load_rules
from nanny_ops.protocol.diagnosis import Scope, StepResults
from tests.diagnosis_faults.replay import CONTAINER, replay


def test_question_keywords_alone_produce_no_cause() -> None:
    question = " ".join(sorted({word for rule in load_rules() for word in rule.words}))
    assert (
        replay(CONTAINER, {"resolv.conf": "nameserver 127.0.0.2", "^dns": "status: NOERROR"}, question=question).causes
        == []
    )


def test_a_misleading_question_does_not_change_the_cause() -> None:
    assert (
        replay("disk-full", question="The CPU is slow" + "!" * 100_000).diagnosis.causes
        == replay("disk-full").diagnosis.causes
    )


def test_the_same_history_gives_the_same_step() -> None:
    played = replay("disk-full")
    assert engine.next_step("Uploads fail", played.survey.scope, played.history[:2], load_rules()) == played.steps[2]


def test_an_agent_that_returns_nothing_gets_a_diagnosis() -> None:
    diagnosis = engine.next_step("", Scope(), [StepResults()] * engine.MAX_STEPS, load_rules())
    assert diagnosis.root_cause.startswith("Most checks could not run")
    assert (diagnosis.confidence, diagnosis.healthy) == ("Low", [])


def test_malformed_output_is_no_cause() -> None:
    for output in ("", "\x1b[2J\0", "[1]", '{"status": [], "pid": 1e999}', '[{"type": null}]', "[" * 5000, "9" * 5000):
        for scope in (Scope(), Scope(type="container", vmid=101), Scope(type="vm", vmid=101)):
            played = replay(CONTAINER, {"": output}, scope=scope)
            assert played.causes == []
            assert played.diagnosis.unchecked


def test_a_partial_result_has_what_is_known() -> None:
    played = replay("disk-full")
    diagnosis = engine.conclude("", played.survey.scope, played.history[:2], load_rules(), "Out of time.")
    assert (diagnosis.partial, diagnosis.causes[0].rule) == ("Out of time.", "disk-full")


def test_a_trace_is_requested_once_and_only_for_a_cause() -> None:
    for name, expected in (("open-files-exhausted", ["failed_syscalls"]), (CONTAINER, [])):
        assert [trace.name for step in replay(name).steps for trace in step.ebpf_programs] == expected


def test_measures_for_a_model_are_json() -> None:
    played = replay("disk-full")
    context = json.loads(json.dumps(engine.measures("", played.survey.scope, played.history, load_rules())))
    assert context["disk_space"][0]["largest"] == "/srv/log/debug.log"


def test_a_question_without_known_words_hides_no_fault() -> None:
    for name in ("loopback-only", "mount-missing", "port-filtered", "service-stopped", "named-job-failed"):
        assert replay(name).diagnosis.causes[0].title in replay(name, question="Hilfe!").diagnosis.root_cause
    # Every listening port is in use, so that rule can only answer a question.
    on_request = [rule.name for rule in load_rules() if rule.on_request and not rule.harmless]
    assert on_request == ["port-held", "dependencies-unmet"]  # apt takes seconds of CPU


def test_a_busy_process_is_only_a_lead_for_an_error_that_no_probe_has_seen() -> None:
    unseen = replay("cpu-loop", question="the website gives 502 since this morning").diagnosis
    assert unseen.causes == []
    assert ("cpu-loop", "Low") in [(lead.rule, lead.confidence) for lead in unseen.leads]
    slow = replay("cpu-loop", question="it is slow, and then gives 502").diagnosis
    assert [cause.rule for cause in slow.causes] == ["cpu-loop"]
