"""Which snapshots and rollbacks a release upgrade concerns."""

from datetime import datetime, timedelta

import pytest

from nanny_ops.control.db.database import Database
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patch_records.release_upgrade import rollback_undoes_upgrade, upgrade_keeps_snapshot
from tests.unit.control.cluster_site import TEAM
from tests.unit.control.fleet.snapshot_site import OTHER_TEAM, Site
from tests.unit.control.rollouts.stored_run import Orders

pytestmark = pytest.mark.safeguard
UPGRADE = {"release_upgrade": {"to": "13"}}


def test_only_an_upgrade_keeps_its_snapshot_and_only_for_its_ordered_time(
    monkeypatch: pytest.MonkeyPatch, now: datetime
) -> None:
    orders = Orders(monkeypatch, now)
    orders.add("upgrade", request=UPGRADE)
    orders.add("short", request=UPGRADE | {"snapshot_max_age_hours": 0})
    orders.add("long", request=UPGRADE | {"snapshot_max_age_hours": 999})
    orders.add("check", kind="readiness", request=UPGRADE)
    orders.add("patch")
    for days, keeping in ((0, ["upgrade", "long"]), (14, ["long"])):
        keys = (*orders.by_id, "deleted", None)
        assert [key for key in keys if upgrade_keeps_snapshot(None, key, now - timedelta(days=days), now)] == keeping


def test_a_rollback_undoes_only_a_later_upgrade_that_may_have_changed_its_own_guest(
    database: Database, now: datetime
) -> None:
    site = Site(database, now)

    def end(seconds: int, verdict: dict | None, **terms: object) -> None:
        key, at = site.patch(status="running", **terms), now + timedelta(seconds=seconds)
        site.write(lambda tx: order_store.change(tx, key, status="failed", finished_at=at, verdict=verdict))

    def undoes(team_id: str = TEAM, scope: str = "c1", target: str = "lxc:100") -> bool:
        return site.write(lambda tx: rollback_undoes_upgrade(tx, team_id, scope, target, now))

    end(-1, {"changed": True}, **UPGRADE)
    end(1, {"changed": True})
    end(2, {"changed": False}, **UPGRADE)
    assert not undoes()
    end(3, None, **UPGRADE)
    assert [undoes(), undoes(OTHER_TEAM), undoes(scope="c2"), undoes(target="lxc:101")] == [True, False, False, False]
