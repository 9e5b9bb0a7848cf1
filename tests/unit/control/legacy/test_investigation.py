"""Steps and results in the form of older agents."""

import json

from nanny_ops.control.legacy.investigation import read_turn, write_step
from nanny_ops.protocol.diagnosis import DiagnosticCommand, DiagnosticStep, TraceRequest

TRACE = TraceRequest(name="block_latency", description='"); system("id')
STEP = DiagnosticStep(commands=[DiagnosticCommand(id="disk", command='df   "/srv/a b"')], ebpf_programs=[TRACE])


def test_a_shell_gets_only_canonical_text() -> None:
    written = write_step(STEP, strings=True)
    assert written["commands"] == ["df '/srv/a b'"]
    assert "system" not in repr(written)


def test_older_agents_get_a_script_that_exits_before_they_kill_it() -> None:
    asked = TraceRequest(name='a"%s', target="dns_latency", duration=3, description='"); x("')
    [request] = write_step(DiagnosticStep(ebpf_programs=[asked]), strings=True)["ebpf_programs"]
    assert (request.name, request.type, request.description, request.duration) == ("a__s", "bpftrace", "", 8)
    assert request.target.endswith("interval:s:3 { exit(); }\n")
    assert "IN_SCOPE" not in request.target


def test_turns_are_counted_unless_results_come_alone() -> None:
    results = '{"command_results": []}'
    conversations = (["Debian"], ["{}"], ["Debian", "prose"], ["Debian", results, results], [results])
    assert [read_turn(messages).number for messages in conversations] == [0, 0, 1, 2, None]


def test_results_get_the_id_of_their_command_and_a_status() -> None:
    cases = [
        ({"exit_code": 1, "error": "exit status 1"}, "exited"),
        ({"exit_code": 127}, "missing"),
        ({"output": "/bin/bash: line 1: df: command not found\n"}, "missing"),
        ({"exit_code": -1, "error": "signal: killed"}, "timeout"),
        ({"exit_code": 1, "error": "unsafe command"}, "failed"),
        ({"command": "of another step"}, "failed"),
    ]
    for fields, status in cases:
        sent = {"command_results": [{"id": "cmd_1", **fields}], "ebpf_results": [{"success": True, "event_count": 1}]}
        results = read_turn(["Debian"]).read_results(json.dumps(sent), STEP)
        assert [(result.id, result.status) for result in results.command_results] == [("disk", status)]
        assert not results.ebpf_results[0].success
