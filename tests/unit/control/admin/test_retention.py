"""What is old goes, what is young stays."""

from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from sqlalchemy import insert

from nanny_ops.control.accounts.store import team_store, user_store
from nanny_ops.control.admin import retention
from nanny_ops.control.agents import enrollment
from nanny_ops.control.agents.store import enrollment_store
from nanny_ops.control.db.database import DELETE_BATCH, Database, Tx
from nanny_ops.control.db.tables.core import events as event_table
from nanny_ops.control.events.store import event_store
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.orders.store import order_store, retention_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.orders.store.output_store import Outputs
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.patching import kind as patch_kind
from nanny_ops.control.settings import Settings
from nanny_ops.control.update_status import package
from nanny_ops.protocol.agents.enrollment import DeviceAuthStart
from nanny_ops.protocol.operation import ENDED, Status
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.text.clock import TICK, stamp
from tests.unit.control import cluster_site
from tests.unit.control.cost import cost_of


def test_old_events_codes_and_tokens_are_dropped(database: Database, now: datetime) -> None:
    def fill(tx: Tx) -> str:
        for age in (0, 31):
            at = now - timedelta(days=age)
            event_store.log(
                tx, team_id=team_store.DEFAULT, topic="t", subject="s", kind="create", payload={"age": age}, at=at
            )
            user_store.revoke_token(tx, f"jti-{age}", at + TICK)
        return enrollment.start(tx, DeviceAuthStart(), "192.0.2.1", "", now - timedelta(days=2)).user_code

    old_code = database.write_now(fill)
    database.write_now(lambda tx: retention.delete_old(tx, Settings(), now))
    kept = database.read_now(lambda tx: [event.payload["age"] for event in event_store.after(tx, 0, 10)])
    assert kept == [0]
    assert database.read_now(lambda tx: enrollment_store.code_by_user(tx, old_code)) is None
    assert database.read_now(lambda tx: user_store.is_revoked(tx, "jti-0"))
    assert not database.read_now(lambda tx: user_store.is_revoked(tx, "jti-31"))


def test_old_rows_are_deleted_in_batches(database: Database, now: datetime) -> None:
    old, young = now - timedelta(days=40), now
    row = {"team_id": team_store.DEFAULT, "topic": "t", "subject": "s", "kind": "k", "payload": {}}
    due = DELETE_BATCH + 10
    rows = [{**row, "at": old + number * TICK} for number in range(due)] + [{**row, "at": young}]
    database.write_now(lambda tx: tx.connection.execute(insert(event_table), rows))
    more = [database.write_now(lambda tx: retention.delete_old(tx, Settings(), now)) for _ in range(2)]
    assert more == [True, False]
    assert [event.at for event in database.read_now(lambda tx: event_store.after(tx, 0, 10))] == [young]


ASKED: dict[str, Any] = {
    "mode": "apply", "script_args": "", "exclude": [], "only": [], "security_only": False, "timeout_seconds": 60,
}  # fmt: skip


@dataclass
class Attic:
    """Operations of several ages, with their files."""

    database: Database
    outputs: Outputs
    now: datetime

    def add(self, key: str, days: float, *, status: str = "completed", **more: Any) -> Path:
        """Write a patch that ended some days ago, its package and its report; return the file of what it printed."""
        at = self.now - timedelta(days=days)
        row = StoredOrder(
            key, team_store.DEFAULT, "a1", "patch", status, "lxc:100", ASKED, "user-1", at, at, at,
            finished_at=at if Status(status) in ENDED else None, result={"receipt": "r"}, **more,
        )  # fmt: skip

        def write(tx: Tx) -> None:
            order_store.add(tx, row)
            patch_store.add_changes(tx, row, [PackageChange(name="vim")])
            patch_store.add_report(tx, row, {})

        self.database.write_now(write)
        file = self.outputs._root / key / "r" / "stdout"
        file.parent.mkdir(parents=True)
        file.write_text("printed")
        return file

    def prune(self, **values: int) -> tuple[int, int]:
        """Prune once and return how many outputs and operations went."""
        settings = Settings(**values)
        write = self.database.write_now
        return (
            write(lambda tx: retention.delete_outputs(tx, self.outputs, settings, self.now)),
            write(lambda tx: retention.delete_operations(tx, self.outputs, settings, self.now)),
        )

    def left(self) -> set[str]:
        """Return which operations are there."""
        found = self.database.read_now(lambda tx: order_store.page(tx, "patch", [team_store.DEFAULT], 99, 0))[0]
        return {one.id for one in found}


