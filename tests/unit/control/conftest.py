"""A migrated, empty store, once on SQLite and once on PostgreSQL."""

from collections.abc import Iterator
from contextlib import closing
from datetime import datetime
from pathlib import Path

import pytest
from sqlalchemy import create_engine, text

from nanny_ops.control import legacy
from nanny_ops.control.db.database import Database, sqlite_url
from tests.fakes.simulated_fleet import SimulatedFleet
from tests.unit.control.app_fixtures import fleet, order_command
from tests.unit.control.console_fixtures import console, plain_log
from tests.unit.control.maintenance.site import Nodes
from tests.unit.control.postgres_store import TEMPLATE, PostgresStore, address, create
from tests.unit.control.rollouts.site import build
from tests.unit.control.sqlite_store import FILE, NOW, migrate, with_store

__all__ = ["console", "fleet", "order_command", "plain_log"]


@pytest.fixture(scope="session", autouse=True)
def _older_dialect() -> None:
    """Register the older dialect, as the app does."""
    legacy.register()


@pytest.fixture
def now() -> datetime:
    """Return the instant at which the test begins."""
    return NOW


@pytest.fixture(scope="session")
def empty_store(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return the file of a migrated, empty SQLite store, to be copied: to migrate anew for each test takes longer."""
    return with_store(tmp_path_factory.mktemp("store")) / FILE


@pytest.fixture(scope="session")
def postgres_store(postgres_url: str) -> Iterator[PostgresStore]:
    """Return a migrated, empty PostgreSQL store, to be reset for each test."""
    create(postgres_url, TEMPLATE, template="template1")
    database = Database(address(postgres_url, TEMPLATE))
    migrate(database)
    database.close()
    with closing(PostgresStore(postgres_url)) as store:
        yield store


@pytest.fixture(params=["sqlite", pytest.param("postgres", marks=pytest.mark.postgres)])
def database(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Database]:
    """Return a running store with the default team."""
    if request.param == "sqlite":
        opened = Database(sqlite_url(with_store(tmp_path)))
    else:
        store: PostgresStore = request.getfixturevalue("postgres_store")
        store.reset()
        opened = store.open()
    opened.start()
    yield opened
    opened.close()


def emptied(url: str) -> str:
    """Drop everything in a PostgreSQL database and return its address."""
    engine = create_engine(url)
    with engine.begin() as connection:
        connection.execute(text("DROP SCHEMA public CASCADE"))
        connection.execute(text("CREATE SCHEMA public"))
    engine.dispose()
    return url


@pytest.fixture
def sim(database: Database, now: datetime) -> SimulatedFleet:
    return build(database, now)


@pytest.fixture
def nodes(database: Database, now: datetime) -> Nodes:
    return Nodes(database, now)
