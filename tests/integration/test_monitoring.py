"""The shipped alert rules and the queries of the dashboard, evaluated by Prometheus' own promtool."""

import json
import re
import shutil
import subprocess
from pathlib import Path

import pytest
from fastapi.testclient import TestClient

from nanny_ops.protocol.condition import WORDS
from tests.support.tree import ROOT

pytestmark = pytest.mark.skipif(not shutil.which("promtool"), reason="promtool of the package prometheus is missing")
ALERTS, DASHBOARD = (ROOT / "packaging/monitoring" / name for name in ("alerts.yml", "dashboard.json"))


def promtool(*argv: str | Path, text: str = "") -> None:
    done = subprocess.run(["promtool", *argv], input=text, text=True, capture_output=True, timeout=100)
    assert done.returncode == 0, done.stdout + done.stderr


def test_the_metrics_are_valid_and_are_those_that_are_queried(fleet: TestClient, tmp_path: Path) -> None:
    fleet.post("/api/rollouts", json={"policy": {"mode": "apply"}, "all": True}).raise_for_status()
    exported = fleet.get("/api/rollouts/metrics").text
    promtool("check", "metrics", text=exported)
    of_guests = fleet.get("/api/upkeep/metrics").text
    promtool("check", "metrics", text=of_guests)
    queried = set(re.findall(r"nanny_\w+", ALERTS.read_text() + DASHBOARD.read_text()))
    assert queried - set(re.findall(r"TYPE (\w+)", of_guests)) == set(re.findall(r"TYPE (\w+)", exported))
    panels = json.loads(DASHBOARD.read_text().replace("$__range", "7d"))["panels"]
    queries = enumerate(target["expr"] for panel in panels for target in panel["targets"])
    rules = [{"record": f"query{number}", "expr": query} for number, query in queries]
    (tmp_path / "rules.yml").write_text(json.dumps({"groups": [{"name": "dashboard", "rules": rules}]}))
    promtool("check", "rules", tmp_path / "rules.yml", ALERTS)


@pytest.mark.parametrize(
    ("alert", "series", "hourly", "firing"),
    [
        *(
            ("NannyNeedsAttention", f'nanny_condition{{state="{state}"}}', "1 _", {0: int(state != "works"), 1: 0})
            for state in WORDS
        ),
        ("NannyFailureWithoutCause", "nanny_failure_without_cause", "0 1 0", {0: 0, 1: 1, 2: 0}),
        ("NannyRolloutHalted", "nanny_rollout_halted", "0 1 0", {0: 0, 1: 1, 2: 0}),
        ("NannyMaintenanceHalted", "nanny_maintenance_halted", "0 1 0", {0: 0, 1: 1, 2: 0}),
        ("NannyApprovalPending", 'nanny_rollouts{state="awaiting_approval"}', "1+0x5", {3: 0, 5: 1}),
        ("NannyWindowMissed", "nanny_schedule_missed_total", "2 2 _x30 3+0x20", {1: 0, 33: 1, 50: 0}),
        ("NannyWindowMissed", "nanny_schedule_missed_total", "0 _ 1", {0: 0, 2: 1}),
        ("NannyScheduleOverdue", "nanny_schedule_next_timestamp_seconds", "3600+0x2", {1: 0, 2: 1}),
        ("NannyControlPlaneDown", 'up{job="nanny-ops-rollouts"}', "1 1 0 0", {1: 0, 3: 1}),
    ],
)
def test_an_alert_fires_only_when_it_should(
    tmp_path: Path, alert: str, series: str, hourly: str, firing: dict[int, int]
) -> None:
    query = f'count(ALERTS{{alertname="{alert}",alertstate="firing"}}) or vector(0)'
    checks = [
        {"expr": query, "eval_time": f"{hour}h", "exp_samples": [{"labels": "{}", "value": value}]}
        for hour, value in firing.items()
    ]
    case = {"interval": "1h", "input_series": [{"series": series, "values": hourly}], "promql_expr_test": checks}
    (tmp_path / "test.yml").write_text(
        json.dumps({"rule_files": [str(ALERTS)], "evaluation_interval": "1h", "tests": [case]})
    )
    promtool("test", "rules", tmp_path / "test.yml")
