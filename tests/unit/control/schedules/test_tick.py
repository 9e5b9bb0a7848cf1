"""Ticks of several control planes."""

import asyncio
from collections.abc import Collection
from datetime import datetime, timedelta

import pytest
from structlog.testing import capture_logs

from nanny_ops.control.agents import query as query_service
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.schedules import reading as schedule_reading
from nanny_ops.control.schedules import tick as schedule_tick
from nanny_ops.control.schedules.store import schedule_store
from tests.unit.control.schedules.site import ScheduledFleet


async def test_two_control_planes_open_each_window_once(night: ScheduledFleet, now: datetime) -> None:
    night.add()
    night.add(name="db", select={"tags": ["db"]})
    other = Database(night.database.url)
    other.start()
    try:
        with capture_logs() as logged:
            for day in range(10):
                night.now = now + timedelta(days=day, hours=1)
                planes = (night.database, other)
                await asyncio.gather(*(schedule_tick.advance_schedules(plane, lambda: night.now) for plane in planes))
    finally:
        other.close()
    assert (night.told().count("opened"), night.events().count("created")) == (20, 2)
    assert not [line for line in logged if line["log_level"] == "error"]


async def test_a_damaged_schedule_does_not_hold_up_the_others(night: ScheduledFleet, now: datetime) -> None:
    key = night.add(name="db", select={"tags": ["db"]})
    night.add()
    night.database.write_now(lambda tx: schedule_store.change(tx, schedule_store.get(tx, key), request={}))
    with capture_logs() as logged:
        await schedule_tick.advance_schedules(night.database, lambda: now + timedelta(hours=1))
    assert (night.states(), [line["schedule"] for line in logged]) == (["open"], [key])


async def test_a_run_is_planned_with_the_answers_of_its_agents(
    night: ScheduledFleet, now: datetime, monkeypatch: pytest.MonkeyPatch
) -> None:
    def answer(tx: Tx, agent_ids: Collection[str], _about: str, _now: datetime) -> None:
        if "pve1" in agent_ids:
            night.report(name, tx, status="running")

    name = next(machine.name for machine in night.machines.values() if machine.tags == "web")
    night.add()
    night.report(name, status="stopped")
    night.now = now + timedelta(hours=1)
    night.database.write_now(lambda tx: agent_store.change(tx, "pve1", last_seen=night.now))
    monkeypatch.setattr(query_service, "ask", answer)
    monkeypatch.setattr(schedule_reading, "PATIENCE", 0.1)
    await schedule_tick.advance_schedules(night.database, lambda: night.now)
    assert name in night.targets(night.runs()[-1].rollout_id)
