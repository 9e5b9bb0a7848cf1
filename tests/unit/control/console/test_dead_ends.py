"""No page leaves its reader without a next step."""

from datetime import datetime

from fastapi.testclient import TestClient

from nanny_ops.control.db.tables.core import users
from tests.fakes.troubled_fleet import TroubledFleet
from tests.support import careful
from tests.support.operator_client import sign_in_as, submit


def test_a_disabled_user_is_signed_out(fleet: TestClient) -> None:
    viewer, control = sign_in_as(fleet, "viewer"), fleet.app.state.control
    control.database.write_now(lambda tx: tx.connection.execute(users.update().values(disabled=True)))
    for (user_id,) in control.database.read_now(
        lambda tx: tx.connection.execute(users.select().with_only_columns(users.c.id)).all()
    ):
        control.sessions.forget(user_id)
    page = viewer.get("/console/guests")
    assert (page.url.path, "There is no enabled account" in page.text) == ("/console/sign-in", True)
    assert "no enabled account" not in viewer.get("/console").text


def test_a_viewer_is_offered_only_scopes_that_a_viewer_has(fleet: TestClient, console: TestClient) -> None:
    assert 'value="patch"' in console.get("/console/tokens").text
    assert 'value="patch"' not in sign_in_as(fleet, "viewer").get("/console/tokens").text


def test_a_short_question_starts_an_investigation(console: TestClient) -> None:
    fields = {"agent_id": "a1", "vmid": "100", "issue": "Why slow?"}
    page = submit(console, "/console/guests/guest-100", "/console/investigations", **fields)
    assert "/console/investigations/" in page.url.path


def test_a_finished_run_and_its_tasks_link_to_the_report(fleet: TestClient, console: TestClient, now: datetime) -> None:
    sim = TroubledFleet.behind(fleet, now, "shop")
    sim.publish("libssl")
    key = sim.start(**careful.by_hand(["shop"], {"names": ["shop"]}, {}, reboots=False))
    sim.run(3600)
    link = f"/console/reports/{key}"
    for address in (f"/console/rollouts/{key}", f"/console/orders/{sim.jobs[-1].order.id}"):
        assert f'href="{link}"' in console.get(address).text
    assert console.get(link).status_code == 200


def test_the_audit_log_names_the_token(fleet: TestClient) -> None:
    admin = sign_in_as(fleet, "admin")
    token = fleet.post("/api/tokens", json={"name": "from-cron", "scopes": ["read", "patch"]}).json()["token"]
    fleet.put("/api/pause", headers={"Authorization": f"Bearer {token}"}).raise_for_status()
    assert "from-cron" in admin.get("/console/audit?action=team.pause").text
