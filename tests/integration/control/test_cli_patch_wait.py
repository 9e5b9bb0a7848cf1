"""The exit codes of ``nanny-ops patch`` against a real control plane."""

import os
import shlex
import subprocess
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from unittest.mock import Mock

import httpx
import pytest
import typer

from nanny_ops.cli.operator.patching import patch_wait
from nanny_ops.errors import Unreachable
from tests.integration.control.conftest import Agent, Server
from tests.integration.control.listener import deliver
from tests.support.waiting import until

Enrol = Callable[..., Agent]


def run_quietly(server: Server, operator: httpx.Client, targets: str, ends: list[tuple[Agent, str]]) -> tuple[int, str]:
    """Patch targets whose agents report these outcomes."""
    line = f"{Path(sys.executable).parent}/nanny-ops patch {targets} --probe none --after-failure wait --yes --quiet"
    token = operator.headers["Authorization"].removeprefix("Bearer ")
    env = {"PATH": os.defpath, "NANNY_URL": server.url, "NANNY_TOKEN": token}

    def report(agent: Agent, outcome: str) -> None:
        address = f"/api/patches?agent_id={agent.id}&status=pending"
        until(lambda: bool(operator.get(address).json()["items"]))
        key = operator.get(address).json()["items"][0]["id"]
        deliver(agent, key, success=outcome == "ok", outcome=outcome, reason="Why.").raise_for_status()

    with ThreadPoolExecutor() as pool:
        reports = [pool.submit(report, *end) for end in ends]
        done = subprocess.run(shlex.split(line), env=env, capture_output=True, text=True, timeout=100, check=False)
    assert not any(item.exception() for item in reports), done
    return done.returncode, done.stdout + done.stderr


def test_successful_run_prints_nothing(server: Server, operator: httpx.Client, enrol: Enrol) -> None:
    assert run_quietly(server, operator, "timer", [(enrol("timer", platform="debian"), "ok")]) == (0, "")


def test_a_failed_run_has_the_code_of_its_outcome(server: Server, operator: httpx.Client, enrol: Enrol) -> None:
    code, text = run_quietly(server, operator, "cron", [(enrol("cron", platform="debian"), "partial")])
    assert (code, text.partition(":")[0]) == (13, "cron"), text


def test_an_empty_selection_fails(server: Server, operator: httpx.Client) -> None:
    code, text = run_quietly(server, operator, "--tag no-such", [])
    assert code != 0
    assert "No host or guest has the tag 'no-such'" in text


@pytest.mark.rows("F17")
def test_a_lost_agent_or_control_plane_is_an_unknown_end() -> None:
    assert [patch_wait.code_of(Mock(outcome="expired", started_at=at)) for at in (None, "2027")] == [10, 17]
    with pytest.raises(typer.Exit) as ended, patch_wait.report_if_interrupted("nanny-ops report"):
        raise Unreachable("Gone.")
    assert ended.value.exit_code == 17
