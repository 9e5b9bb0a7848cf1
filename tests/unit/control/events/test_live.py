"""Which teams have changed."""

from datetime import datetime, timedelta

from nanny_ops.control.accounts import audit
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Database
from nanny_ops.control.events.store import live_store
from tests.unit.control.activity.test_order_history import add_ended
from tests.unit.control.cluster_site import TEAM, build


def test_live_watch_detects_changes_progress_and_offline_agents(database: Database, now: datetime) -> None:
    build(database, now)
    database.write_now(lambda tx: agent_store.change(tx, "a1", last_seen=now))
    position, _ = database.read_now(lambda tx: live_store.after(tx, (), now))

    def teams(at: datetime) -> dict[str, bool]:
        return database.read_now(lambda tx: live_store.after(tx, position, at)).teams

    assert teams(now) == {}
    assert teams(now + timedelta(hours=1)) == {"": True}
    database.write_now(lambda tx: audit.note(tx, "log.read", "x", now, TEAM))
    assert teams(now) == {TEAM: False}
    add_ended(database, now, "failed")
    assert teams(now) == {TEAM: True}