@pytest.fixture
def attic(database: Database, tmp_path: Path, now: datetime) -> Attic:
    cluster_site.build(database, now)
    return Attic(database, Outputs(tmp_path), now)


def test_outputs_expire_before_orders_and_open_orders_are_kept(attic: Attic) -> None:
    young, old, running = attic.add("p1", 89), attic.add("p2", 91), attic.add("p3", 900, status="running")
    ancient = attic.add("p4", 731)
    assert attic.prune(output_retention_days=0, operation_retention_days=0) == (0, 0)
    assert attic.prune() == (2, 1)
    assert attic.left() == {"p1", "p2", "p3"}
    assert [file.exists() for file in (young, old, running, ancient)] == [True, False, True, False]
    assert not ancient.parent.parent.exists()
    shown = attic.database.read_now(lambda tx: patch_kind.to_response(_found(tx, "p2")))
    assert shown.outputs_dropped_at == stamp(attic.now)
    assert attic.prune() == (0, 0)


def test_an_operation_to_which_something_refers_stays(attic: Attic) -> None:
    for key in ("seen", "looked", "held", "free"):
        attic.add(key, 800, held_until=attic.now + TICK if key == "held" else None)
    change = [PackageChange(name="vim", old_version="1", version="2")]

    def refer(tx: Tx) -> None:
        package.remember(tx, replace(_found(tx, "seen"), target="host"), change, attic.now)
        patch_status_store.put(
            tx,
            patch_status_store.PatchStatus(
                scope="c1", target="lxc:100", team_id=team_store.DEFAULT, operation_id="looked"
            ),
        )

    attic.database.write_now(refer)
    assert attic.prune()[1] == 1
    assert attic.left() == {"seen", "looked", "held"}
    columns = {f"{one.table.name}.{one.name}" for one in retention_store._references()}
    assert {"packages.operation_id", "upkeep.operation_id", "snapshots.operation_id", "snapshots.removed_by"} <= columns
    assert not columns & {"package_changes.operation_id", "patch_reports.operation_id"}


def test_the_orders_of_a_parent_are_deleted_together(attic: Attic) -> None:
    for key, parent, days in (("a", "whole", 800), ("b", "whole", 799), ("c", "partly", 800), ("d", "partly", 5)):
        attic.add(key, days, parent_id=parent)
    assert attic.prune() == (3, 2)
    assert attic.left() == {"c", "d"}


def _found(tx: Tx, key: str) -> StoredOrder:
    found = order_store.find(tx, key)
    assert found is not None
    return found


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_young_operations_are_not_read_to_find_the_old(attic: Attic) -> None:
    attic.add("old", 800)
    young = [replace(attic.database.read_now(lambda tx: _found(tx, "old")), id=f"young-{n}") for n in range(500)]
    ended = attic.now
    attic.database.write_now(lambda tx: [order_store.add(tx, replace(one, finished_at=ended)) for one in young])
    before = ended - TICK
    assert attic.database.read_now(lambda tx: retention_store.old(tx, before, ended, 100)) == ["old"]
    assert cost_of(attic.database, lambda tx: retention_store.old(tx, before, ended, 100)).steps < 500


@pytest.mark.safeguard
def test_an_old_order_stays_while_another_order_of_its_parent_is_recent(attic: Attic) -> None:
    for key, parent, days in (("a", "whole", 800), ("b", "partly", 800), ("c", "partly", 5)):
        attic.add(key, days, parent_id=parent)
    attic.prune()
    assert attic.left() == {"b", "c"}
