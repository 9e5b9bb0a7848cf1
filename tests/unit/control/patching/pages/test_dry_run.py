"""From a dry run to the patch as shown."""

from datetime import datetime
from typing import Any

import pytest
from fastapi.testclient import TestClient

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.agents import policies
from nanny_ops.control.fleet.store import inventory_store
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.protocol.agents.policy import PolicyReport
from tests.support import run_tasks
from tests.support.console_site import Reporter
from tests.support.form_fields import press
from tests.support.operator_client import sign_in_as, submit
from tests.unit.control.cluster_site import TEAM, guest


def start_dry_run(console: TestClient, fleet: TestClient, *vmids: int) -> tuple[str, list[str]]:
    """Return the page of a new dry run, and its tasks."""
    path = submit(console, "/console/guests", "/console/dry-runs", guest=[f"guest-{vmid}" for vmid in vmids]).url.path
    tasks = sorted(patches(fleet, "dry-run"), key=lambda task: task["target"])
    return path, [task["id"] for task in tasks if task["batch_id"] == path.rpartition("/")[2]]


def patches(fleet: TestClient, mode: str) -> list[dict[str, Any]]:
    run_tasks.advance(fleet)
    return fleet.get("/api/patches", params={"mode": mode}).json()["items"]


def finish(fleet: TestClient, task: str, *packages: str, **fields: Any) -> None:
    Reporter(fleet).finish(task, *packages, **fields)
    run_tasks.advance(fleet)


def review_of_web1(console: TestClient, fleet: TestClient) -> str:
    path, (task,) = start_dry_run(console, fleet, 100)
    finish(fleet, task, "curl", "zlib")
    return path


def patch_as_shown(console: TestClient, path: str) -> None:
    """Send the form as the page has filled it in."""
    press(console, console.get(path).text, "Patch as shown")


def test_only_what_was_reviewed_is_ordered(console: TestClient, fleet: TestClient) -> None:
    path, (dry,) = start_dry_run(console, fleet, 100)

    def apply(**fields: object) -> str:
        sent = {"step": "apply", "protect": "prefer-snapshot", "seen": 1, "key": "k", **fields}
        return submit(console, path, f"{path}/review", **sent).text

    assert "Wait for its end" in apply()
    finish(fleet, dry, "curl", "zlib")
    assert "Review and patch" in console.get(f"/console/orders/{dry}").text
    assert "changed the exclusions" in apply(skip="curl")
    assert "changed the exclusions" in apply(security_only="true")
    assert "Another result arrived" in apply(seen=0)
    for _ in range(2):
        assert "Patch of" in apply()
    (patch,) = patches(fleet, "apply")
    assert (patch["as_shown"], patch["only"], patch["probes"]) == (dry, ["curl", "zlib"], [])


def test_the_patch_as_shown_does_not_name_the_shipped_script(console: TestClient, fleet: TestClient) -> None:
    patch_as_shown(console, review_of_web1(console, fleet))
    (patch,), (dry,) = patches(fleet, "apply"), patches(fleet, "dry-run")
    stored = fleet.app.state.control.database.read_now(lambda tx: order_store.find(tx, patch["id"]))
    assert (stored.script_id, stored.request_as(PatchSpec).script_id) == (dry["script_id"], "")


def test_a_repeated_dry_run_has_the_exclusions_and_its_patch_too(console: TestClient, fleet: TestClient) -> None:
    path = review_of_web1(console, fleet)
    again = submit(console, path, f"{path}/review", step="repeat", protect="require-snapshot", skip="curl").url.path
    (task,) = [one for one in patches(fleet, "dry-run") if one["exclude"] == ["curl"]]
    finish(fleet, task["id"], "zlib")
    patch_as_shown(console, again)
    (patch,) = patches(fleet, "apply")
    assert (patch["exclude"], patch["only"], patch["protect"]) == (["curl"], ["zlib"], "require-snapshot")


def test_a_dry_run_is_cancelled_and_seen_by_its_team_alone(console: TestClient, fleet: TestClient) -> None:
    path, _ = start_dry_run(console, fleet, 100)
    assert sign_in_as(fleet, "viewer", "other").get(path).status_code == 404
    assert submit(console, path, path.replace("dry-runs", "rollouts") + "/abort").url.path == path
    assert [task["status"] for task in patches(fleet, "dry-run")] == ["cancelled"]


def test_the_same_vmid_elsewhere_is_not_picked(console: TestClient, fleet: TestClient, now: datetime) -> None:
    twin = guest(100, "twin", "pve9", now, id="twin", scope="other", cluster_pk=None)
    fleet.app.state.control.database.write_now(lambda tx: inventory_store.add_guests(tx, [twin]))
    path, tasks = start_dry_run(console, fleet, 100)
    assert len(tasks) == 1
    assert "twin" not in console.get(path).text


