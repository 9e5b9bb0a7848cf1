"""A row of another team is nobody's business, and two names of one guest are two rows."""

from collections.abc import Iterable
from dataclasses import replace
from datetime import datetime
from typing import Any

import pytest
from sqlalchemy.exc import IntegrityError

from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.fleet.store import snapshot_store
from nanny_ops.control.fleet.store.snapshot_store import EXISTING_STATES, KEPT_STATE, Filter, Snapshot
from nanny_ops.control.orders.store import order_store
from nanny_ops.protocol.text.clock import from_micros
from tests.unit.control import cluster_site
from tests.unit.control.cluster_site import TEAM
from tests.unit.control.fleet.snapshot_site import OTHER_TEAM, Site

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


def ids(rows: Iterable[Snapshot]) -> set[str]:
    return {row.id for row in rows}


@pytest.mark.safeguard
def test_each_query_leaves_out_the_copies_of_other_guests_teams_kinds_and_tools(
    database: Database, now: datetime
) -> None:
    site = Site(database, now)
    site.add_other_team()
    site.add_twin()
    for prefix, kind in (("", "snapshot"), ("kept ", KEPT_STATE)):
        site.copy(f"{prefix}own", kind=kind, name="same")
        site.copy(f"{prefix}neighbour", 101, kind=kind, name="same", agent_id="a2")
        site.copy(f"{prefix}twin", kind=kind, name="same", scope="c2")
        site.copy(f"{prefix}stranger", kind=kind, name="same", scope="c3", team_id=OTHER_TEAM)
        site.copy(f"{prefix}foreign", kind=kind, state="foreign")
        site.copy(f"{prefix}removed", kind=kind, state="removed")
    site.copy("backup", kind="backup", name="same")

    def check(tx: Tx) -> None:
        def listed(**wanted: Any) -> set[str]:
            return ids(snapshot_store.page(tx, [TEAM], Filter(kind="snapshot", states=["kept"], **wanted), 99, 0)[0])

        assert ids(snapshot_store.managed(tx, "c1", 100)) == {"own", "kept own", "backup"}
        assert ids(snapshot_store.managed(tx, "c1", None)) >= {"own", "neighbour"}
        assert ids(snapshot_store.managed_of(tx, [("c1", 100), ("c2", 101)])["c1", 100]) == {"own"}
        assert ids(snapshot_store.of_guests(tx, "c1", [100])) == {"own", "foreign", "removed", "backup"}
        assert ids(snapshot_store.kept_states(tx, [TEAM], [100])) == {"kept own", "kept twin"}
        assert ids(snapshot_store.kept_states(tx, [OTHER_TEAM])) == {"kept stranger"}
        assert ids(snapshot_store.to_review(tx, now, 99)) == {
            f"kept {one}" for one in ("own", "neighbour", "twin", "stranger")
        }
        places = [("c1", 100, "snapshot"), ("c1", 101, "snapshot"), ("c2", 100, "snapshot"), ("c1", 100, "backup")]
        found = [snapshot_store.named(tx, *place, "same") for place in places]
        assert [row.id for row in found] == ["own", "neighbour", "twin", "backup"]
        guests = snapshot_store.guests_of(tx, found)
        assert [guests[place[:2]].id for place in places[:3]] == ["guest-100", "guest-101", "twin"]
        assert listed(guest_id="guest-100") == {"own"}
        assert listed(cluster="lab") == listed(cluster="c1") == {"own", "neighbour"}
        assert listed(agent_id="a2") == {"neighbour"}

    database.read_now(check)


@pytest.mark.safeguard
def test_the_row_of_a_copy_that_may_exist_is_never_deleted_for_its_age(database: Database, now: datetime) -> None:
    site = Site(database, now)
    for state in (*EXISTING_STATES, "gone", "removed"):
        site.copy(state, state=state)
    site.wait(days=400)
    site.copy("recent", state="gone")
    site.write(lambda tx: snapshot_store.delete_old(tx, site.now))
    assert ids(site.write(lambda tx: snapshot_store.of_guests(tx, "c1", [100]))) == {*EXISTING_STATES, "recent"}


@pytest.mark.safeguard
def test_only_a_task_of_the_same_team_and_guest_counts_as_the_maker_of_a_snapshot(
    database: Database, now: datetime
) -> None:
    site = Site(database, now)
    patch = site.operation(site.patch())
    for kind in ("rollback", "reboot"):
        site.write(lambda tx, kind=kind: order_store.add(tx, replace(patch, id=kind, kind=kind)))
    for asked, is_maker in (
        ((patch.id, TEAM, 100), True),
        (("rollback", TEAM, 100), True),
        (("reboot", TEAM, 100), False),
        ((patch.id, TEAM, 101), False),
        ((patch.id, OTHER_TEAM, 100), False),
        (("deleted", TEAM, 100), False),
    ):
        assert bool(site.write(lambda tx, asked=asked: snapshot_store.find_creating_patch(tx, *asked))) is is_maker
