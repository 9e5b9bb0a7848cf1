"""The windows of guests and the pause, against the app with simulated agents."""

import json
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from fastapi.testclient import TestClient

from nanny_ops.cli.operator.fleet import proxmox, status
from nanny_ops.cli.operator.notifications import report
from nanny_ops.cli.operator.patching import order, patch_now, reboot
from nanny_ops.cli.operator.schedules import pause, schedule
from nanny_ops.cli.operator.windows import window
from nanny_ops.client import Client
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.store import audit_store, team_store
from nanny_ops.control.assistant import fleet_checks
from nanny_ops.control.assistant.fleet_view import FleetView
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.failures import condition
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.gate import interruption
from nanny_ops.control.installation.checks import pause as pause_check
from nanny_ops.control.pause import store as pause_store
from nanny_ops.control.pause import switch
from nanny_ops.control.pause.store import StoredPause
from nanny_ops.control.schedules import run as schedule_run
from nanny_ops.control.windows import store as window_store
from nanny_ops.control.windows.store import Window
from nanny_ops.errors import Conflict
from nanny_ops.protocol.condition import Condition
from nanny_ops.protocol.pause import PauseRequest
from tests.fakes.simulated_fleet import PERSON, SimulatedFleet
from tests.support.form_fields import press
from tests.support.operator_client import submit
from tests.support.typed_command import said, typed
from tests.unit.control import cluster_site
from tests.unit.control.cluster_site import TEAM
from tests.unit.control.gate import stored_order

HOME = {"select": {"clusters": ["home"]}, "all": False}
PLAIN = "--cluster home --protect none --probe none --recheck 0 --ring 100% --reboot never --time-zone UTC"
SHOP = {"agent_id": "n1", "vmid": "110"}
#: Each request that interrupts the guest shop without a rollout.
SINGLE = {
    "patch": ("/api/patches", {**SHOP, "mode": "apply"}),
    "order": ("/api/orders", {**SHOP, "kind": "patch", "mode": "apply"}),
    "reboot": ("/api/reboots", SHOP),
    "restart": ("/api/orders", {**SHOP, "kind": "restart", "unit": "nginx"}),
    "reboot of its node": ("/api/reboots", {"agent_id": "n1"}),
}


@pytest.fixture
def sim(fleet: TestClient, order_command: object, now: datetime, monkeypatch: pytest.MonkeyPatch) -> SimulatedFleet:
    """Return a second cluster with the guests shop (110), mail (111) and nginx (112)."""
    control = fleet.app.state.control
    made = SimulatedFleet(control.database, now)
    made.by_vmid.update(dict.fromkeys(range(100, 110)))  # the numbers of the first cluster are taken
    made.add_cluster("home", ["n1"], {"shop": "Money", "mail": "", "nginx": ""})
    for name in ("shop", "mail", "nginx"):
        made.machines[name].seconds = 20
    control.clock = lambda: made.now

    def watch(*_: Any) -> Iterator[tuple[str, dict[str, Any]]]:
        for _step in range(20):
            made.run(20)
            yield "", {}

    monkeypatch.setattr(Client, "watch", watch)
    for module in (status, report, patch_now, reboot, schedule, pause, window, proxmox):
        monkeypatch.setattr(module, "connect", order.connect)
    return made


def daily(sim: SimulatedFleet, minutes: int) -> str:
    """Return the time of day that is some minutes from now."""
    return f"{(sim.now + timedelta(minutes=minutes)).astimezone(UTC):%H:%M}"


def give_window(sim: SimulatedFleet, minutes: int, length: str = "1h", whom: str = "--guest shop") -> str:
    return said(f"window add own --cron {daily(sim, minutes)} --duration {length} --time-zone UTC {whom}")


def refusal(line: str) -> str:
    done = typed(line)
    assert done.exit_code != 0, done.output
    return f"{done.output} {done.exception}"


def open_schedule(sim: SimulatedFleet) -> str:
    """Let the window of the schedule open, and return the rollout of that run."""
    said(f"schedule add night {daily(sim, 2)} {PLAIN}")
    sim.run(125)
    sim.database.write_now(lambda tx: schedule_run.advance_due(tx, sim.now))
    return said("schedule runs night --json").partition('"rollout_id": "')[2].partition('"')[0]


