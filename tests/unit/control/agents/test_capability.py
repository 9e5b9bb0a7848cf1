"""Which agents get which tasks: at the request, at the lease, in a scan and in a run."""

from dataclasses import replace
from datetime import datetime
from typing import Any

import pytest
from fastapi.testclient import TestClient
from hypothesis import given
from hypothesis import strategies as st

from nanny_ops import __version__
from nanny_ops.control.agents import capability
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Database
from nanny_ops.control.update_status import scheduled_scan
from nanny_ops.errors import Conflict
from nanny_ops.protocol.agents.version import MIN_AGENT, is_below_minimum, release_of
from nanny_ops.protocol.patch_order import Hook, PatchOptions
from nanny_ops.protocol.probe import Probe
from nanny_ops.protocol.text.clock import EPOCH
from tests.fakes.packaged_fleet import PackagedFleet

AGENT = Agent("agent-1", "team", "pve1", "", "", __version__, "", "", "", [], "active", EPOCH)
NANNYAGENT = replace(AGENT, dialect="nannyagent", version="0.0.15")
PATCH = {"agent_id": "a1", "vmid": 100, "mode": "apply"}
START = {"state": "running", "claim": "c"}


def change(fleet: TestClient, **values: Any) -> None:
    fleet.app.state.control.database.write_now(lambda tx: agent_store.change(tx, "a1", **values))


@given(st.integers(0, 200), st.integers(0, 200), st.sampled_from(["", ".0", ".12", ".0rc1", ".1+local"]))
def test_versions_are_compared_as_numbers(major: int, minor: int, rest: str) -> None:
    assert is_below_minimum(f"{major}.{minor}{rest}") is ((major, minor) < MIN_AGENT)


def test_the_own_agent_is_not_below_the_minimum() -> None:
    assert release_of(__version__) >= MIN_AGENT


@pytest.mark.parametrize("version", [__version__, "1.0.0", "", "dev"])
def test_an_agent_that_is_not_known_to_be_older_gets_every_kind(version: str) -> None:
    assert capability.kinds(replace(AGENT, version=version)) == capability.ALL_KINDS


def test_an_outdated_agent_gets_only_its_update_and_nannyagent_keeps_its_work() -> None:
    def allowed(agent: Agent) -> set[str]:
        return {kind for kind in capability.ALL_KINDS if not capability.refusal(agent, kind)}

    assert allowed(replace(AGENT, version="0.9.9")) == {"update"}
    assert allowed(NANNYAGENT) == {"patch", "reboot", "investigation"}


@pytest.mark.parametrize(
    "asked",
    [
        {"protect": "prefer-snapshot"},
        {"hooks": [Hook(stage="pre", script_id="x")]},
        {"probes": [Probe(kind="services")]},
        {"bake_seconds": 5},
        {"rehearse": True},
        {"start_stopped": True},
    ],
)
def test_nannyagent_is_refused_a_step_that_it_would_leave_out(asked: dict[str, Any]) -> None:
    capability.require_options(NANNYAGENT, PatchOptions(dist_upgrade=True), "lxc:100")
    capability.require_options(AGENT, PatchOptions(**asked), "qemu:100")
    with pytest.raises(Conflict, match="NannyAgent on pve1 cannot patch with") as refused:
        capability.require_options(NANNYAGENT, PatchOptions(**asked), "lxc:100")
    assert refused.value.details["options"] == [*asked]


@pytest.mark.safeguard
def test_a_request_for_an_outdated_agent_is_refused_with_the_upgrade(fleet: TestClient) -> None:
    change(fleet, version="0.9.0")
    for path, body in (
        ("patches", PATCH),
        ("reboots", {"agent_id": "a1", "vmid": 100}),
        ("investigations", {"agent_id": "a1", "issue": "It is slow."}),
    ):
        answer = fleet.post(f"/api/{path}", json=body)
        assert answer.status_code == 409, path
        assert "is outdated" in answer.text
        assert "nanny-ops join" in answer.text


@pytest.mark.safeguard
@pytest.mark.parametrize(("version", "proceeds"), [("0.9.0", False), (__version__, True)])
def test_a_task_waits_for_the_version_and_is_then_decided(fleet: TestClient, version: str, proceeds: bool) -> None:
    change(fleet, version="")
    key = fleet.post("/api/patches", json=PATCH).json()["id"]
    assert "has not reported its version" in fleet.post(f"/api/operations/{key}/ack", json=START).text
    change(fleet, version=version)
    assert fleet.post(f"/api/operations/{key}/ack", json=START).json()["proceed"] is proceeds
    assert ("is outdated" in fleet.get(f"/api/patches/{key}").json()["reason"]) is not proceeds


def test_an_outdated_agent_keeps_the_task_that_it_has_begun(fleet: TestClient) -> None:
    key = fleet.post("/api/patches", json=PATCH).json()["id"]
    fleet.post(f"/api/operations/{key}/ack", json=START).raise_for_status()
    change(fleet, version="0.9.0")
    assert fleet.post(f"/api/operations/{key}/ack", json=START).json()["proceed"]


@pytest.mark.parametrize(("version", "is_due"), [("0.9.0", False), ("", True), (__version__, True)])
def test_the_first_scan_is_due_unless_the_agent_is_outdated(
    fleet: TestClient, now: datetime, version: str, is_due: bool
) -> None:
    change(fleet, version=version, last_seen=now, created_at=now)
    database = fleet.app.state.control.database
    due = database.read_now(lambda tx: scheduled_scan.find_due(tx, scheduled_scan.NEW * 24, now, of_new=True))
    assert ("a1" in {target.agent.id for target in due}) is is_due


@pytest.mark.safeguard
@pytest.mark.parametrize("outdated", [["pve2"], ["pve1", "pve2"]])
def test_a_run_that_skips_the_guests_of_an_outdated_agent_needs_attention(
    database: Database, now: datetime, outdated: list[str]
) -> None:
    sim = PackagedFleet(database, now, {name: ["libssl"] for name in ("test", "shop", "wiki", "db")})
    sim.schedule()
    sim.publish("libssl")
    database.write_now(lambda tx: [agent_store.change(tx, node, version="0.9.0") for node in outdated])
    sim.run(8 * 86400)
    assert {sim.machines[name].node for name in sim.begun()} == {"pve1", "pve2"} - set(outdated)
    report = sim.last_report()
    assert report.needs_attention
    assert "is outdated" in str(report.summary)
