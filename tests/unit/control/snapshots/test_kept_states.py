"""The state from before a harmless downgrade stays for 14 days, and is no snapshot of a patch."""

from dataclasses import asdict, replace
from datetime import datetime
from typing import Any

import pytest

from nanny_ops.control.db.database import Database
from nanny_ops.control.fleet.store import snapshot_store
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.snapshots import prune, rollback
from nanny_ops.protocol.kept_state import LIFETIME, KeptState, method_of
from nanny_ops.protocol.prune import PruneRequest, PruneResult, Removal
from nanny_ops.protocol.snapshot import backup_name
from nanny_ops.protocol.text.clock import stamp
from tests.unit.control.cluster_site import PERSON
from tests.unit.control.fleet.snapshot_site import Site

pytestmark = pytest.mark.safeguard
SNAPSHOT, STREAM, BACKUP = "nanny-kept-1", "nanny-kept-1-zfs", "nas:backup/vzdump-lxc-100.tar.zst"
ALL = pytest.mark.parametrize("name", [SNAPSHOT, STREAM, BACKUP])


@pytest.fixture
def site(database: Database, now: datetime) -> Site:
    return Site(database, now)


def repaired(site: Site, name: str) -> KeptState:
    """End a patch with the snapshot nanny-1, which has kept a state before its downgrade."""
    base = "nanny-1" if name == STREAM else ""
    state = KeptState(name=name, method=method_of(name), before="downgrade", made_at=stamp(site.now), base=base)
    report = replace(site.report(name="nanny-1"), kept_states=[state])
    patch = site.operation(site.patch(100, told=report))
    site.write(lambda tx: patch_store.add_report(tx, patch, asdict(report)))
    return state


def later(site: Site, name: str, **time: float) -> None:
    site.wait(**time)
    site.lists(100, "nanny-1", *[name] * (name == SNAPSHOT))


def swept(site: Site) -> list[Any]:
    return site.write(lambda tx: prune.sweep(tx, site.now))


@ALL
def test_it_is_listed_with_its_commands_and_expiry(site: Site, name: str) -> None:
    state, expires_at = repaired(site, name), stamp(site.now + LIFETIME)
    site.write(lambda tx: snapshot_store.keep_of_order(tx, "patch-1"))
    later(site, name, days=1)
    row = site.one(kind="kept_state")
    assert (row.state, row.recovery, row.expires_at) == ("kept", state, expires_at)
    assert row.there is (True if name == SNAPSHOT else None)
    assert site.one(kind="snapshot").name == "nanny-1"
    assert "is a kept state" in site.write(lambda tx: rollback.preview(tx, PERSON, row.id, site.now)).refusal


@ALL
@pytest.mark.parametrize("limits", [{}, {"keep": 0}, {"older_than_hours": 0}])
def test_no_request_removes_it_early_nor_the_snapshot_of_a_stream(
    site: Site, name: str, limits: dict[str, int]
) -> None:
    repaired(site, name)
    later(site, name, days=13)
    request = PruneRequest(**limits)
    pruning, _ = site.write(lambda tx: prune.place(tx, PERSON, request, prune.Retention(1, 72), site.now))
    assert [order.snapshots for order in pruning.orders] == ([] if name == STREAM else [["nanny-1"]])


@ALL
def test_it_is_removed_after_its_time(site: Site, name: str) -> None:
    repaired(site, name)
    later(site, name, days=14)
    (order,) = swept(site)
    names = prune.KIND.to_response(order).snapshots
    assert names == ["nanny-1", backup_name(name) if name == BACKUP else name]
    result = PruneResult(outcome="ok", removals=[Removal(name=one, outcome="removed") for one in names])
    site.write(lambda tx: prune.KIND.on_result(tx, order, result, site.now))
    assert site.one(kind="kept_state").state == "removed"