def emergencies(sim: SimulatedFleet) -> list[str]:
    rows, _ = sim.database.read_now(lambda tx: audit_store.page(tx, audit_store.Filter(teams=None), 100, 0))
    details = [json.loads(row.detail) for row in rows]
    return [detail["emergency"] for detail in details if "emergency" in detail]


def pause_now(sim: SimulatedFleet) -> None:
    sim.database.write_now(lambda tx: switch.pause(tx, PERSON, PauseRequest(reason="outage"), sim.now))


@pytest.mark.safeguard
@pytest.mark.parametrize("way", SINGLE)
def test_a_single_task_needs_the_window_or_a_reason(sim: SimulatedFleet, fleet: TestClient, way: str) -> None:
    give_window(sim, 120, whom="--tag money")
    path, body = SINGLE[way]
    refused = fleet.post(path, json=body)
    assert refused.status_code == 409
    assert "shop may be interrupted only in its maintenance window own. The next opening is on" in refused.text
    assert fleet.post(path, json=body | {"emergency": " "}).status_code == 409
    assert fleet.post(path, json=body | {"emergency": "ticket 7"}).is_success
    assert "ticket 7" in emergencies(sim)


@pytest.mark.safeguard
@pytest.mark.parametrize("way", SINGLE)
def test_no_single_task_passes_a_pause(sim: SimulatedFleet, fleet: TestClient, way: str) -> None:
    said("pause --reason outage")
    path, body = SINGLE[way]
    refused = fleet.post(path, json=body | {"emergency": "ticket 7"})
    assert refused.status_code == 409
    assert "outage. To allow changes again, run 'nanny-ops resume'." in refused.text
    said("resume")
    assert fleet.post(path, json=body).is_success


@pytest.mark.safeguard
@pytest.mark.parametrize("stop", ["pause", "window"])
def test_a_queued_task_does_not_begin_after_the_permission_has_ended(
    sim: SimulatedFleet, fleet: TestClient, stop: str
) -> None:
    placed = fleet.post("/api/patches", json={**SHOP, "mode": "apply"}).json()
    said("pause") if stop == "pause" else give_window(sim, 120)
    sim.run(60)
    assert sim.begun() == []
    assert fleet.get(f"/api/patches/{placed['id']}").json()["status"] == "cancelled"


@pytest.mark.safeguard
def test_a_named_patch_is_refused_outside_the_window_but_a_scan_is_not(sim: SimulatedFleet, fleet: TestClient) -> None:
    give_window(sim, 120)
    assert "give a reason with the emergency option" in refusal("patch shop --yes")
    assert "give a reason with the emergency option" in " ".join(said("patch shop mail --preview").split())
    assert "window own" in refusal("reboot shop --yes")
    said("patch shop --dry-run")
    assert sim.begun() == []
    sim.machines["shop"].reboot_required = True
    said("patch shop --yes --emergency 'ticket 7'")
    assert (sim.begun(), sim.begun("reboot")) == (["shop"], ["shop"])
    assert "ticket 7" in emergencies(sim)


@pytest.mark.safeguard
def test_a_run_reports_the_guest_with_its_next_window_and_does_not_fail(sim: SimulatedFleet, fleet: TestClient) -> None:
    give_window(sim, 120)
    key = sim.start(**HOME)
    sim.run(200)
    assert sorted(sim.begun()) == ["mail", "nginx"]
    assert fleet.get(f"/api/reports/{key}").json()["severity"] == "success"
    assert "shop may be interrupted only in its maintenance window own. The next opening" in said(f"report {key}")
    assert said("patch --tag money --yes --quiet") == ""


@pytest.mark.safeguard
def test_a_window_that_is_added_during_a_run_counts(sim: SimulatedFleet) -> None:
    key = sim.start(**HOME, rings=[{"concurrency": 1}])
    sim.run(10)
    give_window(sim, 120, whom="--guest nginx")
    sim.run(200)
    assert sorted(sim.begun()) == ["mail", "shop"]
    assert (sim.get(key).outcome, sim.targets(key)["nginx"].state) == ("ok", "skipped")


def test_a_schedule_waits_for_a_window_that_opens_during_its_run(sim: SimulatedFleet) -> None:
    give_window(sim, 60)
    opens, key = sim.now.replace(second=0, microsecond=0) + timedelta(minutes=60), open_schedule(sim)
    sim.run(1800)
    assert sorted(sim.begun()) == ["mail", "nginx"]
    sim.run(3600)
    assert opens <= sim.jobs[-1].start <= opens + timedelta(minutes=1)
    assert (sim.begun()[-1], sim.get(key).outcome) == ("shop", "ok")


