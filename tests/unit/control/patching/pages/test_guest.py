"""Patching guests with the careful defaults."""

from dataclasses import asdict

from fastapi.testclient import TestClient

from nanny_ops.protocol.agents.policy import PolicyReport
from tests.support.operator_client import sign_in_as, submit


def test_guest_patch_page_defaults_to_snapshot_probe_and_reboot(console: TestClient, fleet: TestClient) -> None:
    page = "/console/guests/guest-100/patch"
    assert f'href="{page}"' in console.get("/console/guests/guest-100").text
    assert "a guest with a snapshot is rolled back" in console.get(page).text
    for _ in range(2):
        assert "Patch of" in submit(console, page, page, key="k").text
    (rollout,) = fleet.get("/api/rollouts").json()["items"]
    policy = rollout["request"]["policy"]
    assert (policy["protect"], policy["probes"][0]["kind"]) == ("prefer-snapshot", "services")
    assert (rollout["request"]["reboot"], rollout["counts"]) == ("if-required", {"pending": 1})


def test_it_says_why_a_guest_cannot_be_patched(console: TestClient) -> None:
    page = "/console/guests/guest-104/patch"
    assert "This guest cannot be patched now. The guest is a template" in console.get(page).text
    assert "No task was started. The guest is a template" in submit(console, page, page).text


def test_the_checkbox_orders_a_rehearsal(console: TestClient, fleet: TestClient) -> None:
    page = "/console/guests/guest-100/patch"
    assert "Test the updates on a clone first" in console.get(page).text
    submit(console, page, page, rehearse="true")
    assert fleet.get("/api/rollouts").json()["items"][0]["request"]["policy"]["rehearse"] is True


def test_a_rehearsal_is_refused_at_once_if_the_policy_of_the_node_lacks_it(fleet: TestClient) -> None:
    order = {"agent_id": "a1", "vmid": 100, "mode": "apply", "rehearse": True}
    fleet.post("/api/agent-policy", json=asdict(PolicyReport())).raise_for_status()
    refused = fleet.post("/api/patches", json=order)
    assert refused.status_code == 409
    assert "nanny-agent allow rehearsals" in refused.text
    fleet.post("/api/agent-policy", json=asdict(PolicyReport(rehearsals=True))).raise_for_status()
    assert fleet.post("/api/patches", json=order).json()["rehearse"] is True


def test_several_guests_are_patched_with_reboot_images_and_updaters(console: TestClient, fleet: TestClient) -> None:
    form, guests = ("/console/guests", "/console/patch/selected"), ["guest-100", "guest-104"]
    preview = submit(console, *form, guest=guests, exclude="vim, git", skip="curl").text
    for words in ("Patch 1 guest now", "Reboot if required", "Skip curl", "Skip git"):
        assert words in preview
    assert submit(sign_in_as(fleet, "viewer"), *form, guest=guests, step="patch").status_code == 403
    assert "Select at least one guest" in submit(console, *form, step="patch").text
    assert fleet.get("/api/rollouts").json()["items"] == []
    submit(console, *form, guest=guests, step="patch", reboot="always", images="true", updaters="true")
    (request,) = (rollout["request"] for rollout in fleet.get("/api/rollouts").json()["items"])
    assert (request["select"]["guest_ids"], request["reboot"]) == (guests, "always")
    assert (request["policy"]["update_images"], request["policy"]["run_updaters"]) == (True, True)
