"""No page leaves its reader without a next step."""

import html
import re
from datetime import datetime

import pytest
from fastapi.testclient import TestClient

from nanny_ops.control.console.directory import LISTINGS
from nanny_ops.control.db.tables.core import users
from tests.fakes.troubled_fleet import TroubledFleet
from tests.support import careful
from tests.support.console_pages import PAGES, route_of
from tests.support.operator_client import place_patch, sign_in_as, submit
from tests.support.routers import CONSOLE_ROUTES
from tests.unit.control.downgrades.site import Node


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


def test_an_admins_rollback_links_to_the_report_of_its_patch(
    fleet: TestClient, console: TestClient, now: datetime
) -> None:
    sim = TroubledFleet.behind(fleet, now, "shop")
    sim.publish("libssl")
    key = sim.start(**careful.by_hand(["shop"], {"names": ["shop"]}, {}, reboots=False))
    sim.run(3600)
    sim.roll_back("shop")
    (rollback,) = [job.order.id for job in sim.jobs if job.order.kind == "rollback"]
    assert f'href="/console/reports/{key}"' in console.get(f"/console/orders/{rollback}").text


@pytest.mark.parametrize(
    ("query", "actions"),
    [
        ("action=PAUSE", {"team.pause"}),
        ("actor=op@&action=token", {"token.add"}),
        ("about=from-cr", {"token.add"}),
        ("action=%25", set()),
    ],
)
def test_the_audit_log_finds_parts_of_values(fleet: TestClient, query: str, actions: set[str]) -> None:
    fleet.post("/api/tokens", json={"name": "from-cron", "scopes": ["read"]}).raise_for_status()
    fleet.put("/api/pause").raise_for_status()
    page = sign_in_as(fleet, "admin").get(f"/console/audit?{query}").text
    assert set(re.findall(r'<td class="nowrap"><a href="[^"]*">([a-z._]+)</a>', page)) == actions


def test_a_revoked_agent_ends_its_investigation_and_leads_to_the_join_command(
    fleet: TestClient, console: TestClient
) -> None:
    started = fleet.post("/api/investigations", json={"agent_id": "a1", "issue": "Why is it slow?"}).json()
    patch = place_patch(fleet)
    fleet.post("/api/agents/a1/revoke").raise_for_status()
    assert "Its agent was revoked" in console.get(f"/console/investigations/{started['id']}").text
    assert fleet.get(f"/api/orders/{patch}").json()["status"] != "cancelled"
    for address in ("/console/agents/a1", "/console/guests/guest-100"):
        page = console.get(address).text.partition("<main")[2]
        assert ('href="/console/join"' in page, "dry run finds" in page) == (True, False), address


def test_a_viewer_is_offered_no_form_that_is_refused(fleet: TestClient, now: datetime) -> None:
    Node(fleet, now).monday("nginx")
    fleet.post("/api/schedules", json={"name": "weekly", "time": "sat 02:00"}).raise_for_status()
    fleet.post("/api/windows", json={"name": "night", "cron": "sun 05:00", "duration_seconds": 3600})
    viewer, offered = sign_in_as(fleet, "viewer"), set()
    fixed = [route.path for route in PAGES if "{" not in route.path]
    waiting, seen = [*fixed, "/console/schedules/weekly/edit"], set(fixed)
    while waiting:
        page = viewer.get(address := waiting.pop()).text
        forms = re.findall(r'(?s)<form method="post" action="([^"?]+)(.*?)</form>', page)
        offered |= {(address, action) for action, content in forms if "<button" in content}
        for link in map(html.unescape, re.findall(r'href="(/console[^"]*)"', page)):
            if (route := route_of(link)) and route not in seen:
                seen.add(route)
                waiting.append(link)
    listings = [(route, LISTINGS.get(route.endpoint)) for route in CONSOLE_ROUTES if "POST" in route.methods]
    refused = [route.path_regex for route, listing in listings if listing and listing.role != "viewer"]
    assert len(seen) > len(fixed)
    wrong = sorted(one for one in offered if any(pattern.match(one[1]) for pattern in refused))
    assert not wrong, str(wrong)


def test_the_search_finds_the_answers_to_common_questions(console: TestClient) -> None:
    for question, anchor in {
        "how do I stop a guest from rebooting": "prevent-a-guest-from-rebooting",
        "how do I prevent reboots": "prevent-a-guest-from-rebooting",
        "what happens to edited configuration files": "edited-configuration-files",
        "how do I set a proxy for guests": "set-a-proxy-for-guests",
    }.items():
        page = console.get("/console/search", params={"q": question}).text
        assert re.search(r'href="[^"]*#([\w-]+)"', page.partition("<main")[2])[1] == anchor, question


def test_only_a_changed_password_is_reported_as_changed(console: TestClient) -> None:
    assert "Password changed" not in console.get("/console/account?changed=true").text
