"""The command line of an admin, against the app."""

from pathlib import Path

import pytest
from fastapi.testclient import TestClient

from tests.unit.control.losses.site import Site


@pytest.fixture
def site(fleet: TestClient, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, plain_log: None) -> Site:
    return Site(fleet, tmp_path, monkeypatch)
