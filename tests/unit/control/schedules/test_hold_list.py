"""The holds of users and of schedules are one list in the API, the CLI, the console and the assistant."""

import html
import json
import re
import shlex
from collections.abc import Callable
from datetime import datetime
from typing import Any

import httpx
import pytest
from fastapi.testclient import TestClient
from sqlalchemy import delete
from typer.testing import CliRunner, Result

from nanny_ops.cli.operator.patching import hold, patch, patch_now
from nanny_ops.cli.operator.schedules import schedule as schedule_commands
from nanny_ops.cli.operator.support import short_id
from nanny_ops.client import Client
from nanny_ops.control.accounts.store import audit_store
from nanny_ops.control.db.tables.proxmox import guests
from nanny_ops.control.failures import failure_history
from nanny_ops.control.failures.failure_history import MAX_FAILURES, FailureHistory
from nanny_ops.control.failures.version_table import Failure, VersionTable
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.schedules import forecast as schedule_forecast
from nanny_ops.control.schedules import schedule_service
from nanny_ops.errors import NotFound
from nanny_ops.protocol.patch_report import Intake
from tests.fakes.packaged_fleet import SERVICE, PackagedFleet
from tests.fakes.simulated_fleet import TEAM
from tests.support.operator_client import EMAIL, PASSWORD, sign_in_as, submit
from tests.unit.control.schedules.site import schedule_request

HOLDS = "/api/package-exceptions"
LIBS = ["libssl", "libxml"]
Cli = Callable[..., Result]


@pytest.fixture
def sim(fleet: TestClient, now: datetime) -> PackagedFleet:
    """Version 2 of the package cart breaks the guest shop."""
    control = fleet.app.state.control
    control.database.write_now(lambda tx: tx.connection.execute(delete(guests)))
    made = PackagedFleet(control.database, now, {"shop": [*LIBS, "cart"], "wiki": LIBS})
    made.publish(*LIBS)
    made.publish("cart", breaks=("shop",))
    return made


@pytest.fixture
def held(sim: PackagedFleet) -> PackagedFleet:
    """The schedule has rolled shop back, and holds cart."""
    sim.without_downgrades().schedule()
    sim.check()
    sim.run(6 * 3600)
    assert len(sim.guests["shop"].rollbacks) == 1
    return sim


@pytest.fixture
def cli(fleet: TestClient, monkeypatch: pytest.MonkeyPatch) -> Cli:
    def answer(request: httpx.Request) -> httpx.Response:
        headers = {**request.headers, "authorization": fleet.headers["Authorization"]}
        found = fleet.request(request.method, request.url.raw_path.decode(), content=request.read(), headers=headers)
        return httpx.Response(found.status_code, headers=dict(found.headers), content=found.content)

    transport = httpx.MockTransport(answer)
    for module in (hold, short_id, patch_now, schedule_commands):
        monkeypatch.setattr(module, "connect", lambda: Client("http://127.0.0.1", transport=transport))
    apps = {"hold": hold.app, "patch": patch.app, "schedule": schedule_commands.app}
    return lambda noun, *words, typed="": CliRunner(env={"COLUMNS": "200"}).invoke(apps[noun], words, input=typed)


def suspects(fleet: TestClient) -> list[dict[str, Any]]:
    return [item for item in fleet.get(f"{HOLDS}?suspects=true").json()["items"] if item["version"]]


def page_of(fleet: TestClient, name: str) -> str:
    return "/console/guests/" + fleet.get(f"/api/proxmox/guests?name={name}").json()["items"][0]["id"]


def words_of(page: Any) -> str:
    return " ".join(html.unescape(re.sub("<[^>]+>", "", page.text)).split())


def next_night(sim: PackagedFleet) -> None:
    sim.run(7 * 86_400)


