"""The fleet of the gate's tests."""

from datetime import datetime
from pathlib import Path

import pytest

from nanny_ops.control.db.database import Database
from tests.unit.control.gate.site import Site


@pytest.fixture
def site(database: Database, now: datetime, tmp_path: Path) -> Site:
    return Site(database, now, tmp_path)
