"""What ``schedule runs`` calls a night with a rollback."""

import json
from contextlib import nullcontext
from dataclasses import replace
from typing import Any
from unittest.mock import Mock

import pytest
from typer.testing import CliRunner

from nanny_ops.cli.operator.maintenance import maintenance_view
from nanny_ops.cli.operator.schedules import schedule
from nanny_ops.client import Client
from nanny_ops.errors import NotFound
from nanny_ops.protocol.report import WorkReport
from nanny_ops.protocol.schedule import ScheduleRun

START = "2027-01-02T02:00:00+00:00"
RUN = ScheduleRun(
    id="occurrence-1", schedule_id="s", trigger="window", start=START, end=START, state="closed", reason="",
    rollout_id="rollout-1", maintenance_id="", result="partial", troubles=["2 rolled back"],
)  # fmt: skip
REPORT = WorkReport(
    id=RUN.id, team_id="t", name="week", started_at=START, title="week: 2 rolled back, 3 patched", severity="failure",
    headline="2 rolled back, 3 patched", lead="", sections=[], targets=[],
)  # fmt: skip


@pytest.fixture
def client(monkeypatch: pytest.MonkeyPatch) -> Any:
    client = Mock(spec=Client)
    client.schedule_runs.return_value = [RUN]
    client.report.return_value = REPORT
    monkeypatch.setattr(schedule, "connect", lambda: nullcontext(client))
    return client


def runs(*options: str) -> str:
    return CliRunner().invoke(schedule.app, ["runs", "week", *options], catch_exceptions=False).stdout


@pytest.mark.usefixtures("client")
def test_a_partial_run_has_the_counts_of_its_report() -> None:
    assert "  2 rolled back, 3 patched" in runs("--wide")


def test_a_partial_run_is_listed_without_its_report_too(client: Any) -> None:
    client.report.side_effect = NotFound("There is no such report.")
    assert "2 rolled back" in runs("--wide")


def test_programs_still_read_partial(client: Any) -> None:
    assert json.loads(runs("--json"))[0]["result"] == "partial"
    client.report.assert_not_called()


@pytest.mark.parametrize("needs_attention", [True, False])
def test_watched_maintenance_says_last_whether_something_needs_attention(
    client: Any, monkeypatch: pytest.MonkeyPatch, needs_attention: bool
) -> None:
    client.run_schedule.return_value.last_run = replace(RUN, rollout_id="", maintenance_id="maintenance-1")
    client.report.return_value = Mock(needs_attention=needs_attention)
    monkeypatch.setattr(maintenance_view, "follow", Mock())
    done = CliRunner().invoke(schedule.app, "run week --watch", catch_exceptions=False)
    assert done.exit_code == (1 if needs_attention else 0)
    assert "Report: nanny-ops report occurrence-1" in done.stdout
    assert done.output.splitlines()[-1].startswith("Something needs attention.") == needs_attention
