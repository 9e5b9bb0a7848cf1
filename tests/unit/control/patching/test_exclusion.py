"""Guests that are left alone or excluded from a schedule, against the app with simulated agents."""

import json
from collections.abc import Iterator
from datetime import datetime, timedelta
from typing import Any

import pytest
from fastapi.testclient import TestClient

from nanny_ops.cli.operator.fleet import guest_exclusion, status, updates
from nanny_ops.cli.operator.notifications import report
from nanny_ops.cli.operator.patching import hold, order, patch_now
from nanny_ops.cli.operator.patching.run_options import NAMES
from nanny_ops.cli.operator.schedules import exclusion_list, schedule
from nanny_ops.cli.operator.support import guest_as_package
from nanny_ops.client import Client
from nanny_ops.control.fleet import left_alone
from tests.fakes.simulated_fleet import SimulatedFleet
from tests.support.operator_client import sign_in_as, submit
from tests.support.typed_command import said, typed
from tests.unit.control.cluster_site import TEAM

SHOP = "/api/proxmox/guests/guest-110"
HOME = {"select": {"clusters": ["home"]}, "all": False}


@pytest.fixture
def sim(fleet: TestClient, order_command: object, now: datetime, monkeypatch: pytest.MonkeyPatch) -> SimulatedFleet:
    """Return a second cluster with the guests shop (110), mail (111) and nginx (112), and a schedule for it."""
    control = fleet.app.state.control
    made = SimulatedFleet(control.database, now)
    made.by_vmid.update(dict.fromkeys(range(100, 110)))  # the numbers of the first cluster are taken
    made.add_cluster("home", ["n1"], {"shop": "", "mail": "", "nginx": ""})
    for name in ("shop", "mail", "nginx"):
        made.machines[name].seconds = 20
    control.clock = lambda: made.now

    def watch(*_: Any) -> Iterator[tuple[str, dict[str, Any]]]:
        for _step in range(20):
            made.run(20)
            yield "", {}

    monkeypatch.setattr(Client, "watch", watch)
    for module in (guest_exclusion, status, updates, report, hold, patch_now, schedule):
        monkeypatch.setattr(module, "connect", order.connect)
    said(
        "schedule add week mon 02:00 --cluster home --protect none --probe none --recheck 0 --ring 100% --reboot never"
    )
    return made


def refusal(line: str) -> str:
    done = typed(line)
    assert done.exit_code != 0, done.output
    return f"{done.output} {done.exception}"


def run_week(sim: SimulatedFleet) -> list[str]:
    said("schedule run week")
    sim.run(200)  # the operator's token must not expire
    return sorted(sim.begun())


@pytest.mark.safeguard
def test_the_tag_excludes_in_any_case_and_outlasts_include(sim: SimulatedFleet) -> None:
    sim.report("shop", tags="prod;No-Patch")
    sim.report("mail", tags="no-patching")
    assert "remove the tag no-patch" in refusal("guest include shop")
    assert run_week(sim) == ["mail", "nginx"]


def test_an_exclusion_that_ends_before_the_next_run_is_not_in_its_preview(sim: SimulatedFleet) -> None:
    end = sim.now + timedelta(minutes=1)
    said(f"guest exclude shop --until {end.isoformat()}")
    assert "Not patched by nanny-ops" not in said("schedule preview week")
    assert sim.database.read_now(lambda tx: left_alone.excluded(tx, [TEAM], sim.now)) == {"guest-110"}
    sim.run(61)
    assert "shop" in run_week(sim)


@pytest.mark.safeguard
@pytest.mark.parametrize("by_tag", [False, True])
def test_a_rollout_under_way_skips_a_guest_without_an_alarm(
    sim: SimulatedFleet, fleet: TestClient, by_tag: bool
) -> None:
    key = sim.start(**HOME, rings=[{"concurrency": 1}])
    sim.run(10)
    if by_tag:
        sim.report("nginx", tags="no-patch")
    else:
        said("guest exclude nginx")
    sim.run(200)
    assert sorted(sim.begun()) == ["mail", "shop"]
    assert sim.get(key).outcome == "ok"
    assert fleet.get(f"/api/reports/{key}").json()["severity"] == "success"
    assert "Not patched by nanny-ops: nginx (excluded)" in said(f"report {key}")


