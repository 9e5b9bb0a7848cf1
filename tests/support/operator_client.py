"""What an operator does with the fixtures ``fleet``, ``order_command`` and ``console``."""

import re
from collections.abc import Callable
from typing import Any

from fastapi.testclient import TestClient

from nanny_ops.control.accounts import users
from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.db.tables import core as core_tables
from nanny_ops.protocol.text.clock import EPOCH
from tests.support.bare import BARE
from tests.support.form_fields import confirmed

Command = Callable[..., str]
EMAIL, PASSWORD = "op@example.com", "correct horse battery staple"


def csrf_of(client: TestClient, page: str) -> str:
    """Return the CSRF token of a page."""
    return re.search(r'name="csrf-token" content="(\w+)"', client.get(page).text)[1]


def submit(client: TestClient, page: str, action: str, /, **fields: Any) -> Any:
    """Send a form of a page, and confirm it if the console asks."""
    return confirmed(client, click(client, page, action, **fields))


def click(client: TestClient, page: str, action: str, /, **fields: Any) -> Any:
    """Send a form of a page once."""
    token = fields.get("csrf") or csrf_of(client, page)
    return client.post(action, data={"csrf": token, "_page": page, "_form": action, **fields})


def sign_in_as(fleet: TestClient, role: str, team: str = team_store.DEFAULT) -> TestClient:
    """Return the console of a new user."""
    control, form = fleet.app.state.control, {"email": f"{role}@{team}.example.com", "password": PASSWORD}

    def add(tx: Any) -> None:
        user = users.add(tx, form["email"], role, users.hash_password(PASSWORD), control.clock())
        if team != team_store.DEFAULT:
            tx.connection.execute(core_tables.teams.insert().values(id=team, name=team, created_at=EPOCH))
            tx.connection.execute(core_tables.memberships.delete().where(core_tables.memberships.c.user_id == user.id))
            team_store.join(tx, user.id, team, role)

    control.database.write_now(add)
    client = TestClient(fleet.app)
    assert client.post("/console/sign-in", data=form).url.path == "/console"
    return client


def place_patch(fleet: TestClient, mode: str = "dry-run") -> str:
    """Order a patch of web1 and return its id."""
    return fleet.post("/api/patches", json={"agent_id": "a1", "vmid": 100, "mode": mode} | BARE).json()["id"]