@pytest.mark.parametrize("takes_mail", [False, True])
def test_a_rolled_back_order_asks_for_no_repair_after_the_rest_is_installed(
    sim: PackagedFleet, fleet: TestClient, console: TestClient, takes_mail: bool
) -> None:
    sim.guests["shop"].intake = [Intake(kind="mail")] if takes_mail else []
    sim.schedule()
    sim.check()
    sim.run(6 * 3600)
    first = sim.targets(sim.runs()[-1].rollout_id)["shop"].verdict.search.tries[0].order_id
    advice = " ".join(fleet.get(f"/api/patches/{first}").json()["advice"])
    for text in (advice, words_of(console.get(f"/console/orders/{first}"))):
        assert "this task need not be repeated" in text
        assert ("receives data from outside (mail)" in text) == takes_mail
        assert "still held: cart 2" in text
        assert "start the task again" not in text
    assert "a later patch succeeded" in console.get(f"/console/orders/{first}").text


def test_every_view_names_the_version_that_a_schedule_holds(
    held: PackagedFleet, fleet: TestClient, console: TestClient, cli: Cli
) -> None:
    fleet.post(HOLDS, json={"package": "libxml", "reason": "Vendor."}).raise_for_status()
    for page in ("/console/holds", page_of(fleet, "shop")):
        text = words_of(console.get(page))
        assert "cart 2 is suspected of having broken shop. Applies to shop; held by nanny-ops until there is a" in text
        assert f"libxml Vendor. Applies to the whole team; held by {EMAIL} until it is released" in text
        assert "Proposed holds" not in text
    assert "cart" not in words_of(console.get(page_of(fleet, "wiki")))
    assert re.search(r"cart 2 +shop +nanny-ops +when there is a newer version", cli("hold", "list").stdout)
    why = {row["name"]: row["why"] for row in fleet.get("/api/upkeep").json()["items"]}
    assert why["shop"].startswith(f"Held: cart 2 by nanny-ops, libxml by {EMAIL}.")
    assert why["wiki"] == ""
    assert fleet.get(f"{HOLDS}/proposals?suspects=false").json()["total"] == 0
    assert fleet.get(f"{HOLDS}/proposals").json()["total"] == 1
    rows = fleet.post("/api/tools/held_packages", json={"targets": ["shop"]}).json()["rows"]
    assert [(row["package"], row["by"]) for row in rows] == [("cart", "nanny-ops"), ("libxml", EMAIL)]
    assert rows[0]["release"] == f"nanny-ops hold remove {suspects(fleet)[0]['id']}"


def test_a_program_that_lists_holds_and_removes_each_releases_no_suspect(
    held: PackagedFleet, fleet: TestClient, cli: Cli
) -> None:
    fleet.post(HOLDS, json={"package": "cart", "reason": "Mine."}).raise_for_status()
    assert [item["reason"] for item in fleet.get(HOLDS).json()["items"]] == ["Mine."]
    assert "suspected" not in cli("hold", "list", "--json").stdout
    assert "suspected" in cli("hold", "list", "--json", "--suspects").stdout
    pages = [fleet.get(f"{HOLDS}?suspects=true&limit=1&offset={offset}").json() for offset in range(3)]
    assert [([item["version"] for item in page["items"]], page["total"]) for page in pages] == [
        (["2"], 2),
        ([""], 2),
        ([], 2),
    ]
    assert "cart 2 is still held for shop by nanny-ops" in cli("hold", "remove", "cart").stderr
    assert len(suspects(fleet)) == 1


def test_a_release_names_the_holds_of_the_package_on_other_guests(held: PackagedFleet, cli: Cli) -> None:
    cli("hold", "add", "cart", "--guest", "wiki", "--reason", "Mine.")
    done = cli("hold", "remove", "cart")
    assert done.stdout == "cart is no longer held for wiki.\n"
    assert (
        "cart 2 is still held for shop by nanny-ops; to release it, run: nanny-ops hold remove 'cart 2'" in done.stderr
    )
    refusal = str(cli("hold", "remove", "cart", "--guest", "wiki").exception)
    assert refusal.startswith("'cart' has no hold just for wiki. For its hold on shop, give 'cart 2' --guest shop.")


