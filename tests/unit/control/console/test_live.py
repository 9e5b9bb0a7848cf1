"""The stream of changes."""

from dataclasses import replace
from datetime import datetime

import pytest
from fastapi.testclient import TestClient

from nanny_ops.control.accounts import audit
from nanny_ops.control.console import live
from nanny_ops.control.console.live import Watcher, read_changes
from tests.unit.control.cluster_site import PERSON, TEAM


async def test_a_change_is_announced_to_its_team_only(fleet: TestClient, now: datetime) -> None:
    control = fleet.app.state.control
    watcher = Watcher(control, (await read_changes(control)).position)
    own, foreign = (control.streams.open("", None, None) for _ in range(2))
    watcher.add(own, PERSON)
    watcher.add(foreign, replace(PERSON, roles={"other": "admin"}))
    await control.database.write(lambda tx: audit.note(tx, "script.add", "x", now, TEAM))
    await own.ready.wait()
    assert (len(own.waiting), len(foreign.waiting)) == (1, 0)
    control.phase = "draining"
    await watcher.task
    assert own.closed


async def test_all_pages_are_refreshed_together_without_a_change(
    fleet: TestClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(live, "REFRESH", 0)
    control = fleet.app.state.control
    watcher = Watcher(control, (await read_changes(control)).position)
    own, foreign = (control.streams.open("", None, None) for _ in range(2))
    watcher.add(own, PERSON)
    watcher.add(foreign, replace(PERSON, roles={"other": "admin"}))
    await own.ready.wait()
    assert b'"scope":"state"' in own.waiting[0][1]
    assert foreign.waiting == own.waiting
    control.phase = "draining"
    await watcher.task
