"""The way from **Patch** on a guest's page to the result, with simulated agents."""

import html
import re
from dataclasses import replace
from datetime import datetime

import pytest
from fastapi.testclient import TestClient

from nanny_ops.protocol.patch_report import Protection, RemainingPackage, SavedEvidence, ServiceChange, Suspect, Watch
from tests.fakes.simulated_fleet import SimulatedFleet
from tests.support.bare import bare
from tests.support.operator_client import submit


@pytest.fixture
def sim(fleet: TestClient, now: datetime) -> SimulatedFleet:
    control = fleet.app.state.control
    simulated = SimulatedFleet(control.database, now)
    simulated.by_vmid.update(dict.fromkeys(range(100, 110)))  # the numbers of the first cluster are taken
    simulated.add_cluster("home", ["n1"], {"shop": ""})
    simulated.machines["shop"].protection = Protection(kind="snapshot", name="nanny-1", kept=True)
    control.clock = lambda: simulated.now
    return simulated


def patched(console: TestClient, fleet: TestClient, sim: SimulatedFleet) -> str:
    """Press the button, let the patch end, and return the page that the browser then has."""
    (guest,) = fleet.get("/api/proxmox/guests?name=shop").json()["items"]
    path = f"/console/guests/{guest['id']}/patch"
    waiting = submit(console, path, path)
    assert "The patch starts in a moment" in waiting.text
    sim.run(400)
    page = console.get(str(waiting.url))
    assert page.url.path.startswith("/console/orders/patch-")
    return html.unescape(page.text)


def test_a_good_patch_shows_its_verdict_reboot_packages_and_rollback(
    console: TestClient, fleet: TestClient, sim: SimulatedFleet
) -> None:
    healthy = {"watch": Watch(result="healthy")}
    vars(sim.machines["shop"]).update(reboot_required=True, reported=healthy, probed=healthy)
    page = patched(console, fleet, sim)
    for words in ("health check passed", "installed; rebooted", "openssl", "nanny-1"):
        assert words in page
    assert "reboot is required" not in page
    (link,) = re.findall(r'href="(/console/snapshots/[^"]+)">Roll back', page)
    assert console.get(link).status_code == 200


def test_a_rolled_back_patch_begins_with_the_cause_and_the_next_step(
    console: TestClient, fleet: TestClient, sim: SimulatedFleet
) -> None:
    reported = {
        "rolled_back": True,
        "evidence": [SavedEvidence(subject="shop.service", kind="log", text="Starting.\nNo cart", line="No cart")],
        "suspects": [Suspect(name="shop", version="2", why="unit")],
        "watch": Watch(result="broken"),
    }
    vars(sim.machines["shop"]).update(
        outcome="rolled_back",
        packages={"shop": "2", "openssl": "3"},
        service_changes=[ServiceChange(kind="unit", name="shop.service", lost=True, text="shop.service has failed")],
        reported=reported,
    )
    page = patched(console, fleet, sim)
    order = ("restored to the", "shop.service has failed", "No cart", "shop 2 (", "Data loss", "Install the 1")
    assert sorted(order, key=page.index) == list(order)
    head = page.partition('id="evidence"')[0]
    assert [head.count(words) for words in order] == [1] * len(order)
    assert re.search(r"<details open>\s*<summary><bdi>shop.service", page)
    assert "shop.service has failed" not in page.partition('id="evidence"')[2].partition('id="internals">')[0]
    assert "/rollback" not in page
    assert page.count("rollout-") == page.count('href="/console/reports/rollout-') == 1
    attention = {item["title"]: item["detail"] for item in fleet.get("/api/overview").json()["attention"]}
    assert "Cause: shop 2 (suspected)" in attention["shop: rolled back after a failed update"]