def test_a_patch_that_would_overrun_the_window_does_not_begin(sim: SimulatedFleet) -> None:
    give_window(sim, -55)
    key = sim.start(**HOME)
    sim.run(200)
    assert "would not finish in time" in sim.targets(key)["shop"].reason
    assert sim.get(key).outcome == "ok"


def test_a_window_that_no_patch_fits_into_needs_attention(sim: SimulatedFleet) -> None:
    give_window(sim, 0, "5m")
    key = sim.start(**HOME)
    sim.run(200)
    assert "extend the window" in sim.targets(key)["shop"].reason
    assert sim.get(key).outcome == "partial"


def test_a_guest_shows_its_times_and_an_unmet_window_is_a_finding(sim: SimulatedFleet, fleet: TestClient) -> None:
    def unmet() -> list[str]:
        person, settings = Person("u", "", "", is_admin=True, roles={TEAM: "admin"}), fleet.app.state.control.settings
        found = sim.database.read_now(lambda tx: [*fleet_checks.run(FleetView(tx, person, settings, sim.now), TEAM)])
        return [one.name for one in found if one.kind == "window_not_met" and one.detail]

    give_window(sim, 600)
    said(f"schedule add night {daily(sim, 60)} {PLAIN}")
    assert "none, since no schedule runs during the guest's window" in said("guest show shop")
    assert unmet() == ["shop (110)"]
    added = said("schedule add sunday --window own --guest shop")
    assert "Also in the schedule night" in added
    times = fleet.get("/api/proxmox/guests/guest-110").json()["patch_times"]
    assert (times["schedules"], times["windows"]) == (["night", "sunday"], ["own"])
    assert times["next_patch"] == times["next_window"]
    assert f"{daily(sim, 600)} UTC (sunday)" in said("guest show shop")
    assert unmet() == []


@pytest.mark.parametrize(
    ("options", "message"),
    [("--guest shoop", "shoop"), ("--guest ''", "--guest is empty")],
)
def test_a_window_that_would_protect_nothing_is_refused(sim: SimulatedFleet, options: str, message: str) -> None:
    assert message in refusal(f"window add own --cron 04:00 --duration 1h {options}")


def test_a_change_keeps_the_guests_and_names_a_tag_that_nobody_has(sim: SimulatedFleet, fleet: TestClient) -> None:
    give_window(sim, 120)
    assert "No guest has the tag mony" in said("window change own --duration 2h --tag mony --guest mail")
    assert fleet.get("/api/windows/own").json()["guests"] == ["mail", "shop"]
    said("window change own --clear-guests --guest nginx")
    assert fleet.get("/api/windows/own").json()["guests"] == ["nginx"]


@pytest.mark.safeguard
def test_the_window_of_a_schedule_keeps_its_guests_and_outlives_the_schedule(
    sim: SimulatedFleet, fleet: TestClient
) -> None:
    said(f"schedule add night {daily(sim, 120)} {PLAIN}")
    said("window change night --guest shop")
    said(f"schedule change night {daily(sim, 180)}")
    assert fleet.delete("/api/schedules/night").is_success
    assert fleet.get("/api/windows/night").json()["guests"] == ["shop"]


@pytest.mark.safeguard
def test_a_pause_lets_the_running_patch_finish_and_lists_it(sim: SimulatedFleet) -> None:
    sim.machines["shop"].reboot_required = True
    key = sim.start(**HOME, rings=[{"concurrency": 1}], reboot="if-required")
    sim.run(10)
    assert "patching shop" in said("pause --reason outage")
    sim.run(200)
    assert (sim.begun(), sim.begun("reboot")) == (["shop"], [])
    assert "All changes are paused" in sim.get(key).reason
    assert "outage" in said("status")
    assert "outage" in refusal("patch --all --yes --quiet")
    said("patch mail --dry-run")
    said("resume")
    sim.run(400)
    assert (sim.begun(), sim.begun("reboot")) == (["shop", "mail", "nginx"], ["shop"])


@pytest.mark.safeguard
def test_a_run_that_somebody_waits_for_does_not_go_on_after_the_pause(sim: SimulatedFleet) -> None:
    key = sim.start(**HOME, rings=[{"concurrency": 1}], careful=True)
    sim.run(10)
    pause_now(sim)
    sim.run(200)
    assert (sim.get(key).state, sim.begun()) == ("aborted", ["shop"])


