"""Names in place of IDs."""

import re

from fastapi.testclient import TestClient

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.activity import mention
from tests.support.console_site import Reporter
from tests.support.operator_client import place_patch, sign_in_as


def test_events_and_the_audit_log_have_names(fleet: TestClient) -> None:
    Reporter(fleet).finish(place_patch(fleet, "apply"), "zlib")
    fleet.post("/api/package-exceptions", json={"package": "nginx", "reason": "vendor"})
    fleet.post("/api/rollouts", json={"policy": {"mode": "apply"}, "select": {"vmids": [100]}, "approvers": 1})
    admin = sign_in_as(fleet, "admin")
    events, audit = (
        " ".join(re.sub("<.*?>", " ", admin.get(f"/console/{name}").text).split()) for name in ("events", "audit")
    )
    assert "Patch ended web1 pve1 completed 1 package changed" in events
    assert "Package held nginx vendor scope: fleet · by: op@example.com" in events
    assert "patch.create Patch of web1" in audit
    assert re.findall(r"[0-9a-f-]{24,}|\d\dT\d\d:", events + audit) == []


def test_the_order_of_another_team_stays_an_id(fleet: TestClient) -> None:
    order, stranger = place_patch(fleet), Person("u", "", "", False, {"other": "admin"})
    found = fleet.app.state.control.database.read_now(lambda tx: mention.read(tx, stranger, [order, {}]))
    assert (found.orders, found.write({"of": [order, False]})) == ({}, f"of {order[:14]}, no")
