"""The orders in memory that tests of single decisions share."""

from datetime import datetime

import pytest

from tests.unit.control.rollouts.stored_run import Evidence, Orders


@pytest.fixture
def orders(monkeypatch: pytest.MonkeyPatch, now: datetime) -> Orders:
    return Orders(monkeypatch, now)


@pytest.fixture
def evidence(monkeypatch: pytest.MonkeyPatch) -> Evidence:
    return Evidence(monkeypatch)