@pytest.mark.parametrize("by_tag", [False, True])
def test_an_order_that_waits_for_its_agent_is_withdrawn(sim: SimulatedFleet, fleet: TestClient, by_tag: bool) -> None:
    key = sim.start(**HOME)
    sim.silent.add("n1")
    sim.run(1)
    sim.silent.clear()
    assert sim.targets(key)["shop"].state == "running"
    if by_tag:
        sim.report("shop", tags="no-patch")
    else:
        said("guest exclude shop")
    sim.run(200)
    assert sorted(sim.begun()) == ["mail", "nginx"]
    assert fleet.get(f"/api/reports/{key}").json()["severity"] == "success"
    assert "Not patched by nanny-ops: shop (excluded)" in said(f"report {key}")


def test_an_excluded_canary_is_replaced(sim: SimulatedFleet) -> None:
    key = sim.start(**HOME, rings=[{"names": ["shop"]}])
    said("guest exclude shop")
    sim.run(200)
    assert sorted(sim.begun()) == ["mail", "nginx"]
    assert sim.get(key).outcome == "ok"


def test_a_schedule_whose_guests_are_all_left_alone_does_not_fail(sim: SimulatedFleet, fleet: TestClient) -> None:
    said("guest exclude shop mail nginx")
    assert run_week(sim) == []
    assert fleet.get("/api/schedules/week").json()["last_run"]["state"] == "open"


@pytest.mark.safeguard
def test_a_patch_by_hand_needs_its_own_option(sim: SimulatedFleet) -> None:
    said("guest exclude shop --reason frozen")
    assert "frozen" in refusal("patch shop --yes")
    said("patch shop --dry-run")
    assert sim.begun() == []
    said("patch shop --yes --ignore-exclusion")
    assert sim.begun() == ["shop"]


@pytest.mark.safeguard
def test_no_request_for_many_or_one_passes_an_exclusion(sim: SimulatedFleet, fleet: TestClient) -> None:
    said("guest exclude shop")
    terms = {"mode": "apply", "ignore_exclusion": True}
    plan = fleet.post("/api/rollouts/plan", json={"policy": terms, **HOME}).json()
    assert [(item["name"], item["kept_by"]) for item in plan["skipped"]] == [("shop", "admin")]
    assert fleet.post("/api/patches", json={"agent_id": "n1", "vmid": "110", "mode": "apply"}).status_code == 409
    refused = fleet.post("/api/schedules", json={"name": "x", "time": "mon 02:00", "policy": terms})
    assert "ignore_exclusion" in refused.text
    assert refused.is_client_error


@pytest.mark.parametrize("body", [{"expires_at": "2001-01-01"}, {"expires_at": "soon"}, {"until": "2031-01-01"}])
def test_an_exclusion_with_a_wrong_end_is_refused(sim: SimulatedFleet, fleet: TestClient, body: dict[str, str]) -> None:
    assert fleet.put(f"{SHOP}/exclusion", json=body).is_client_error
    assert fleet.get(SHOP).json()["upkeep"].get("exclusion") is None


def test_the_switch_of_the_page_is_for_operators_of_the_team(sim: SimulatedFleet, fleet: TestClient) -> None:
    page = "/console/guests/guest-110"
    for stranger in (sign_in_as(fleet, "viewer"), sign_in_as(fleet, "operator", "other")):
        submit(stranger, "/console/guests", f"{page}/exclude", reason="mine")
        assert fleet.get(SHOP).json()["upkeep"].get("exclusion") is None
    console = sign_in_as(fleet, "operator")
    assert f'action="{page}/exclude"' in console.get(page).text
    submit(console, page, f"{page}/exclude", reason="<b>frozen")
    assert "&lt;b&gt;frozen" in console.get(page).text
    assert fleet.get(SHOP).json()["upkeep"]["kept_by"] == "admin"
    submit(console, page, f"{page}/include")
    assert fleet.get(SHOP).json()["upkeep"].get("exclusion") is None


def test_a_change_adds_an_exclusion_and_shows_the_list(sim: SimulatedFleet) -> None:
    assert "No longer patched: shop." in said("schedule change week --exclude-guest 110")
    second = said("schedule change week --exclude-guest 111")
    assert "Now also patched" not in second
    assert "except shop (110), mail (111)" in second
    ended = said("schedule change week --unset exclude-guest=shop")
    assert "Now also patched: shop." in ended
    assert "except mail (111) (was:" in ended


