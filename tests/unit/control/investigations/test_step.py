"""Steps on their way to an agent, and results on their way back."""

import json
from dataclasses import replace

import pytest

from nanny_ops.control.agents import policies
from nanny_ops.control.investigations.step import check_step, limit_results, read_results, with_omissions
from nanny_ops.errors import (
    ValidationFailed,
)
from nanny_ops.protocol.agents.policy import PolicyReport
from nanny_ops.protocol.diagnosis import CommandResult, DiagnosticCommand, DiagnosticStep, StepResults
from tests.fakes import model as fake
from tests.unit.control.investigations.site import AGENT, Model, Site


def step_of(*lines: str) -> DiagnosticStep:
    return DiagnosticStep(commands=[DiagnosticCommand(id=f"c{n}", command=line) for n, line in enumerate(lines)])


def test_a_model_sends_an_older_agent_only_to_known_hosts(site: Site) -> None:
    transcript = site.transcript(site.place())
    transcript.steps.append(check_step(transcript, step_of("ping -c 1 192.0.2.1"), "rules", site.now, uses_shell=True))
    lines = ["ping -c 2 192.0.2.1", "ping -c 1 192.0.2.66", "dig stolen.attacker.invalid"]
    checked = check_step(transcript, step_of(*lines), "model", site.now, uses_shell=True)
    assert [command.command for command in checked.permitted.commands] == lines[:1]
    assert ["not known to use" in result.error for result in checked.refused.command_results] == [True, True]


def test_only_the_rules_visit_pages(site: Site) -> None:
    transcript, step = site.transcript(site.place()), step_of("visit 127.0.0.1=http://localhost:80/cart")
    assert check_step(transcript, step, "rules", site.now, uses_shell=False).permitted
    refused = check_step(transcript, step, "model", site.now, uses_shell=False).refused
    assert "Only the rules" in refused.command_results[0].error


def test_results_are_those_of_the_step() -> None:
    sent = json.dumps({"command_results": [{"id": "c1", "command": "other"}, {"id": "extra", "command": "id"}]})
    results = read_results(sent, step_of("df", "uptime")).command_results
    assert [(result.command, result.status) for result in results] == [("df", "failed"), ("uptime", "exited")]
    with pytest.raises(ValidationFailed):
        read_results("prose", step_of("df"))


def test_the_longest_output_is_cut() -> None:
    results = StepResults(command_results=[CommandResult(id="", command="", output="x" * size) for size in (500, 10)])
    kept = limit_results(results, 100).command_results
    assert [(len(result.output), result.truncated) for result in kept] == [(90, True), (10, False)]


def test_a_model_gets_from_an_older_agent_nothing_that_needs_a_check_on_the_target(site: Site) -> None:
    transcript = site.transcript(site.place())
    safe = ["grep -r error /var/log", "ls /etc/nginx/*", "cat /etc/nginx/nginx.conf"]
    lines = [*safe, "cat /etc/nginx/ssl/*", "grep -r --include='*.key' . /etc/nginx", "awk 'BEGIN {for (;;) a[i++]}'"]
    for uses_shell, expected in ((True, safe), (False, lines)):
        checked = check_step(transcript, step_of(*lines), "model", site.now, uses_shell=uses_shell)
        assert [command.command for command in checked.permitted.commands] == expected


def test_a_filtered_output_says_so_behind_a_pipe() -> None:
    empty = CommandResult(id="c", command="", exit_code=1)
    lines = ["sudo nginx -T 2>&1 | grep body_size", "systemctl cat a | grep Env", "systemctl show a -p User", "df"]
    results = with_omissions(StepResults(command_results=[replace(empty, command=line) for line in lines]))
    assert [result.output[:26] for result in results.command_results] == [
        "[filtered: nginx omits eve",
        "[filtered: systemctl omits",
        "",
        "",
    ]


async def test_a_model_learns_the_folders_of_the_policy_and_may_read_them(site: Site) -> None:
    lines = ["cat /opt/app/docker-compose.yml", "cat /opt/other/docker-compose.yml", "nginx -T | grep body_size"]
    commands = [{"id": f"c{number}", "command": line} for number, line in enumerate(lines)]
    model = Model(fake.step(*commands), fake.resolution())
    site.configure(model)
    site.write(lambda tx: policies.ingest(tx, AGENT, PolicyReport(folders=["/opt/app"]), site.now))
    await site.run()
    assert '"readable_folders":["/opt/app"]' in model.prompts[0].messages[0].content
    assert [command.command for command in site.received[-1].commands] == [lines[0], lines[2]]
    for text in ("nanny-agent allow /opt/other", "[filtered: nginx omits"):
        assert text in model.prompts[1].messages[-1].content
