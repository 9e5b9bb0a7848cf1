"""A row of another team is nobody's business, and two names of one guest are two rows."""

from dataclasses import replace
from datetime import datetime

import pytest
from sqlalchemy.exc import IntegrityError

from nanny_ops.control.db.database import Database
from nanny_ops.control.fleet.store import snapshot_store
from nanny_ops.control.fleet.store.snapshot_store import Filter, Snapshot
from nanny_ops.protocol.text.clock import from_micros
from tests.unit.control import cluster_site
from tests.unit.control.cluster_site import TEAM

ROW = Snapshot(
    id="s1", team_id=TEAM, scope="c1", target="lxc:100", vmid=100, kind="snapshot", name="nanny-1", agent_id="a1",
    state="kept", state_at=from_micros(5), created_at=from_micros(5), expires_at=from_micros(9),
)  # fmt: skip


def test_rows_are_found_by_team_name_and_expiry(database: Database, now: datetime) -> None:
    cluster_site.build(database, now)
    strange = replace(ROW, id="s2", name="nanny-2", state="foreign")
    backup = replace(ROW, id="s3", name="x" * 512, kind="backup")
    for row in (ROW, strange, backup):
        database.write_now(lambda tx, row=row: snapshot_store.put(tx, row, known=False))
    with database.engine.connect():
        assert database.read_now(lambda tx: snapshot_store.find(tx, "s1", [TEAM])) == ROW
        assert database.read_now(lambda tx: snapshot_store.find(tx, "s1", ["team-9"])) is None
        assert database.read_now(lambda tx: snapshot_store.page(tx, ["team-9"], Filter(), 9, 0)) == ([], 0)
        assert database.read_now(lambda tx: snapshot_store.named(tx, "c1", 100, "snapshot", "nanny-2")) == strange
        expired = database.read_now(lambda tx: snapshot_store.to_review(tx, from_micros(9), 10))
        assert sorted(expired, key=lambda row: row.id) == [ROW, backup]
        assert database.read_now(lambda tx: snapshot_store.to_review(tx, from_micros(8), 10)) == []
        assert len(database.read_now(lambda tx: snapshot_store.page(tx, [TEAM], Filter(before=now), 9, 0))[0]) == 3
    with pytest.raises(IntegrityError):
        database.write_now(lambda tx: snapshot_store.put(tx, replace(ROW, id="s4"), known=False))
