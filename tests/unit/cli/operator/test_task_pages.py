"""The blocks of commands in the manual's everyday pages, typed in their order against the app."""

import re
import shlex
from collections.abc import Callable
from pathlib import Path

import pytest
from fastapi.testclient import TestClient
from sqlalchemy import update
from typer.testing import CliRunner

from nanny_ops.cli.operator.main import app
from nanny_ops.cli.operator.patching import order
from nanny_ops.cli.operator.support import credential
from nanny_ops.control.db.tables.proxmox import guests
from tests.support.tree import ROOT
from tests.support.typed_command import said

Type = Callable[..., list[str]]


@pytest.fixture
def typed(fleet: TestClient, order_command: object, monkeypatch: pytest.MonkeyPatch) -> Type:
    """Return what types the commands of a section, answers yes, and returns what each has printed."""
    del order_command
    monkeypatch.setenv("NANNY_URL", "http://127.0.0.1")
    monkeypatch.setenv("NANNY_TOKEN", "unused")
    monkeypatch.setattr(credential, "AnnouncingClient", lambda *_, **__: order.connect())
    tag = update(guests).where(guests.c.vmid == 100).values(tags="db;test;web")
    fleet.app.state.control.database.write_now(lambda tx: tx.connection.execute(tag))

    def run(page: str, heading: str, *more: str) -> list[str]:
        section = (ROOT / "docs" / page).read_text().partition(f"# {heading}\n")[2]
        section = re.split(r"\n#+ ", section)[0]
        printed: list[str] = []
        for line in re.findall(r"(?m)^nanny-ops (.*)", "".join(re.findall(r"(?s)```sh\n(.*?)```", section))):
            words = [printed[-1] if word == "SCRIPT_ID" else word for word in shlex.split(line, comments=True)]
            done = CliRunner().invoke(app, [*words, *more], input="y\n", prog_name="nanny-ops")
            assert done.exit_code == 0, (line, done.output, done.exception)
            printed.append(" ".join(done.output.split()))
        return printed

    return run


def test_a_hold_is_added_listed_and_removed(typed: Type) -> None:
    _, listed, _ = typed("patching.md", "Hold a package")
    assert "frozen until the release" in listed
    assert "postgresql" not in said("hold list")


def test_a_hook_is_uploaded_and_added_to_a_schedule(
    typed: Type, fleet: TestClient, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    section = (ROOT / "docs/patching.md").read_text().partition("## Hooks\n")[2]
    script = re.findall(r"(?s)```sh\n(.*?)```", section)[0]
    (tmp_path / "no-import.sh").write_text(script)
    monkeypatch.chdir(tmp_path)
    script_id, _ = typed("patching.md", "Hooks")
    (hook,) = fleet.get("/api/schedules/shop").json()["policy"]["hooks"]
    assert (hook["stage"], hook["script_id"]) == ("pre", script_id)
    assert said(f"script show {script_id} --content").split() == script.split()


def test_the_preview_of_many_guests_places_no_order(typed: Type, fleet: TestClient) -> None:
    (preview,) = typed("reference/patches.md", "Selection")
    assert "web1" in preview
    assert fleet.get("/api/orders").json()["items"] == []


def test_a_schedule_begins_with_one_guest_and_is_widened(typed: Type) -> None:
    added, widened = typed("schedules.md", "Begin with one guest")
    assert "web1" in added
    assert "db1" not in added
    assert re.search("Now also patched: .*db1", widened)
    assert "without --unset" in CliRunner().invoke(app, ["schedule", "change", "weekly", "--all"]).stderr


def test_a_shared_window_gets_a_blackout_and_a_careful_schedule(typed: Type, fleet: TestClient) -> None:
    typed("schedules.md", "Windows and blackouts")
    assert "Stocktaking" in fleet.get("/api/windows/saturday").text
    policy = fleet.get("/api/schedules/web").json()["policy"]
    assert (policy["mode"], policy["protect"]) == ("apply", "prefer-snapshot")


def test_the_dry_run_of_many_guests_installs_nothing(typed: Type, fleet: TestClient) -> None:
    typed("patching.md", "Patch many guests", "--no-wait")  # no agent works here
    (rollout,) = fleet.get("/api/rollouts").json()["items"]
    assert rollout["request"]["policy"]["mode"] == "dry-run"


def test_a_schedule_gets_rings(typed: Type, fleet: TestClient) -> None:
    typed("schedules.md", "Rings and approval")
    assert len(fleet.get("/api/schedules/rings").json()["rings"]) == 3


def test_a_rollout_in_rings_is_planned_started_and_approved(typed: Type, fleet: TestClient) -> None:
    assert len(typed("reference/rollouts.md", "Rollouts: rings, versions and approvals")) == 3
    (rollout,) = fleet.get("/api/rollouts").json()["items"]
    assert (rollout["name"], len(rollout["approvals"])) == ("all guests", 1)
