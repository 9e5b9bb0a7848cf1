"""The constructed cluster, in each kind of store for tests that write, and shared for those that only read."""

import shutil
from collections.abc import Iterator
from copy import copy
from datetime import datetime
from pathlib import Path

import pytest

from nanny_ops.control.db.database import Database, sqlite_url
from nanny_ops.control.settings import Settings
from tests.unit.control.assistant.site import Site
from tests.unit.control.sqlite_store import NOW


@pytest.fixture
def anyio_backend() -> str:
    return "asyncio"


@pytest.fixture
def site(database: Database, now: datetime, tmp_path: Path) -> Site:
    return Site(database, now, Settings(data_dir=tmp_path)).build()


@pytest.fixture(scope="package")
def shared_site(empty_store: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    folder = tmp_path_factory.mktemp("assistant")
    shutil.copy(empty_store, folder)
    built = Site(Database(sqlite_url(folder)), NOW, Settings(data_dir=folder)).build()
    built.record_week()
    built.offer("server", "node", 0.64)
    built.database.start()
    yield built
    built.database.close()


@pytest.fixture
def known(shared_site: Site) -> Site:
    """Return a new thread about the cluster with a week of usage, and a price of 0.02 a core and 0.005 a GiB."""
    thread = copy(shared_site)
    thread.events = []
    return thread
