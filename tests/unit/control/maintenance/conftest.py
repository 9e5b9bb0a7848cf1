"""The control plane beside the lab's Proxmox VE."""

from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.control.db.database import Database, sqlite_url
from tests.fakes.simulated_pve import SimulatedPve
from tests.unit.control.maintenance.lab_site import Site
from tests.unit.control.sqlite_store import NOW, with_store


@pytest.fixture
def site(tmp_path: Path) -> Any:
    with closing(Database(sqlite_url(with_store(tmp_path)))) as database:
        database.start()
        yield Site(database, NOW, SimulatedPve(tmp_path))
