"""An agent that cannot read Proxmox VE, or lacks a privilege, is nowhere shown as healthy."""

import asyncio
import html
from dataclasses import asdict
from datetime import datetime, timedelta
from typing import Any

import pytest
from fastapi.testclient import TestClient

from nanny_ops.cli.operator.agents.agent import summary
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.snapshots import rollback
from nanny_ops.errors import Conflict
from nanny_ops.protocol.agents.policy import JOB_PRIVILEGES, JobToken, PolicyReport
from nanny_ops.protocol.text.clock import stamp

READ = {"section": "resources", "state": "ok"}
REFUSED = {"section": "resources", "state": "failed", "reason": "It does not accept the API token."}
DOWN = {"section": "resources", "state": "failed", "reason": "Connection refused."}
NO_AGENTS = {"section": "guest.agent", "object": "qemu/106", "state": "forbidden", "privilege": "VM.Monitor"}
ALL = JobToken(state="known", privileges={"/vms": [], "/vms/100": list(JOB_PRIVILEGES)})
FEW = JobToken(state="known", privileges={"/vms": [name for name in JOB_PRIVILEGES if name != "VM.Snapshot"]})
JOIN = "nanny-agent join"


def report(fleet: TestClient, at: datetime, facts: list[dict[str, str]], **policy: Any) -> dict[str, Any]:
    control = fleet.app.state.control
    control.clock = lambda: at
    control.database.write_now(lambda tx: agent_store.change(tx, "a1", last_seen=at))
    fleet.post("/api/proxmox/inventory", json={"at": stamp(at), "node": "pve1", "facts": facts}).raise_for_status()
    fleet.post(
        "/api/agent-policy", json=asdict(PolicyReport(**{"job_token": ALL, "surplus_privileges": []} | policy))
    ).raise_for_status()
    return dict(fleet.get("/api/agents/a1").json())


@pytest.mark.parametrize(
    ("facts", "policy", "text", "command"),
    [
        ([], {"proxmox_error": "There is no API token."}, "cannot read Proxmox VE. There is no API token.", JOIN),
        ([REFUSED], {}, "does not accept the API token", JOIN),
        ([DOWN], {}, "Connection refused", "systemctl restart pvedaemon pveproxy"),
        ([READ, NO_AGENTS], {}, "lacks VM.Monitor, so the systems", JOIN),
        ([READ], {"job_token": JobToken(state="missing")}, "no API token for jobs", JOIN),
        ([READ], {"job_token": FEW}, "lacks VM.Snapshot", JOIN),
    ],
)
def test_agent_with_a_problem_is_shown_as_limited_with_cause_and_fix(
    console: TestClient, fleet: TestClient, now: datetime, facts: Any, policy: Any, text: str, command: str
) -> None:
    shown = summary(report(fleet, now + timedelta(seconds=1), facts, **policy))
    assert shown["state"].startswith("limited")
    pages = [html.unescape(console.get(f"/console{path}").text) for path in ("", "/agents/a1", "/agents")]
    for place in (" ".join(shown["problems"]), *pages[:2]):
        assert text in place
        assert command in place
    for page in pages[1:]:
        assert 'warn">limited<' in page
        assert ">healthy<" not in page


def test_resolved_or_intentional_conditions_are_not_agent_problems(fleet: TestClient, now: datetime) -> None:
    assert report(fleet, now + timedelta(seconds=1), [READ, NO_AGENTS])["problems"]
    assert report(fleet, now + timedelta(seconds=2), [READ])["problems"] == []
    only_reports = {"modes": ["dry-run"], "job_token": JobToken(state="missing")}
    assert summary(report(fleet, now + timedelta(seconds=3), [READ], **only_reports))["state"] == "healthy"


def test_the_control_plane_refuses_changes_of_a_read_only_host(fleet: TestClient, now: datetime) -> None:
    report(fleet, now, [READ], read_only=["host"])
    for path, body in (("patches", {"mode": "apply"}), ("reboots", {})):
        assert "changes of the target host" in fleet.post(f"/api/{path}", json={"agent_id": "a1", **body}).text
    for body in ({"mode": "dry-run"}, {"mode": "apply", "vmid": 100}):
        assert fleet.post("/api/patches", json={"agent_id": "a1", **body}).status_code == 201


def test_an_agent_that_reports_without_its_stream_is_limited(
    console: TestClient, fleet: TestClient, now: datetime
) -> None:
    control = fleet.app.state.control

    def state_after(minutes: int) -> str:
        at = now + timedelta(minutes=minutes)
        asyncio.run(control.presence.round(control.database, control.streams, lambda: at))
        return str(summary(report(fleet, at, [READ]))["state"]).partition(",")[0]

    control.presence.attempted.add("a1")  # its stream opens, but its subscription never arrives
    assert state_after(1) == "healthy"
    control.presence.attempted.add("a1")
    assert state_after(5) == "limited"
    assert "lacks its event stream" in console.get("/console").text
    stream = control.streams.open("", "a1", None)
    control.streams.bind(stream, "a1", "a1", ())
    assert [state_after(6), state_after(12)] == ["healthy", "healthy"]
    control.streams.forget(stream)
    assert [state_after(14), state_after(16)] == ["healthy", "limited"]


@pytest.mark.parametrize(
    ("reported", "named"),
    [(["VM.Monitor"], "has VM.Monitor,"), (None, None), ([], None)],
)
def test_the_agents_page_names_surplus_privileges(
    console: TestClient, fleet: TestClient, now: datetime, reported: list[str] | None, named: str | None
) -> None:
    facts = [READ, {"section": "guest.backup", "state": "ok"}]
    assert report(fleet, now + timedelta(seconds=1), facts, surplus_privileges=reported)["problems"] == []
    page = console.get("/console/agents/a1").text
    assert named in page if named else 'id="surplus"' not in page


def test_the_teams_with_agents_are_listed_once(fleet: TestClient) -> None:
    team_id = fleet.get("/api/agents/a1").json()["team_id"]
    assert fleet.app.state.control.database.read_now(agent_store.list_teams).count(team_id) == 1


def test_the_control_plane_refuses_a_rollback_that_the_policy_forbids(fleet: TestClient, now: datetime) -> None:
    def require() -> None:
        database.read_now(lambda tx: rollback._require_allowed(tx, agent_store.find(tx, "a1"), 100, now))

    database = fleet.app.state.control.database
    report(fleet, now, [READ], operations=["patch"])
    require()
    report(fleet, now, [READ], operations=["patch"], ordered_rollbacks=False)
    with pytest.raises(Conflict, match="does not allow rollbacks on request"):
        require()
