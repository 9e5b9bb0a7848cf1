"""Reads that consoles share."""

import asyncio
from datetime import datetime

import pytest
from fastapi.testclient import TestClient

from nanny_ops.control.accounts import audit
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.console import shared_read
from nanny_ops.control.console.page import Visit


async def test_a_result_is_shared_within_a_team_until_a_change(
    fleet: TestClient, now: datetime, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(shared_read, "CACHE_SECONDS", 100)
    control = fleet.app.state.control

    async def read(team: str) -> object:
        visit = Visit(None, Person("u", "", "", False, {team: "viewer"}), control, now)
        return await shared_read.read(visit, "test", lambda _: object())

    first, second, foreign = await asyncio.gather(read("a"), read("a"), read("b"))
    assert first is second is not foreign
    await control.database.write(lambda tx: audit.note(tx, "revoke", "x", now, "a"))
    assert await read("a") is not first
