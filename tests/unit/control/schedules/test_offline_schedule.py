"""Orders that agents hold: signed ahead, placed under the same ID, or reported afterwards."""

import json
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from typing import Any

import msgspec
import pytest

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.schedules import offline_schedule, schedule_service
from nanny_ops.control.scripts.signing import load_signer
from nanny_ops.errors import NotFound
from nanny_ops.protocol.agents.offline_schedule import OfflineStart
from nanny_ops.protocol.patch import PatchRecord
from tests.unit.control.cluster_site import TEAM
from tests.unit.control.schedules.site import HOUR, ScheduledFleet

AGENT = HostAgent("pve1", TEAM, "pve1")
START = OfflineStart(claim="c", started_at="2026-01-31T03:00:10Z")


def issue(night: ScheduledFleet, folder: Path, agent: HostAgent = AGENT) -> list[dict[str, Any]]:
    signed = night.database.write_now(lambda tx: offline_schedule.issue(tx, agent, load_signer(folder), night.now))
    return json.loads(signed.document)["occurrences"]


@pytest.mark.safeguard
def test_held_orders_keep_their_ids_and_members_of_services_stay_in_the_rollout(
    night: ScheduledFleet, tmp_path: Path
) -> None:
    night.add(offline=True, select={}, all=True)
    held = issue(night, tmp_path)
    assert [len(item["orders"]) for item in held] == [2] * 7
    assert held[0]["orders"][0]["expires_at"] == "2026-01-31T04:50:00.000Z"
    night.run()
    assert sorted(night.begun()) == ["db1", "web1", "web2"]
    assert {order["id"] for order in held[0]["orders"]} < {job.order.id for job in night.jobs}
    assert [*night.targets(night.runs()[0].rollout_id)] == ["db1"]


def test_pause_withdraws_offline_orders_and_lets_running_ones_finish(night: ScheduledFleet, tmp_path: Path) -> None:
    night.add(offline=True)
    issue(night, tmp_path)
    night.machines["web1"].seconds = 3 * HOUR
    night.run()
    version = night.database.read_now(lambda tx: offline_schedule.version(tx, AGENT, night.now))
    night.call(schedule_service.pause, "web", "")
    assert version != night.database.read_now(lambda tx: offline_schedule.version(tx, AGENT, night.now))
    night.run(3 * HOUR)
    assert (issue(night, tmp_path), night.told()[-2:]) == ([], ["overrun", "closed"])


@pytest.mark.parametrize(("hours", "state"), [(2, "open"), (9, "offline")])
def test_offline_run_is_adopted_after_an_outage_and_not_repeated(
    night: ScheduledFleet, tmp_path: Path, hours: int, state: str
) -> None:
    night.add(offline=True)
    key = issue(night, tmp_path)[0]["orders"][0]["id"]
    night.now += timedelta(hours=hours)
    with pytest.raises(NotFound):
        night.database.write_now(lambda tx: offline_schedule.adopt(tx, replace(AGENT, id="x"), key, START, night.now))
    for _ in range(2):
        assert night.database.write_now(lambda tx: offline_schedule.adopt(tx, AGENT, key, START, night.now)).lease == 1
    night.run(60)
    assert night.states() == [state]
    assert night.told().count("ran_offline") == 1
    assert "web1" not in night.begun()


@pytest.mark.parametrize("version", ["0.9.0", ""])
def test_only_a_current_agent_holds_orders(night: ScheduledFleet, tmp_path: Path, version: str) -> None:
    night.add(offline=True)
    assert issue(night, tmp_path)
    before = night.database.read_now(lambda tx: offline_schedule.version(tx, AGENT, night.now))
    night.database.write_now(lambda tx: agent_store.change(tx, AGENT.id, version=version))
    assert before != night.database.read_now(lambda tx: offline_schedule.version(tx, AGENT, night.now))
    assert issue(night, tmp_path) == []


def test_an_excluded_guest_leaves_the_copy_of_its_agent(night: ScheduledFleet, tmp_path: Path) -> None:
    night.add(offline=True)
    excluded = f"lxc:{night.machines['web1'].vmid}"
    assert excluded in [order["target"] for order in issue(night, tmp_path)[0]["orders"]]
    version = night.database.read_now(lambda tx: offline_schedule.version(tx, AGENT, night.now))
    night.report("web1", tags="web;no-patch")
    assert version != night.database.read_now(lambda tx: offline_schedule.version(tx, AGENT, night.now))
    assert excluded not in [order["target"] for held in issue(night, tmp_path) for order in held["orders"]]


@pytest.mark.safeguard
def test_cluster_nodes_get_no_offline_orders_and_take_turns(night: ScheduledFleet, tmp_path: Path) -> None:
    night.add_cluster("pair", ["left", "right"], {"app": ""})
    night.add(offline=True, select={"kinds": ["host"]})
    holders = [name for name in ("pve1", "left", "right") if issue(night, tmp_path, HostAgent(name, TEAM, name))]
    night.run(2 * HOUR)
    first, second = (job for job in night.jobs if job.machine.name != "pve1")
    assert first.end <= second.start
    assert holders == ["pve1"]


@pytest.mark.parametrize("saves", [True, False])
def test_an_offline_order_saves_packages_as_its_schedule_does(
    night: ScheduledFleet, tmp_path: Path, saves: bool
) -> None:
    night.add(offline=True, policy={"mode": "apply", "probes": [{"kind": "services"}], "save_packages": saves})
    assert msgspec.convert(issue(night, tmp_path)[0]["orders"][0], PatchRecord).saves_packages is saves