@pytest.mark.safeguard
def test_a_schedule_skips_its_run_during_a_pause(sim: SimulatedFleet, fleet: TestClient) -> None:
    pause_now(sim)
    assert open_schedule(sim) == ""
    assert fleet.get("/api/schedules/night").json()["last_run"]["state"] == "skipped"
    assert "outage" in refusal("schedule run night")
    sim.run(60)
    assert sim.begun() == []


def test_a_pause_ends_by_itself_and_one_without_an_end_is_announced_each_week(
    sim: SimulatedFleet, fleet: TestClient
) -> None:
    def keys(days: int) -> list[str]:
        at = sim.now + timedelta(days=days)
        return sim.database.read_now(lambda tx: [one.key for one in pause_check.find(tx, TEAM, at)])

    assert "in the past" in refusal("pause --until 2020-01-01")
    said(f"pause --until {(sim.now + timedelta(days=2)).isoformat()}")
    assert (len(keys(1)), keys(3)) == (1, [])
    fleet.put("/api/pause").raise_for_status()
    assert keys(0) == keys(6) != keys(8)


def test_a_second_pause_keeps_the_reason_and_marks_the_next_run(sim: SimulatedFleet, fleet: TestClient) -> None:
    said(f"schedule add night {daily(sim, 60)} {PLAIN}")
    fleet.put("/api/pause", json={"reason": "outage", "until": (sim.now + timedelta(minutes=30)).isoformat()})
    assert "still paused" not in typed("status").output
    assert "This replaces: " in said("pause")
    (found,) = fleet.get("/api/pause").json()["pauses"]
    assert (found["reason"], found["until"]) == ("outage", None)
    assert "unless changes are still paused" in " ".join(typed("status").output.split())
    assert said("schedule preview night").count("The next run is skipped.") == 1


def test_further_guests_of_a_window_are_no_loss(sim: SimulatedFleet, fleet: TestClient) -> None:
    def losses(*guest_ids: str) -> str:
        body = {"name": "own", "cron": daily(sim, 120), "duration_seconds": 3600, "guest_ids": guest_ids}
        request = {"method": "PUT", "path": "/api/windows/own", "body": body}
        return fleet.post("/api/losses", json=request).raise_for_status().text

    assert "These guests now get updates only from a run during this window." in give_window(sim, 120)
    assert "loses" not in losses("guest-110", "guest-111")
    assert "loses its earlier guest ids" in losses("guest-111")
    assert "patch times" not in said("guest show mail")


def test_a_patch_of_several_guests_has_a_field_for_the_reason(sim: SimulatedFleet, console: TestClient) -> None:
    def preview(*vmids: int, **fields: str) -> str:
        guests = [f"guest-{vmid}" for vmid in vmids]
        return submit(console, "/console/guests", "/console/patch/selected", guest=guests, **fields).text

    give_window(sim, 120, whom="--guest shop --guest mail")
    for page in (preview(110, 112), preview(110, 111)):
        assert "may be interrupted only" in page
        assert ("--emergency" in page, 'name="emergency"' in page) == (False, True)
    assert page.count('type="hidden" name="guest"') == 2
    assert "Patch 2 guests now" in preview(110, 111, emergency="ticket 7")


def test_a_refused_form_asks_for_the_reason(sim: SimulatedFleet, console: TestClient) -> None:
    give_window(sim, 120)
    page = console.get("/console/guests/guest-110").text
    assert 'name="emergency"' not in page
    with pytest.raises(AssertionError, match="may be interrupted only") as refused:
        press(console, page, "Reboot")
    press(console, str(refused.value), "Reboot", emergency="ticket 7")
    assert "ticket 7" in emergencies(sim)


