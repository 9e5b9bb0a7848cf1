"""A migrated, empty store on SQLite and on PostgreSQL, simulated fleets in it, and the console."""

from collections.abc import Iterator
from contextlib import closing
from datetime import datetime
from pathlib import Path

import pytest
from fastapi.testclient import TestClient
from sqlalchemy import create_engine, text
from structlog.testing import capture_logs

from nanny_ops.control.db.database import Database, sqlite_url
from nanny_ops.control.windows import window_service
from tests.fakes.simulated_fleet import SimulatedFleet
from tests.support.operator_client import EMAIL, PASSWORD
from tests.unit.control.maintenance.site import Nodes
from tests.unit.control.postgres_store import TEMPLATE, PostgresStore, address, create
from tests.unit.control.rollouts.site import build
from tests.unit.control.schedules.site import ScheduledFleet, window_request
from tests.unit.control.sqlite_store import migrate, with_store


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


@pytest.fixture
def plain_log() -> Iterator[None]:
    """Keep structlog from drawing the traceback of a template with all its variables, which takes a minute."""
    with capture_logs():
        yield


@pytest.fixture
def console(fleet: TestClient, plain_log: None) -> TestClient:
    """Return a client with the session cookie of an operator."""
    client = TestClient(fleet.app)
    signed_in = client.post("/console/sign-in", data={"email": EMAIL, "password": PASSWORD}, follow_redirects=False)
    assert signed_in.status_code == 303
    return client


@pytest.fixture
def night(database: Database, now: datetime) -> ScheduledFleet:
    """Return a fleet with the window ``night``, which opens in an hour."""
    fleet = ScheduledFleet(database, now)
    fleet.add_cluster("lab", ["pve1"], {"web1": "web", "web2": "web", "db1": "db;service-db"})
    fleet.call(window_service.create, window_request())
    return fleet
