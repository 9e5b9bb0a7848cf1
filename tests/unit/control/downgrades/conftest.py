"""The node that the tests of downgrades share."""

from datetime import datetime

import pytest
from fastapi.testclient import TestClient

from tests.unit.control.downgrades.site import Node


@pytest.fixture
def node(fleet: TestClient, now: datetime, monkeypatch: pytest.MonkeyPatch) -> Node:
    made = Node(fleet, now)
    monkeypatch.setitem(vars(fleet.app.state.control), "clock", lambda: made.now)
    return made
