"""Which problems become messages, how often, and for whom."""

import asyncio
import shutil
from datetime import timedelta

import pytest

from nanny_ops.control.db import storage_fault
from nanny_ops.control.notifications import outbox
from nanny_ops.control.notifications import store as notification_store
from nanny_ops.control.notifications import target as notification_target
from tests.fakes.receiver import serve_hook
from tests.unit.control.installation.conftest import Forgotten


def add(home: Forgotten, name: str, url: str) -> str:
    return home.api.post("/api/notifications", json={"name": name, "url": url}).raise_for_status().json()["id"]


def queued(home: Forgotten, key: str) -> list[str]:
    home.database.write_now(lambda tx: outbox.collect(tx, key, home.control.settings, home.now))
    return [one.message["title"] for one in home.database.read_now(lambda tx: notification_store.pending(tx, key, 9))]


def test_silent_agents_are_announced_together_and_once(home: Forgotten) -> None:
    ids = home.ids

    def outage() -> list[list[str]]:
        home.ids = {}
        told = [home.later(minutes=minutes) for minutes in (10, 10, 30, 6000)]
        home.ids = ids
        return told

    assert outage() == [[], [], ["agent_silent"], []]
    home.later(hours=1)
    assert outage() == [[], [], [], []]
    home.later(days=2)
    assert outage() == [[], [], ["agent_silent"], []]


def test_a_failing_destination_is_told_to_the_others(home: Forgotten) -> None:
    with serve_hook() as hook:
        broken, other = add(home, "broken", hook.url), add(home, "other", hook.url)
        home.database.write_now(lambda tx: notification_target.record_test(tx, broken, "Refused.", home.now))
        assert [home.later(minutes=1), home.later(hours=1)] == [[], ["destination_fails"]]
        assert queued(home, other) == ["Notification broken cannot deliver its messages"]
        assert queued(home, broken) == []
        home.follow("destination_fails", "notification change", hook.url)
        home.follow("destination_fails", "notification test")
        assert home.problems() == {}
        # A pause that began while the clock was a year ahead holds nothing back.
        ahead = home.now + timedelta(days=365)
        home.database.write_now(
            lambda tx: notification_store.change(tx, notification_store.get(tx, other), not_before=ahead)
        )
        assert asyncio.run(outbox.deliver(home.database, other, home.control.clock))


def test_a_filling_disk_is_announced_at_each_stage(home: Forgotten, monkeypatch: pytest.MonkeyPatch) -> None:
    for mib, told in ((2000, []), (1000, ["disk_filling"]), (900, []), (100, ["disk_filling"])):
        monkeypatch.setattr(shutil, "disk_usage", lambda _path, mib=mib: (8 << 30, 0, mib << 20))
        assert home.later(hours=1) == told
    with serve_hook() as hook:
        key = add(home, "hook", hook.url)
        monkeypatch.setattr(storage_fault, "of_directory", lambda _path: storage_fault.FULL)
        for _ in range(2):
            asyncio.run(home.watch.tick())
        assert (len(hook.posts), queued(home, key)) == (1, [])
