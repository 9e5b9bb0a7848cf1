"""The ticker expires what is due, and survives a database that does not answer."""

from datetime import timedelta
from pathlib import Path

import pytest
from prometheus_client import generate_latest
from structlog.testing import capture_logs

from nanny_ops.control import legacy, scheduler
from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.agents import duplicate as duplicate_service
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.app import make_state, prepare
from nanny_ops.control.fleet import rollup, series, usage
from nanny_ops.control.fleet.store import proxmox_store, usage_store
from nanny_ops.control.orders import lifecycle
from nanny_ops.control.orders.store import breaker_store, order_store
from nanny_ops.control.settings import Settings
from nanny_ops.protocol.text.clock import now
from tests.support.waiting import until_async
from tests.unit.control.sqlite_store import with_store


@pytest.mark.rows("F11")
async def test_an_overdue_order_expires_at_the_next_tick(tmp_path: Path) -> None:
    state = make_state(Settings(data_dir=with_store(tmp_path)))
    prepare(state.database)
    state.database.start()
    at = now() - timedelta(hours=1)
    row = agent_store.Agent("agent-1", team_store.DEFAULT, "pve1", "", "", "", "", "", "linux", [], "active", at)
    order = order_store.StoredOrder(
        "patch-1", team_store.DEFAULT, "agent-1", "patch", "pending", "host", {"mode": "apply", "timeout_seconds": 1},
        "user-1", at, at, at,
    )  # fmt: skip
    await state.database.write(lambda tx: agent_store.add(tx, row))
    await state.database.write(lambda tx: lifecycle.create(tx, order))
    ticker = scheduler.make(scheduler.Ticker(state.database, state.settings, state.counts, legacy.complete_confirmed))
    expire = ticker.get_jobs()[0].func
    await expire()
    found = await state.database.read(lambda tx: order_store.find(tx, "patch-1"))
    assert found is not None
    assert found.status == "expired"
    state.database.close()


async def test_a_tick_without_database_is_a_warning_not_a_crash(tmp_path: Path) -> None:
    state = make_state(Settings(data_dir=tmp_path))
    state.database.start()  # never migrated: no table is there
    ticker = scheduler.Ticker(state.database, state.settings, state.counts, legacy.complete_confirmed)
    with capture_logs() as logged:
        for job in scheduler.make(ticker).get_jobs():
            await job.func()
    state.database.close()
    assert ("warning", "tick failed") in {(entry["log_level"], entry["event"]) for entry in logged}
    assert ticker.schedule_pulse.last_beat is None


async def test_usage_is_rolled_up_and_silence_noted_by_the_tick(tmp_path: Path) -> None:
    state = make_state(Settings(data_dir=with_store(tmp_path)))
    prepare(state.database)
    state.database.start()
    at = now() - timedelta(hours=3)
    row = agent_store.Agent(
        "agent-1", team_store.DEFAULT, "pve1", "", "", "", "", "", "linux", [], "active", at, last_seen=at
    )
    node = proxmox_store.Node("n", team_store.DEFAULT, "agent-1", None, "pve1", "", 1, "", {}, "agent-1", at, at)
    body = series.pack(series.of_rows([("node/pve1", {"cpu": 0.5})], usage.COLUMNS))
    await state.database.write(lambda tx: agent_store.add(tx, row))
    await state.database.write(lambda tx: proxmox_store.put(tx, node, known=False))
    await state.database.write(lambda tx: usage.keep(tx, team_store.DEFAULT, "agent-1", "agent-1", at, body))
    for job in scheduler.make(
        scheduler.Ticker(state.database, state.settings, state.counts, legacy.complete_confirmed)
    ).get_jobs():
        await job.func()
    day = rollup.day_number(at)
    rolled = await state.database.read(lambda tx: usage_store.days(tx, "agent-1", {team_store.DEFAULT}, day))
    known = await state.database.read(lambda tx: proxmox_store.node(tx, "n", {team_store.DEFAULT}))
    assert set(rolled) == {"node/pve1"}
    assert known is not None
    assert known.unknown_since == at
    state.database.close()


async def test_tick_prunes_old_orders_and_exports_paused_nodes(tmp_path: Path) -> None:
    state = make_state(Settings(data_dir=with_store(tmp_path)))
    prepare(state.database)
    state.database.start()
    at = now() - timedelta(days=800)
    row = agent_store.Agent("agent-1", team_store.DEFAULT, "pve1", "", "", "", "", "", "linux", [], "active", at)
    old = order_store.StoredOrder(
        "patch-1", team_store.DEFAULT, "agent-1", "patch", "completed", "host", {"mode": "apply"}, "user-1", at, at, at,
        finished_at=at,
    )  # fmt: skip
    failing = breaker_store.Breaker("agent-1", team_store.DEFAULT, 3, "disk_full: r", now())
    printed = tmp_path / "results" / "patch-1" / "r" / "stdout"
    printed.parent.mkdir(parents=True)
    printed.write_text("printed")
    await state.database.write(lambda tx: (agent_store.add(tx, row), order_store.add(tx, old)))
    await state.database.write(lambda tx: breaker_store.put(tx, failing, known=False))
    await state.database.write(lambda tx: duplicate_service.flag(tx, "agent-1", duplicate_service.CLONED, now()))
    for job in scheduler.make(
        scheduler.Ticker(state.database, state.settings, state.counts, legacy.complete_confirmed)
    ).get_jobs()[:2]:
        await job.func()
    assert await state.database.read(lambda tx: order_store.find(tx, "patch-1")) is None
    assert not printed.parent.parent.exists()
    told = generate_latest(state.counts.registry).decode().splitlines()
    assert {'nanny_rows_pruned_total{what="operations"} 1.0', "nanny_nodes_resting 1.0"} <= set(told)
    assert "nanny_agents_duplicate 1.0" in told
    state.database.close()


async def test_schedules_are_swept_again_after_the_clock_was_set_back(tmp_path: Path) -> None:
    state = make_state(Settings(data_dir=with_store(tmp_path)))
    prepare(state.database)
    state.database.start()
    ticker = scheduler.Ticker(state.database, state.settings, state.counts, legacy.complete_confirmed)
    timers = scheduler.make(ticker)
    timers.start(paused=True)
    planned = {job.id: job.next_run_time for job in timers.get_jobs()}
    await scheduler.follow_clock(timers)
    assert {job.id: job.next_run_time for job in timers.get_jobs()} == planned

    for job in timers.get_jobs():  # as if they had been planned by a clock that was two hours ahead
        job.modify(next_run_time=job.next_run_time + timedelta(hours=2))
    timers.resume()
    await scheduler.follow_clock(timers)
    await until_async(lambda: ticker.schedule_pulse.last_beat is not None, "a sweep of the schedules")
    timers.shutdown(wait=False)
    await until_async(lambda: not timers.running, "the end of the timers")
    state.database.close()