@pytest.mark.safeguard
def test_the_advised_command_releases_an_undone_version_on_one_guest_and_no_other_hold(
    sim: PackagedFleet, fleet: TestClient, cli: Cli
) -> None:
    sim.guests["shop"].broken_by.clear()
    sim.schedule()
    sim.run(6 * 3600)
    for guest in sim.guests.values():
        guest.has["libssl"] = 1
    next_night(sim)
    cli("hold", "add", "libssl", "--guest", "wiki", "--reason", "Mine.")
    assert "hold remove 'libssl 2' --guest " in cli("hold", "list").stderr
    (advised,) = re.findall("nanny-ops (hold remove '[^']+' --guest wiki)", sim.morning_report())
    assert re.findall("still held for (.*?) by", cli(*shlex.split(advised)).stderr) == ["wiki"]
    left = fleet.get(f"{HOLDS}?suspects=true&active=true").json()["items"]
    assert [(item["version"], item["applies_to"]) for item in left] == [("2", "shop"), ("", "wiki")]


def test_the_next_run_installs_a_released_version(held: PackagedFleet, fleet: TestClient, cli: Cli) -> None:
    next_night(held)
    assert held.pending() == {"shop": ["cart"]}
    held.guests["shop"].broken_by.clear()
    with pytest.raises(NotFound, match="a package held there: cart"):
        raise cli("hold", "remove", "shop").exception
    released = cli("hold", "remove", "cart").stdout
    assert (
        released
        == "cart 2 is released. The next patch may install it on shop. cart 2 is suspected of having broken shop.\n"
    )
    assert (suspects(fleet), fleet.get(f"{HOLDS}/proposals").json()["total"]) == ([], 0)
    next_night(held)
    assert (held.pending(), held.guests["shop"].restarts[-1]) == ({}, [SERVICE])
    assert held.database.read_now(lambda tx: failure_history.of_team(tx, TEAM)) == {}


def test_a_release_is_audited_and_ends_with_the_next_failure(
    held: PackagedFleet, fleet: TestClient, console: TestClient
) -> None:
    (suspect,) = suspects(fleet)
    action = f"/console/holds/{suspect['id']}/remove"
    viewer = sign_in_as(fleet, "viewer")
    assert action not in viewer.get("/console/holds").text
    assert submit(viewer, "/console/holds", action).status_code == 403
    assert submit(sign_in_as(fleet, "operator", "other"), "/console/holds", action).status_code == 404
    assert action in console.get(page_of(fleet, "shop")).text
    assert (
        "cart 2 is released. The next patch may install this version." in submit(console, "/console/holds", action).text
    )
    entries = held.database.read_now(lambda tx: audit_store.page(tx, audit_store.Filter(teams=None), 100, 0)[0])
    (entry,) = [one for one in entries if one.object == suspect["id"] and one.action == "exception.remove"]
    assert json.loads(entry.detail)["version"] == "2"
    next_night(held)
    next_night(held)
    assert len(held.guests["shop"].rollbacks) == 2


def test_a_second_verdict_on_the_failed_patch_keeps_the_release(held: PackagedFleet, fleet: TestClient) -> None:
    fleet.delete(f"{HOLDS}/{suspects(fleet)[0]['id']}").raise_for_status()

    def judge_again(tx: Any) -> None:
        order = order_store.find(tx, failure_history.at(tx, TargetId("c", "lxc:100")).order_id)
        failure_history.record(tx, order, patch_verdict.read(order.verdict))

    held.database.write_now(judge_again)
    assert suspects(fleet) == []


def test_a_release_gives_a_guest_that_was_given_up_one_more_try() -> None:
    pool = [("a", "1"), ("b", "1"), ("c", "1")]
    failure = Failure(sources=[[one] for one in pool], suspects=pool[:2])
    before = FailureHistory(in_a_row=MAX_FAILURES + 1, versions=VersionTable().after_failure(failure))
    after = before.releasing([("a", "1")])
    assert (before.is_hopeless, after.is_hopeless) == (True, False)
    assert after.held == [("b", "1")]
    assert before.releasing([("other", "1")]) == before


def test_without_a_schedule_the_suspect_is_held_too(sim: PackagedFleet, fleet: TestClient, console: TestClient) -> None:
    sim.without_downgrades().check()
    form = page_of(fleet, "shop") + "/patch"
    waiting = submit(console, form, form)
    sim.run(900)
    assert [item["package"] for item in suspects(fleet)] == ["cart"]
    shown = console.get(form)
    assert 'name="include_held" value="cart"' in shown.text
    assert "It would get what was rolled back" not in shown.text
    assert "Install the 2 other updates" in console.get(str(waiting.url)).text
    submit(console, form, form)
    sim.run(900)
    assert sim.pending()["shop"] == ["cart"]
    assert "other updates" not in console.get(str(waiting.url)).text


