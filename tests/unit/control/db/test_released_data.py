"""The data that the control plane of 0.4.0 left behind is migrated, and its orders are read as before.

The archive has that release's whole data directory; its passwords and keys are invented.
"""

from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
from sqlalchemy import text

from nanny_ops.control.db import schema
from nanny_ops.control.db.database import Database, sqlite_url
from nanny_ops.control.db.transaction import Tx
from nanny_ops.control.orders import order_kind
from nanny_ops.control.orders.store import order_store
from release.archive import unpack
from tests.support.programs import need_program
from tests.support.tree import ROOT

RECORDED = ROOT / "tests/recorded/plane-0052.tar.xz"
THEN = datetime(2026, 12, 30, 1, 10, tzinfo=UTC)
ROLLED_BACK, WAITS_FOR_REPAIR = (
    "patch-6f45ee2d-36e3-5474-9863-f7bfdc004c88",
    "patch-9582eaa2-c539-4b20-919c-7f8d8396c666",
)


@pytest.fixture
def released(tmp_path: Path) -> Iterator[Database]:
    need_program("xz")
    unpack(RECORDED, tmp_path)
    database = Database(sqlite_url(tmp_path / "plane"))
    yield database
    database.close()


def test_each_order_of_the_last_release_is_shown_after_the_migration(released: Database) -> None:
    with released.engine.connect() as connection:
        outcomes = {row.id: row.outcome for row in connection.execute(text("SELECT id, outcome FROM operations"))}
    schema.upgrade(released)

    def show_all(tx: Tx) -> dict[str, Any]:
        orders = order_store.get_many(tx, outcomes).values()
        return {order.id: order_kind.find(order.kind).to_detail(tx, order, THEN) for order in orders}

    shown = released.write_now(show_all)
    assert {order_id: order.outcome or None for order_id, order in shown.items()} == outcomes
    assert shown[ROLLED_BACK].outcome == "rolled_back"
    assert shown[ROLLED_BACK].explanation.model == "scripted"
    assert shown[WAITS_FOR_REPAIR].repair_wait.number == 1