def test_a_failed_patch_does_not_describe_a_guest_that_was_patched_again(
    console: TestClient, fleet: TestClient, sim: SimulatedFleet
) -> None:
    vars(sim.machines["shop"]).update(outcome="rolled_back", reported={"rolled_back": True})
    assert "fix the cause and patch again" in patched(console, fleet, sim)
    failed = next(job.order.id for job in sim.jobs if job.kind == "apply")
    vars(sim.machines["shop"]).update(outcome="ok", reported={}, packages={"zlib": "2"})
    patched(console, fleet, sim)
    page = console.get(f"/console/orders/{failed}").text
    assert "fix the cause and patch again" not in page
    assert "a later patch succeeded" in page
    vars(sim.machines["shop"]).update(outcome="rolled_back", reported={"rolled_back": True}, packages={"curl": "2"})
    patched(console, fleet, sim)
    assert "patched again or rolled back since this task" in console.get(f"/console/orders/{failed}").text


def test_the_list_of_reports_has_the_result_of_each(console: TestClient, sim: SimulatedFleet) -> None:
    sim.machines["shop"].outcome = "rolled_back"
    sim.start(select={"names": ["shop"]}, all=False)
    sim.run(400)
    assert "<small>1 rolled back</small>" in console.get("/console/reports").text.partition("All reports")[2]


def test_an_update_that_is_kept_back_names_the_package_in_its_way_and_why_that_stays(
    console: TestClient, fleet: TestClient, sim: SimulatedFleet
) -> None:
    fleet.post("/api/package-exceptions", json={"package": "ours", "reason": "Frozen."}).raise_for_status()
    stays = {"ours": "excluded", "marked": "held", "capped": "pinned"}
    left = [RemainingPackage(name=name, why=why) for name, why in stays.items()]
    left += [RemainingPackage(name=f"{name}-user", why="kept_back", needs=[name]) for name in (*stays, "absent")]
    left.append(
        RemainingPackage(name="tls", old_version="1", version="2", why="kept_back", removes=["app"], security=True)
    )
    sim.machines["shop"].reported = {"left": left}
    page = patched(console, fleet, sim)
    for reason in (
        "It needs ours, which is on hold in nanny-ops (Frozen).",
        "It needs marked, which is held with apt-mark.",
        "It needs capped, which is pinned in the package manager.",
        "It needs absent, which no repository offers",
        "It would remove app, which requires --dist-upgrade.",
    ):
        assert reason in page


def test_the_overview_gives_the_reason_of_a_held_fix_beside_one_that_was_left(
    console: TestClient, fleet: TestClient, sim: SimulatedFleet
) -> None:
    fleet.post("/api/package-exceptions", json={"package": "tls", "reason": "Frozen."}).raise_for_status()
    held = RemainingPackage(name="tls", old_version="1", version="2", why="excluded", security=True)
    sim.machines["shop"].reported = {"left": [held, replace(held, name="zlib", version="3", why="kept_back")]}
    patched(console, fleet, sim)
    (detail,) = [
        item["detail"] for item in fleet.get("/api/overview").json()["attention"] if "Security" in item["title"]
    ]
    assert "shop: Security updates not installed: tls (was on hold at the last update check: Frozen), zlib" in detail
    assert "to install" not in detail


@pytest.mark.parametrize(("outcome", "told"), [("ok", "no health check"), ("rolled_back", "restored to the snapshot")])
def test_a_patch_without_a_check_does_not_say_how_the_guest_runs(
    console: TestClient, fleet: TestClient, sim: SimulatedFleet, outcome: str, told: str
) -> None:
    sim.machines["shop"].outcome = outcome
    request = {"select": {"names": ["shop"]}, "policy": {"mode": "apply"}, "reboot": "always"}
    fleet.post("/api/rollouts", json=bare(request)).raise_for_status()
    sim.run(400)
    (patch,) = [job.order.id for job in sim.jobs if job.kind == "apply"]
    page = console.get(f"/console/orders/{patch}").text
    assert told in page
    assert "health check passed" not in page