def test_a_patch_that_waits_after_a_failure_offers_the_other_updates(
    sim: PackagedFleet, fleet: TestClient, console: TestClient
) -> None:
    sim.check()
    request = {"select": {"names": ["shop"]}, "by_hand": True, "careful": True, "after_failure": "wait"}
    page = f"/console/rollouts/{fleet.post('/api/rollouts', json=request).json()['id']}"
    sim.run(900)
    (link,) = re.findall(r'href="([^"]+)">\s*Install the 2 other updates', console.get(page).text)
    assert 'name="include_held" value="cart"' in console.get(html.unescape(link)).text
    form = page_of(fleet, "shop") + "/patch"
    submit(console, form, form)
    sim.run(1800)
    assert sim.pending()["shop"] == ["cart"]
    assert "other updates" not in console.get(page).text


@pytest.mark.safeguard
def test_a_patch_by_hand_leaves_what_is_held_unless_it_is_named(held: PackagedFleet, cli: Cli) -> None:
    done = cli("patch", "shop", "--no-wait", "--yes")
    assert "--include-held cart" in done.output
    assert "It would get" not in done.output
    held.run(1800)
    assert held.pending()["shop"] == ["cart"]
    assert len(held.guests["shop"].rollbacks) == 1
    held.guests["shop"].broken_by.clear()
    cli("patch", "shop", "--no-wait", "--yes", "--include-held", "cart")
    held.run(1800)
    assert "shop" not in held.pending()


def test_a_patch_by_hand_installs_a_newer_version_that_no_check_has_seen(held: PackagedFleet, cli: Cli) -> None:
    held.publish("cart")
    cli("patch", "shop", "--no-wait", "--yes")
    held.run(1800)
    assert "shop" not in held.pending()


@pytest.mark.parametrize(
    ("path", "body"),
    [
        ("/api/patches", {"agent_id": "pve1", "vmid": 100, "mode": "apply"}),
        ("/api/rollouts", {"policy": {"mode": "apply"}, "select": {"names": ["shop"]}}),
    ],
)
@pytest.mark.safeguard
def test_no_request_installs_a_suspect_after_its_schedule_is_removed(
    held: PackagedFleet, fleet: TestClient, path: str, body: dict[str, Any]
) -> None:
    before = len(held.guests["shop"].restarts)
    held.call(schedule_service.remove, "web")
    fleet.post(path, json=body).raise_for_status()
    held.run(1800)
    assert len(held.guests["shop"].rollbacks) == 1
    assert "cart" in held.pending()["shop"]
    assert len(held.guests["shop"].restarts) == before + 1


@pytest.mark.safeguard
def test_a_patch_that_names_only_a_held_suspect_is_refused(held: PackagedFleet, fleet: TestClient) -> None:
    terms, select = {"mode": "apply", "only": ["cart"]}, {"names": ["shop"]}
    order = {"agent_id": "pve1", "vmid": 100, **terms}
    refused = fleet.post("/api/patches", json=order)
    assert refused.status_code == 409
    rollout = fleet.post("/api/rollouts", json={"policy": terms, "select": select, "by_hand": True})
    for answer in (refused, rollout):
        assert "add --include-held cart" in answer.text
    assert fleet.post("/api/patches", json=order | {"include_held": ["cart"]}).json()["exclude"] == []


@pytest.mark.safeguard
def test_a_patch_that_names_a_suspect_and_another_package_leaves_the_suspect(
    held: PackagedFleet, fleet: TestClient
) -> None:
    placed = fleet.post(
        "/api/patches", json={"agent_id": "pve1", "vmid": 100, "mode": "apply", "only": ["libssl", "cart"]}
    )
    assert placed.json()["exclude"] == ["cart"]
    assert "--include-held cart" in placed.text


