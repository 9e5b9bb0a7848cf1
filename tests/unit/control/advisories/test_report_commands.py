"""The commands of docs/cves.md, and the report in the API, the console and the overview."""

import re
from datetime import timedelta
from pathlib import Path

from fastapi.testclient import TestClient

from nanny_ops.control.db.tables.advisory import exposures
from nanny_ops.errors import SettingsError, ValidationFailed
from tests.support.operator_client import place_patch, sign_in_as
from tests.support.tree import ROOT
from tests.unit.control.advisories.site import package, put_packages
from tests.unit.control.advisories.test_commands import HOLE, Run, mirror, run

__all__ = ["mirror", "run"]


def test_the_commands_of_the_manual(run: Run, tmp_path: Path) -> None:
    run("enable")
    lines = re.findall(r"^nanny-ops cve (report[^#\n]*)", (ROOT / "docs" / "cves.md").read_text(), re.MULTILINE)
    results = [run(line) for line in lines]
    assert [result.exception for result in results] == [None] * 4
    assert all(f"{HOLE} web1 openssh open" in " ".join(result.stdout.split()) for result in results[:2])
    assert HOLE in (tmp_path / "report.html").read_text()
    assert "target_unscheduled" in (tmp_path / "report.csv").read_text()
    for wrong, kind in (
        ("--output a.pdf", SettingsError),
        ("--output no/a.csv", SettingsError),
        ("--since x", ValidationFailed),
    ):
        assert isinstance(run(f"report {wrong}").exception, kind)


def test_a_viewer_sees_what_is_overdue_and_gets_the_report(run: Run, fleet: TestClient) -> None:
    run("enable")
    control = fleet.app.state.control
    earlier = exposures.update().values(fixable_at=control.clock() - timedelta(days=8))
    control.database.write_now(lambda tx: tx.connection.execute(earlier))
    titles = [item["title"] for item in fleet.get("/api/overview").json()["attention"]]
    assert {"1 CVE is overdue", "1 exploited CVE is open"} <= set(titles)
    assert 'nanny_cves_overdue{team="default"} 1.0' in fleet.get("/api/cve-metrics").text
    viewer = sign_in_as(fleet, "viewer")
    assert f"{HOLE} on 1 host or guest" in viewer.get("/console").text
    for query in ("status=overdue", "format=html", "format=csv"):
        assert HOLE in viewer.get(f"/console/cve-report?{query}").text
    assert viewer.get("/console/cve-report?target_id=none").status_code == 404


def test_a_fix_that_a_check_has_found_was_installed_outside(run: Run, fleet: TestClient) -> None:
    run("enable")
    control, order_id = fleet.app.state.control, place_patch(fleet)
    new = package("openssh-server", "1:9.2p1-2+deb12u3", "openssh")
    control.database.write_now(lambda tx: put_packages(tx, "web1", [new], control.clock(), order_id=order_id))
    run("refresh")
    (record,) = fleet.get("/api/cve-report").json()["records"]
    assert (record["status"], record["order_id"], record["installed_outside"]) == ("fixed", order_id, True)


def test_only_a_schedule_that_installs_counts(fleet: TestClient) -> None:
    def unscheduled() -> int:
        return int(fleet.get("/api/cve-report").json()["summary"]["unscheduled"])

    def add(mode: str, day: str) -> str:
        window = {"name": mode, "cron": f"0 2 * * {day}", "duration_seconds": 3600, "time_zone": "UTC"}
        fleet.post("/api/windows", json=window).raise_for_status()
        body = {"name": mode, "window": mode, "select": {"vmids": [100]}, "policy": {"mode": mode}}
        return str(fleet.post("/api/schedules", json=body).raise_for_status().json()["id"])

    total = unscheduled()
    add("dry-run", "mon")
    assert unscheduled() == total
    key = add("apply", "sat")
    assert unscheduled() == total - 1
    fleet.post(f"/api/schedules/{key}/pause", json={}).raise_for_status()
    assert unscheduled() == total
