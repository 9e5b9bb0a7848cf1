"""The console without a browser, on the cluster of ``batch_site``."""

import re
from typing import Any

import pytest
from fastapi.testclient import TestClient

from tests.unit.control.api.conftest import EMAIL, PASSWORD, fleet

__all__ = ["fleet"]


@pytest.fixture
def console(fleet: TestClient) -> TestClient:
    """Return a client with the session cookie of an operator."""
    client = TestClient(fleet.app)
    signed_in = client.post("/console/sign-in", data={"email": EMAIL, "password": PASSWORD}, follow_redirects=False)
    assert signed_in.status_code == 303
    return client


def submit(client: TestClient, page: str, action: str, /, **fields: Any) -> Any:
    """Send a form of a page."""
    token = re.search(r'name="csrf-token" content="(\w+)"', client.get(page).text)[1]
    return client.post(action, data={"csrf": token, "_page": page, "_form": action, **fields})