def test_a_schedule_that_names_its_suspect_installs_its_other_packages(sim: PackagedFleet) -> None:
    sim.schedule(policy={"only": ["libssl", "cart"]})
    sim.night()
    sim.night()
    assert sim.pending()["shop"] == ["libxml", "cart"]


def test_a_report_outlives_its_schedule(held: PackagedFleet, fleet: TestClient, console: TestClient) -> None:
    run_id = held.runs()[0].id
    held.call(schedule_service.change, "web", schedule_request(name="nights", select={}, all=True))
    held.call(schedule_service.remove, "nights")
    assert (run_id, "nights") in [(item["id"], item["name"]) for item in fleet.get("/api/reports").json()["items"]]
    text = words_of(console.get(f"/console/reports/{run_id}"))
    assert '"nights": 1 guest rolled back; 1 guest updated' in text
    assert "Next run" not in text


@pytest.mark.safeguard
def test_the_hold_of_a_user_cannot_be_included(held: PackagedFleet, fleet: TestClient) -> None:
    fleet.post(HOLDS, json={"package": "cart", "reason": "Mine."}).raise_for_status()
    order = {"agent_id": "pve1", "vmid": 100, "mode": "apply", "include_held": ["cart"]}
    assert fleet.post("/api/patches", json=order).status_code == 409


def test_the_page_of_a_patch_has_an_empty_box_for_what_is_held(
    held: PackagedFleet, fleet: TestClient, console: TestClient
) -> None:
    form = page_of(fleet, "shop") + "/patch"
    page = console.get(f"{form}?exclude=cart").text
    assert re.search('name="include_held" value="cart"(?! checked)', page)
    assert 'name="exclude"' not in page
    submit(console, form, form, include_held="cart")
    held.run(1800)
    assert held.guests["shop"].rollbacks[1]["cart"] == 2
    assert fleet.get("/api/rollouts?name=shop").json()["items"][0]["state"] == "completed"


@pytest.mark.parametrize("after_failure", ["wait", "continue"])
def test_a_schedule_of_security_fixes_says_nothing_of_another_suspect(
    sim: PackagedFleet, fleet: TestClient, console: TestClient, after_failure: str
) -> None:
    sim.check()
    form = page_of(fleet, "shop") + "/patch"
    submit(console, form, form)
    sim.run(900)
    sim.schedule(policy={"security_only": True}, after_failure=after_failure)
    shown = sim.show()
    warnings = sim.database.read_now(lambda tx: schedule_forecast.of_schedule(tx, shown, sim.now))
    assert "cart" not in " ".join(warnings)


def test_the_cause_of_a_rollback_is_the_stored_one(held: PackagedFleet, fleet: TestClient) -> None:
    def cause(name: str) -> str:
        return fleet.post("/api/tools/rollback_cause", json={"targets": [name]}).json()["summary"]

    assert f"{SERVICE} has failed" in cause("shop")
    assert "Cause: cart 2" in cause("shop")
    assert cause("wiki") == "No stored patch of wiki was rolled back."


@pytest.mark.parametrize(
    ("words", "hint"),
    [(["nginx"], "nanny-ops hold add nginx --"), (["release", "x"], " remove x"), (["lst"], " list'?")],
)
def test_a_word_that_is_no_command_gets_a_hint(cli: Cli, words: list[str], hint: str) -> None:
    done = cli("hold", *words)
    assert done.exit_code == 2, done.output
    assert hint in done.output, done.output


def test_lists_tell_a_partial_run_in_the_words_of_its_report(sim: PackagedFleet, console: TestClient, cli: Cli) -> None:
    sim.without_downgrades().schedule()
    sim.check()
    sim.run(6 * 3600)
    assert sim.runs()[-1].result == "partial"
    listed = cli("schedule", "list", "--wide").stdout
    report, page = sim.morning_report(), words_of(console.get("/console/schedules"))
    for text, words in ((report, "1 guest rolled back"), (listed, "1 rolled back"), (page, "1 rolled back")):
        assert words in text
        assert "partial" not in text


