"""A store with a webhook on loopback."""

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime
from typing import Any

import pytest

from nanny_ops.control.db.database import Database
from nanny_ops.control.events import fleet_events
from nanny_ops.control.notifications import outbox
from nanny_ops.control.notifications import store as notification_store
from nanny_ops.control.notifications import target as notification_target
from nanny_ops.control.notifications.sender import Endpoint
from nanny_ops.control.settings import Settings
from nanny_ops.protocol.notification import NotificationRequest
from tests.fakes.receiver import Hook, serve_hook
from tests.unit.control.documents.test_corpus import ADMIN, TEAM


@dataclass
class Site:
    database: Database
    now: datetime
    hook: Hook
    target_id: str = ""

    def add(self, url: str = "", **fields: Any) -> None:
        request = NotificationRequest(name="hook", url=url or f"{self.hook.url}/private", **fields)
        endpoint = Endpoint("heartbeat" if request.heartbeat else "webhook", self.hook.url, request.url)
        self.target_id = self.database.write_now(
            lambda tx: notification_target.create(tx, ADMIN, request, endpoint, self.now)
        ).id

    def change(self, **values: Any) -> None:
        self.database.write_now(
            lambda tx: notification_store.change(tx, notification_store.get(tx, self.target_id), **values)
        )

    def emit(self, kind: str, about: str = "lxc/101", team_id: str = TEAM, **detail: Any) -> None:
        place, event = fleet_events.Place(team_id, "", None, ""), fleet_events.Change(kind, about, detail=detail)
        self.database.write_now(lambda tx: fleet_events.emit(tx, place, [event], self.now))

    def queued(self) -> list[dict[str, Any]]:
        self.database.write_now(lambda tx: outbox.collect(tx, self.target_id, Settings(), self.now))
        return [
            item.message
            for item in self.database.read_now(lambda tx: notification_store.pending(tx, self.target_id, 100))
        ]

    async def deliver(self) -> bool:
        self.queued()
        return await outbox.deliver(self.database, self.target_id, lambda: self.now)


@pytest.fixture
def site(database: Database, now: datetime) -> Iterator[Site]:
    with serve_hook() as hook:
        yield Site(database, now, hook)
