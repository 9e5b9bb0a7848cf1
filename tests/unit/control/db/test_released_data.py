"""The data that the control plane of each release left behind is migrated, and its orders are read as before.

An archive has a release's data directory; its passwords and keys are invented.
"""

from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
from alembic import command
from sqlalchemy import Boolean, MetaData, column, inspect, select, table, text

from nanny_ops.control.db import schema
from nanny_ops.control.db.database import Database, sqlite_url
from nanny_ops.control.db.transaction import Tx
from nanny_ops.control.migrations import steps as migration_steps
from nanny_ops.control.orders import order_kind
from nanny_ops.control.orders.store import order_store
from release.archive import unpack
from tests.support.programs import need_program
from tests.support.released import LAST_RELEASE, RELEASED
from tests.support.tree import ROOT
from tests.unit.control.conftest import emptied

#: Release -> the revision of its database.
REVISIONS = {
    "0.1.0": "0020",
    "0.2.0": "0035",
    "0.3.0": "0047",
    "0.3.0+2": "0051",
    "0.4.0": "0052",
    "0.5.0": "0054",
    "0.6.0": "0058",
    "0.7.0": "0061",
    "0.8.0": "0061",
    "0.9.0": "0063",
    "0.10.0": "0075",
}
#: The tables of which no migration may lose a row.
KEPT = ("agents", "guests", "notification_targets", "operations", "package_exceptions", "schedules", "users")
THEN = datetime(2026, 12, 30, 1, 10, tzinfo=UTC)
ROLLED_BACK, WAITS_FOR_REPAIR = (
    "patch-6f45ee2d-36e3-5474-9863-f7bfdc004c88",
    "patch-9582eaa2-c539-4b20-919c-7f8d8396c666",
)


def data_of(version: str, folder: Path) -> Database:
    need_program("xz")
    unpack(ROOT / f"tests/recorded/plane-{version}.tar.xz", folder)
    (file,) = folder.rglob("nanny-ops.db")
    return Database(sqlite_url(file.parent))


def ids_of(database: Database) -> set[tuple[str, str]]:
    with database.engine.connect() as connection:
        tables = [table(name, column("id")) for name in KEPT if inspect(connection).has_table(name)]
        return {(one.name, key) for one in tables for key in connection.scalars(select(one))}


def migrate_and_show_orders(database: Database) -> dict[str, Any]:
    """Migrate, check that nothing is lost, and return each order as the API shows it."""
    with database.engine.connect() as connection:
        outcomes = {row.id: row.outcome for row in connection.execute(text("SELECT id, outcome FROM operations"))}
    before = ids_of(database)
    migration_steps.upgrade(database)
    assert before <= ids_of(database)
    with database.engine.connect() as connection:
        assert schema.drift(connection) == []

    def show_all(tx: Tx) -> dict[str, Any]:
        orders = order_store.get_many(tx, outcomes).values()
        return {order.id: order_kind.find(order.kind).to_detail(tx, order, THEN) for order in orders}

    shown = database.write_now(show_all)
    assert {order_id: order.outcome or None for order_id, order in shown.items()} == outcomes
    return shown


def copy_to_postgres(source: Database, target: Database) -> None:
    """Give an empty database the revision and the rows of another; JSON is copied as its text."""
    config, tables = schema._config(), MetaData()
    revision = schema.current(source)
    with source.engine.connect() as reading, target.engine.begin() as writing:
        config.attributes["connection"] = writing
        command.upgrade(config, revision)
        tables.reflect(writing, only=lambda name, _: inspect(reading).has_table(name))
        writing.execute(text("SET LOCAL session_replication_role = replica"))  # no triggers and no foreign keys
        for found in tables.tables.values():
            columns = [column(one.name, Boolean if isinstance(one.type, Boolean) else None) for one in found.columns]
            plain = table(found.name, *columns)
            if reading.execute(select(1).select_from(plain)).first():
                writing.execute(plain.delete())
                writing.execute(plain.insert(), reading.execute(select(plain)).mappings().all())


@pytest.mark.parametrize("version", RELEASED)
def test_the_data_of_a_release_is_migrated_whole(version: str, tmp_path: Path) -> None:
    with closing(data_of(version, tmp_path)) as database:
        assert schema.current(database) == REVISIONS[version]
        assert migrate_and_show_orders(database)


@pytest.mark.postgres
@pytest.mark.parametrize(("version", "empty"), [("0.5.0", set()), (LAST_RELEASE, set())])
def test_the_data_of_a_recent_release_is_migrated_whole_on_postgres(
    version: str, empty: set[str], postgres_url: str, tmp_path: Path
) -> None:
    with closing(data_of(version, tmp_path)) as source, closing(Database(emptied(postgres_url))) as database:
        copy_to_postgres(source, database)
        assert {name for name, _ in ids_of(database)} == set(KEPT) - empty
        assert migrate_and_show_orders(database)


def test_migrated_orders_keep_their_explanation_and_their_wait_for_a_repair(tmp_path: Path) -> None:
    with closing(data_of("0.4.0", tmp_path)) as database:
        shown = migrate_and_show_orders(database)
    assert shown[ROLLED_BACK].explanation.model == "scripted"
    assert shown[WAITS_FOR_REPAIR].repair_wait.number == 1