@pytest.mark.parametrize(
    ("packages", "success", "planned", "skipped"),
    [(["vim"], True, [["web1"], ["web2"]], []), ([], True, [["web1"]], []), ([], False, [["web1"]], ["web2"])],
    ids=["updates", "up to date", "failed"],
)
def test_several_guests_get_a_canary_and_only_those_with_updates_a_patch(
    console: TestClient,
    fleet: TestClient,
    packages: list[str],
    success: bool,
    planned: list[list[str]],
    skipped: list[str],
) -> None:
    write = fleet.app.state.control.database.write_now
    write(lambda tx: inventory_store.mark_guests(tx, ["guest-101"], node="pve1"))
    path, (first, second) = start_dry_run(console, fleet, 100, 101)
    finish(fleet, second, *packages, success=success)
    finish(fleet, first, "curl")
    patch_as_shown(console, path)
    (rollout,) = [one for one in fleet.get("/api/rollouts").json()["items"] if one["request"]["as_shown"]]
    plan = fleet.get(f"/api/rollouts/{rollout['id']}/plan").json()
    assert sorted([target["name"] for target in ring["targets"]] for ring in plan["rings"]) == planned
    assert [one["name"] for one in plan["skipped"]] == skipped


def test_a_rollout_as_shown_needs_a_dry_run_with_the_same_options(console: TestClient, fleet: TestClient) -> None:
    key = review_of_web1(console, fleet).rpartition("/")[2]

    def status(as_shown: str, **policy: object) -> int:
        request = {"all": True, "as_shown": as_shown, "policy": {"mode": "apply", **policy}}
        return fleet.post("/api/rollouts/plan", json=request).status_code

    assert [status(key), status(key, exclude=["curl"]), status(key, mode="dry-run")] == [200, 422, 422]
    assert [status("rollout-1"), status("\0"), status(patches(fleet, "dry-run")[0]["id"])] == [404, 404, 404]


def test_the_patch_as_shown_has_the_default_safeguards_and_no_reboot(console: TestClient, fleet: TestClient) -> None:
    patch_as_shown(console, review_of_web1(console, fleet))
    (request,) = [one["request"] for one in fleet.get("/api/rollouts").json()["items"] if one["request"]["as_shown"]]
    policy = request["policy"]
    assert (policy["protect"], policy["backup_storage"], policy["restart_services"]) == (
        "prefer-snapshot",
        "@auto",
        True,
    )
    assert ([probe["kind"] for probe in policy["probes"]], request["reboot"]) == (["services"], "never")


def test_empty_or_unpatchable_selection_places_no_order(console: TestClient, fleet: TestClient) -> None:
    assert "Select at least one guest." in submit(console, "/console/guests", "/console/dry-runs").text
    assert (
        "base: The guest is a template"
        in submit(console, "/console/guests", "/console/dry-runs", guest="guest-104").text
    )
    assert fleet.get("/api/rollouts").json()["total"] == 0


def test_a_host_is_patched_as_shown(console: TestClient, fleet: TestClient) -> None:
    path = submit(console, "/console/agents/a1", "/console/dry-runs", agent_id="a1").url.path
    (dry,) = patches(fleet, "dry-run")
    finish(fleet, dry["id"], "curl")
    patch_as_shown(console, path)
    (patch,) = patches(fleet, "apply")
    assert (patch["agent_id"], patch["target"], patch["as_shown"], patch["protect"]) == (
        "a1",
        "host",
        dry["id"],
        "none",
    )


def test_the_review_has_the_forecast(console: TestClient, fleet: TestClient) -> None:
    path = review_of_web1(console, fleet)
    assert "web1: The privileges of jobs on pve1 are unknown." in console.get(path).text


def test_the_review_lists_a_held_package_as_left(console: TestClient, fleet: TestClient) -> None:
    path = review_of_web1(console, fleet)
    fleet.post("/api/package-exceptions", json={"package": "curl", "reason": "Not yet."}).raise_for_status()
    changing, _, left = console.get(path).text.partition("Packages skipped")
    assert "zlib" in changing
    assert "curl" not in changing
    assert "Not yet." in left
    assert "updates of 1 package on" in left


def test_the_review_offers_no_patch_of_an_excluded_guest(console: TestClient, fleet: TestClient) -> None:
    fleet.put("/api/proxmox/guests/guest-100/exclusion").raise_for_status()
    page = console.get(review_of_web1(console, fleet)).text
    assert "web1: The guest is not patched. It is excluded" in page
    assert 'value="apply"' not in page


def test_the_review_lists_the_updates_where_patches_are_not_allowed(console: TestClient, fleet: TestClient) -> None:
    control, policy = fleet.app.state.control, PolicyReport(file="policy.toml", modes=["dry-run"])
    control.database.write_now(lambda tx: policies.ingest(tx, HostAgent("a1", TEAM, "pve1"), policy, control.clock()))
    page = console.get(review_of_web1(console, fleet)).text
    assert "zlib" in page
    assert "web1: The guest is not patched." in page
    assert "nothing to install" not in page


def test_the_question_names_a_guest_that_its_schedule_leaves_out(console: TestClient, fleet: TestClient) -> None:
    schedule = {"name": "w", "time": "sat 02:00", "exclude": {"vmids": [100]}}
    fleet.post("/api/schedules", json=schedule).raise_for_status()
    page = console.get(review_of_web1(console, fleet)).text
    assert "now? That includes web1, which no schedule patches." in page


def test_the_review_shows_a_warning_of_the_gate(console: TestClient, fleet: TestClient) -> None:
    fleet.post("/api/schedules", json={"name": "w", "time": "sat 02:00", "min_age_hours": 48}).raise_for_status()
    path = review_of_web1(console, fleet)
    warning = "The schedule w only installs versions that are at least"
    assert warning in console.get(path).text