@pytest.mark.parametrize(
    ("option", "part", "field", "first", "second"),
    [
        ("exclude-guest", "exclude", "names", "sh*", "ma*"),
        ("exclude-guest", "exclude", "ranges", "1-2", "3-4"),
        ("exclude-guest", "exclude", "vmids", 110, 111),
        ("exclude-tag", "exclude", "tags", "db", "lab"),
        ("exclude-pool", "exclude", "pools", "prod", "test/shop"),
        ("exclude-node", "exclude", "nodes", "pve8", "pve9"),
        ("exclude", "policy", "exclude", "vim", "curl"),
        ("restart-except", "policy", "restart_except", "nginx", "postgresql*"),
    ],
)
def test_only_unset_ends_an_exclusion(
    sim: SimulatedFleet, fleet: TestClient, option: str, part: str, field: str, first: object, second: object
) -> None:
    def after(options: str) -> list[object]:
        said(f"schedule change week {options}")
        return fleet.get("/api/schedules/week").json()[part][field]

    assert after(f"--{option} {first} --restart-services") == [first]
    assert after(f"--{option} {second} --careful") == [first, second]
    assert after(f"--{option} {first}") == [first, second]
    assert after(f"--unset {option}={first}") == [second]
    assert after(f"--unset {option} --{option} {first}") == [first]
    assert after(f"--unset {option}") == []


def test_every_option_that_excludes_adds_to_its_list() -> None:
    assert {name for name in NAMES if "exclude" in name or "except" in name} == set(exclusion_list.LISTS)


@pytest.mark.parametrize(
    ("value", "advice"),
    [
        ("exclude-guest=mail", "Give one of: 110."),
        ("exclude-guest=", "Give one of: 110."),
        ("exclude-guest=110,111", "repeat --unset"),
        ("exclude-tag=db", "The list is empty."),
        ("tag=web", "only an exclusion"),
    ],
)
def test_a_mistaken_unset_ends_no_exclusion(sim: SimulatedFleet, fleet: TestClient, value: str, advice: str) -> None:
    said("schedule change week --exclude-guest 110")
    assert advice in refusal(f"schedule change week --unset {value}")
    assert fleet.get("/api/schedules/week").json()["exclude"]["vmids"] == [110]


@pytest.mark.parametrize(
    ("line", "on_terminal"), [("schedule change week --exclude Shop", True), ("patch mail --yes --exclude 110", False)]
)
def test_a_guest_among_the_packages_is_refused(
    sim: SimulatedFleet, line: str, on_terminal: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(guest_as_package, "is_window", lambda: on_terminal)
    assert "nanny-ops guest exclude shop" in refusal(line)


@pytest.mark.parametrize(("name", "on_terminal"), [("nginx", True), ("shop", False)])
def test_a_package_with_the_name_of_a_guest_is_only_warned_of(
    sim: SimulatedFleet, fleet: TestClient, name: str, on_terminal: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(guest_as_package, "is_window", lambda: on_terminal)
    assert f"nanny-ops guest exclude {name}" in said(f"schedule change week --exclude {name}")
    assert fleet.get("/api/schedules/week").json()["policy"]["exclude"] == [name]


def test_a_hold_with_the_name_of_a_guest_is_added_at_a_terminal_too(
    sim: SimulatedFleet, fleet: TestClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(guest_as_package, "is_window", lambda: True)
    output = said("hold add shop --reason 'in advance'")
    (added,) = fleet.get("/api/package-exceptions").json()["items"]
    assert added["id"] in output
    assert "nanny-ops guest exclude shop" in output


def test_a_stray_number_is_no_time(sim: SimulatedFleet) -> None:
    assert "commas" in refusal("schedule change week --exclude-guest 110 5")


def test_all_agree_on_the_next_run_after_a_skip_and_a_pause(sim: SimulatedFleet, fleet: TestClient) -> None:
    said("schedule skip week")
    draft = json.loads(typed("schedule change week sun 04:00 --preview --json").stdout)
    said("schedule change week sun 04:00")
    stored = fleet.get("/api/schedules/week").json()
    assert draft["next"] == stored["next"]
    assert draft["skip_at"] == stored["skip_at"]
    assert stored["skip_at"] < stored["next"]["start"]
    said(f"schedule pause week --until {sim.now + timedelta(days=20):%F}")
    (run,) = fleet.get("/api/overview").json()["next_runs"]
    assert run["start"] == fleet.get("/api/schedules/week").json()["next"]["start"]
    said("schedule pause week")
    assert "schedule resume" in said("status")
    said("schedule remove week --yes")
