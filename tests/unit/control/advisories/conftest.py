from datetime import UTC, datetime
from pathlib import Path

import pytest

from nanny_ops.control.db.database import Database
from tests.unit.control.advisories.site import CveSite


@pytest.fixture
def site(database: Database, tmp_path: Path) -> CveSite:
    return CveSite(database, datetime(2026, 12, 1, tzinfo=UTC), tmp_path)
