"""The node and the guest that the tests of downgrades share."""

from datetime import datetime

import pytest
from fastapi.testclient import TestClient

from tests.unit.control.downgrades.site import Node
from tests.unit.control.downgrades.stored_guest import Guest


@pytest.fixture
def node(fleet: TestClient, now: datetime, monkeypatch: pytest.MonkeyPatch) -> Node:
    made = Node(fleet, now)
    monkeypatch.setitem(vars(fleet.app.state.control), "clock", lambda: made.now)
    return made


@pytest.fixture
def guest(monkeypatch: pytest.MonkeyPatch) -> Guest:
    return Guest(monkeypatch)
