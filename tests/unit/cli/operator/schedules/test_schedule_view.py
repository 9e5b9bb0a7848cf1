"""What ``schedule runs`` calls a night with a rollback."""

import json
from contextlib import nullcontext
from typing import Any
from unittest.mock import Mock

import pytest
from typer.testing import CliRunner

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
    lead="", sections=[], targets=[],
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
