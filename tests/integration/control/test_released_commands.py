"""``nanny-ops`` of each release works against today's control plane."""

import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from nanny_ops.client import Client
from nanny_ops.control.accounts.store.team_store import DEFAULT as TEAM
from nanny_ops.control.findings import store as finding_store
from nanny_ops.protocol.finding import TOPICS, FindingGap
from tests.support import released
from tests.support.processes import TIME_LIMIT
from tests.support.served_app import ServedApp, serve_app
from tests.unit.control import batch_site

#: The releases whose ``finding list`` asks what the checks could not know.
WITH_GAPS = list(released.RELEASED)[3:]
LAUNCH = "from nanny_ops.cli.launch import operator; operator()"


@pytest.fixture(scope="module")
def plane(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServedApp]:
    with serve_app(tmp_path_factory.mktemp("released") / "data") as served:
        batch_site.build(served.control.database, served.control.clock())
        yield served


@pytest.fixture
def token(plane: ServedApp, monkeypatch: pytest.MonkeyPatch) -> str:
    """A viewer's token, whose team has a gap of each kind, for an object named after that kind."""
    gaps = [FindingGap(team_id=TEAM, kind=kind, total=1, names=f"<{kind}>") for kind in TOPICS]
    # Stored gaps would be replaced by the control plane's next check.
    monkeypatch.setattr(finding_store, "gaps_of", lambda tx, teams: gaps)
    return plane.account("viewer").token


def run_released(
    version: str, tmp_path: Path, plane: ServedApp, token: str, *words: str
) -> "subprocess.CompletedProcess[str]":
    tree = released.extract(version, tmp_path / "source", "nanny_ops")
    env = {"PATH": os.defpath, "HOME": str(tmp_path), "NANNY_URL": plane.url, "NANNY_TOKEN": token}
    argv = [sys.executable, "-c", LAUNCH, *words]  # -c imports from the working directory
    done = subprocess.run(argv, cwd=tree, env=env, capture_output=True, text=True, timeout=TIME_LIMIT, check=False)
    assert done.returncode == 0, done.stderr
    return done


@pytest.mark.parametrize("version", list(released.RELEASED)[2:])
def test_a_released_schedule_change_keeps_what_it_does_not_know(version: str, plane: ServedApp, tmp_path: Path) -> None:
    token = plane.account("operator").token
    policy = {"run_updaters": True, "include_held": ["openssl"], "update_images": True}
    with Client(plane.url, token) as client:
        before = client.add_schedule({"name": "weekly", "time": "sat 02:00", "time_zone": "UTC", "policy": policy})
        try:
            run_released(version, tmp_path, plane, token, "schedule", "change", "weekly", "--description", "new")
            after = client.schedule("weekly")
        finally:
            client.remove_schedule("weekly")
    assert after.description == "new"
    assert after.policy == before.policy


@pytest.mark.parametrize("version", WITH_GAPS)
def test_a_released_finding_list_survives_gaps_of_all_kinds(
    version: str, plane: ServedApp, token: str, tmp_path: Path
) -> None:
    done = run_released(version, tmp_path, plane, token, "finding", "list")
    assert "<no_backup>" in done.stderr


def test_todays_client_gets_gaps_of_all_kinds(plane: ServedApp, token: str) -> None:
    with Client(plane.url, token) as client:
        assert [gap.kind for gap in client.finding_gaps()] == list(TOPICS)


def test_another_program_gets_gaps_of_all_kinds(plane: ServedApp, token: str) -> None:
    headers = {"Authorization": f"Bearer {token}", "User-Agent": "curl/8"}
    page = plane.http.get("/api/findings/unknown", headers=headers).json()
    assert [gap["kind"] for gap in page["items"]] == list(TOPICS)
