"""The end of a join says that all is well only if it is."""

from dataclasses import replace
from functools import partial
from itertools import chain, count, repeat

import pytest

from nanny_ops.cli.node.join.first_updates import faults_of, follow
from nanny_ops.protocol.agents.enrollment import AgentProblem
from nanny_ops.protocol.agents.join import FirstCheck, JoinedAgent, JoinProgress

NAMES = dict.fromkeys(("last_seen", "version", "platform", "kernel_version"), "")
AGENT = JoinedAgent(
    agent_id="a1", hostname="pve1", status="active", health_status="healthy", node="pve1", settled=True, **NAMES
)
WAITING = FirstCheck(name="web\x1b1", node="pve1", vmid=101, state="waiting", pending=None, security=None, why="")
CHECKED = replace(WAITING, state="pending", pending=4, security=1)


def followed(*states: tuple[JoinedAgent, FirstCheck], nodes: tuple[str, ...] = ("pve1",)) -> bool:
    answers = (JoinProgress(agents=[agent], checks=[check]) for agent, check in chain(states, repeat(states[-1])))
    faults = partial(faults_of, agent_id="a1", nodes=nodes)
    return follow(lambda: next(answers), faults, 30, partial(next, count(step=10)), lambda _: None)


def test_each_check_is_printed_when_it_ends(capsys: pytest.CaptureFixture[str]) -> None:
    assert followed((replace(AGENT, node="", settled=False), WAITING), (AGENT, WAITING), (AGENT, CHECKED))
    said = capsys.readouterr().out
    assert said.count("4 updates, 1 for security") == 1
    assert "\x1b" not in said


def test_slow_checks_are_left_to_the_console(capsys: pytest.CaptureFixture[str]) -> None:
    assert followed((AGENT, WAITING))
    assert "1 more update check is pending" in capsys.readouterr().out


def test_minor_problems_count_as_faults_only_on_request() -> None:
    agent = replace(AGENT, problems=[AgentProblem(text="It lacks Sys.Modify.", command="", minor=True)])
    found = JoinProgress(agents=[agent], checks=[])
    assert [len(faults_of(found, "a1", ["pve1"], minor=minor)) for minor in (True, False)] == [1, 0]


def test_agent_problem_or_unreported_node_fails_the_first_check(capsys: pytest.CaptureFixture[str]) -> None:
    assert not followed((replace(AGENT, problems=[AgentProblem(text="It is blind.", command="mend")]), CHECKED))
    assert not followed((AGENT, CHECKED), nodes=("pve1", "pve2"))
    said = capsys.readouterr().out
    assert "pve1: It is blind. Run this on its node: mend" in said
    assert "pve2: Its agent has not" in said