DOWNGRADE = {"mode": "apply", "downgrade": {"packages": ["app"]}}
#: The kind and the fields of orders for guest 100 of ``cluster_site``, unless they name another target.
ORDERS: dict[str, tuple[str, dict[str, Any]]] = {
    **{kind: (kind, {}) for kind in ("patch", "reboot", "restart", "prune", "rollback")},
    "scan": ("patch", {"request": {"mode": "dry-run"}}),
    "urgent": ("rollback", {"request": {"is_urgent": True}}),
    "step": ("patch", {"parent_id": "rollout-1"}),
    "downgrade": ("patch", {"parent_id": "downgrade-1", "request": DOWNGRADE}),
    "search": (
        "patch",
        {"parent_id": "downgrade-1", "request": DOWNGRADE | {"downgrade": {"packages": [], "is_unattended": True}}},
    ),
    "emergency": ("patch", {"request": {"mode": "apply", "emergency": "ticket 7"}}),
    "emergency_rollback": ("rollback", {"request": {"emergency": "ticket 7"}}),
    "neighbour_rollback": ("rollback", {"target": "qemu:106", "vmid": 106}),
    "unknown_rollback": ("rollback", {"target": "lxc:999", "vmid": 999}),
    "node_patch": ("patch", {"target": "host", "vmid": None}),
    "node_reboot": ("reboot", {"target": "host", "vmid": None}),
    "other_node_reboot": ("reboot", {"target": "host", "vmid": None, "agent_id": "a2"}),
}
CHANGES = "patch reboot restart search node_reboot"
ALL_CHANGES = f"{CHANGES} prune emergency node_patch other_node_reboot"


def stop(tx: Tx, how: str, team_id: str, now: datetime) -> None:
    """Store a pause, or a window of guest 100 that is open or closed now."""
    if how == "pause":
        pause_store.put(tx, StoredPause(team_id, "", "", now, None))
        return
    cron = f"0 {(now.astimezone(UTC).hour + (how == 'closed') * 12) % 24} * * *"
    request = {"name": "own", "cron": cron, "duration_seconds": 7200, "time_zone": "UTC", "guest_ids": ["guest-100"]}
    window_store.add(tx, Window("window-1", team_id, "own", request, 1, "admin", now, now))


def break_guest(monkeypatch: pytest.MonkeyPatch) -> None:
    states = {TargetId("c1", "lxc:100"): Condition(state="needs_repair")}
    monkeypatch.setattr(condition, "at", lambda _tx, place: states.get(place, condition.WORKS))


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("how", "team_id", "is_broken", "refused", "overridable"),
    [
        ("pause", TEAM, False, ALL_CHANGES, "rollback downgrade neighbour_rollback unknown_rollback"),
        ("pause", TEAM, True, ALL_CHANGES, "neighbour_rollback unknown_rollback"),
        ("pause", "other", False, "", ""),
        ("closed", TEAM, False, "", f"{CHANGES} rollback downgrade"),
        ("closed", TEAM, True, "", CHANGES),
        ("closed", "other", False, "", ""),
        ("open", TEAM, False, "", ""),
    ],
)
def test_a_pause_or_a_closed_window_stops_every_change_except_the_repair_of_a_broken_guest(
    database: Database,
    now: datetime,
    monkeypatch: pytest.MonkeyPatch,
    how: str,
    team_id: str,
    is_broken: bool,
    refused: str,
    overridable: str,
) -> None:
    def refusals(tx: Tx) -> Iterator[tuple[str, tuple[str, bool]]]:
        for name, (kind, fields) in ORDERS.items():
            try:
                interruption.require_allowed(tx, stored_order.order(kind, now, **fields), now)
            except Conflict as error:
                yield name, (error.details["forbidden_by"], error.details["may_override"])

    cluster_site.build(database, now)
    database.write_now(lambda tx: (team_store.add(tx, "other", "other", now), stop(tx, how, team_id, now)))
    if is_broken:
        break_guest(monkeypatch)
    cause = "pause" if how == "pause" else "window"
    expected = dict.fromkeys(refused.split(), (cause, False)) | dict.fromkeys(overridable.split(), (cause, True))
    assert database.read_now(lambda tx: dict(refusals(tx))) == expected


@pytest.mark.safeguard
def test_a_kernel_pin_passes_a_pause_only_with_a_reason_or_for_a_broken_target(
    database: Database, now: datetime, monkeypatch: pytest.MonkeyPatch
) -> None:
    def ask(team_id: str, scope: str, emergency: str) -> None:
        place = TargetId(scope, "lxc:100")
        database.read_now(lambda tx: interruption.require_undo_unpaused(tx, team_id, place, emergency, now))

    database.write_now(lambda tx: stop(tx, "pause", TEAM, now))
    break_guest(monkeypatch)
    for allowed in (("other", "c2", ""), (TEAM, "c1", ""), (TEAM, "c2", "ticket 7")):
        ask(*allowed)
    for emergency in ("", " "):
        with pytest.raises(Conflict):
            ask(TEAM, "c2", emergency)
