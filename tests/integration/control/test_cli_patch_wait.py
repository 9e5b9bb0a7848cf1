"""Waiting for patches, and the timer unit that earlier releases documented."""

import os
import re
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

#: The command of a systemd unit, as the manual of earlier releases gave it.
UNIT = (
    "sh -c 'exec /usr/local/bin/nanny-ops patch run --tag web --careful --security-only "
    '--wait --quiet --expires-at "$(date -Iseconds -d 2hours)"\''
)
Enrol = Callable[..., Agent]


def run_unit(
    server: Server, operator: httpx.Client, targets: str, ends: list[tuple[Agent, str]], way: str = "--careful"
) -> tuple[int, str]:
    """Run the unit's command on other targets, whose agents report these outcomes."""
    line = UNIT.replace("/usr/local/bin", str(Path(sys.executable).parent)).replace("--tag web", targets)
    line = line.replace("--careful", way)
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
    assert done.stdout == ""
    return done.returncode, re.sub(r" \(patch-.*\)", "", done.stderr)


def test_successful_run_prints_nothing(server: Server, operator: httpx.Client, enrol: Enrol) -> None:
    ends = [(enrol("timer", platform="debian"), "ok")]
    assert run_unit(server, operator, "--agent timer", ends, "--apply") == (0, "")


def test_a_careful_run_without_protection_says_so(server: Server, operator: httpx.Client, enrol: Enrol) -> None:
    code, text = run_unit(server, operator, "--agent bare", [(enrol("bare", platform="debian"), "ok")])
    assert (code, text.partition("; ")[2]) == (0, "patched without a snapshot; not verified\n")


def test_batch_exit_code_is_that_of_the_worst_outcome(server: Server, operator: httpx.Client, enrol: Enrol) -> None:
    ends = [(enrol(f"cron-{outcome}", platform="debian"), outcome) for outcome in ("ok", "blocked", "partial")]
    code, text = run_unit(server, operator, '--kind host --name "cron-*"', ends, "--apply")
    assert (code, sorted(text.splitlines())) == (13, ["cron-blocked: blocked: Why.", "cron-partial: partial: Why."])


def test_empty_selection_exits_4(server: Server, operator: httpx.Client) -> None:
    said = "Warning: No host or guest has the tag 'no-such', so that selects nothing.\n"
    assert run_unit(server, operator, "--tag no-such", []) == (4, f"{said}No target matches the selection.\n")


@pytest.mark.rows("F17")
def test_a_lost_agent_or_control_plane_is_an_unknown_end() -> None:
    assert [patch_wait.code_of(Mock(outcome="expired", started_at=at)) for at in (None, "2027")] == [10, 17]
    with pytest.raises(typer.Exit) as ended:
        patch_wait.Waiter(Mock(wait=Mock(side_effect=Unreachable("Gone."))), True, False).for_order("patch-1", "web1")
    assert ended.value.exit_code == 17