def test_a_held_cause_leaves_no_doubt_until_a_newer_version_is_offered(sim: PackagedFleet, cli: Cli) -> None:
    sim.schedule()
    sim.check()
    sim.run(6 * 3600)
    sim.run(0)
    schedule = sim.runs()[-1].schedule_id
    assert "cart 2 is suspected of having broken shop" in cli("hold", "list").stdout
    last = sim.targets(sim.runs()[-1].rollout_id)["shop"].verdict.search.tries[-1].order_id
    spec = sim.database.read_now(lambda tx: order_store.find(tx, last)).request_as(PatchSpec)
    assert [one.reason for one in spec.held_back] == ["2 was in a failed patch of shop."]
    preview = cli("schedule", "preview", schedule).output
    assert "Held by nanny-ops: cart 2 on shop" in preview
    assert "In doubt" not in preview
    sim.publish("cart")
    sim.check()
    assert "In doubt: shop." in cli("schedule", "preview", schedule).output


@pytest.mark.safeguard
@pytest.mark.parametrize("released", ["shop", "wiki"])
def test_a_suspect_that_is_released_for_one_guest_stays_held_for_the_others(
    fleet: TestClient, now: datetime, cli: Cli, released: str
) -> None:
    database, names = fleet.app.state.control.database, ("shop", "wiki", "zoo")
    database.write_now(lambda tx: tx.connection.execute(delete(guests)))
    sim = PackagedFleet(database, now, {name: ["cart"] for name in names})
    sim.publish("cart", breaks=names)
    sim.schedule()
    sim.check()
    sim.run(6 * 3600)
    before = {name: len(sim.guests[name].rollbacks) for name in names}
    assert cli("hold", "remove", "cart", "--guest", released).exit_code == 0
    assert suspects(fleet)[0]["applies_to"] == ", ".join(name for name in names if name != released)
    next_night(sim)
    assert [name for name in names if len(sim.guests[name].rollbacks) > before[name]] == [released]
    assert suspects(fleet)[0]["applies_to"] == ", ".join(names)


def test_suspects_and_reports_outlive_their_schedule(held: PackagedFleet, fleet: TestClient) -> None:
    before = suspects(fleet), fleet.get("/api/reports").json()["items"]
    assert all(before)
    fleet.delete(f"/api/schedules/{fleet.get('/api/schedules').json()['items'][0]['id']}").raise_for_status()
    assert (suspects(fleet), fleet.get("/api/reports").json()["items"]) == before


@pytest.mark.parametrize("for_one", [False, True])
def test_a_release_can_be_undone_until_the_next_patch(held: PackagedFleet, fleet: TestClient, for_one: bool) -> None:
    (suspect,) = suspects(fleet)
    path = f"{HOLDS}/{suspect['id']}" + (f"/targets/{suspect['guest_id']}" if for_one else "")
    (loss,) = fleet.post("/api/losses", json={"method": "DELETE", "path": path, "keep": True}).json()["losses"]
    undo = f"/api/saved-copies/{loss['undo'].split()[-1]}/restore"
    fleet.delete(path).raise_for_status()
    assert suspects(fleet) == []
    fleet.post(undo).raise_for_status()
    assert suspects(fleet) == [suspect]
    fleet.delete(path).raise_for_status()
    held.guests["shop"].broken_by.clear()
    next_night(held)
    assert (held.pending(), fleet.post(undo).status_code) == ({}, 409)


@pytest.mark.safeguard
def test_a_viewer_releases_no_suspect_either_for_all_or_for_one_target(held: PackagedFleet, fleet: TestClient) -> None:
    (suspect,) = [
        one for one in fleet.get(HOLDS, params={"suspects": True}).json()["items"] if one["package"] == "cart"
    ]
    for_all = f"{HOLDS}/{suspect['id']}"
    for_one = f"{for_all}/targets/{suspect['guest_id']}"
    sign_in_as(fleet, "viewer")
    login = fleet.post("/api/auth/login", json={"email": f"viewer@{TEAM}.example.com", "password": PASSWORD})
    viewer = {"Authorization": f"Bearer {login.json()['access_token']}"}
    assert [fleet.delete(path, headers=viewer).status_code for path in (for_all, for_one)] == [403, 403]
    assert fleet.delete(for_one).status_code == 200
