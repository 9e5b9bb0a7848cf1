"""From a dry run to the patch as shown."""

from fastapi.testclient import TestClient

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.agents import policies
from nanny_ops.protocol.agents.policy import PolicyReport
from tests.support.console_site import Reporter
from tests.support.form_fields import fields_of
from tests.support.operator_client import submit
from tests.unit.control.batch_site import TEAM


def test_only_what_was_reviewed_is_ordered(console: TestClient, fleet: TestClient) -> None:
    path = submit(console, "/console/guests", "/console/batches?q=web1", everything="true").url.path
    (dry,) = fleet.get("/api/patches").json()["items"]

    def apply(**fields: object) -> str:
        return submit(
            console, path, f"{path}/review", **{"step": "apply", "protect": "none", "seen": 1, "key": "k", **fields}
        ).text

    assert "Wait for its end" in apply()
    Reporter(fleet).finish(dry["id"], "curl", "zlib")
    assert "changed the exclusions" in apply(skip="curl")
    assert "changed the exclusions" in apply(security_only="true")
    assert "Another result arrived" in apply(seen=0)
    assert "Patch of 1 guest" in apply()
    assert "Patch of 1 guest" in apply()
    (patch,) = [row for row in fleet.get("/api/patches").json()["items"] if row["mode"] == "apply"]
    assert (patch["as_shown"], patch["only"]) == (dry["id"], ["curl", "zlib"])
    submit(console, "/console/batches", f"/console/batches/{patch['batch_id']}/cancel")
    assert "1 cancelled" in console.get("/console/batches").text


def test_the_review_proposes_a_probe_and_a_backup(console: TestClient, fleet: TestClient) -> None:
    path = submit(console, "/console/guests", "/console/batches?q=web1", everything="true").url.path
    Reporter(fleet).finish(fleet.get("/api/patches").json()["items"][0]["id"], "curl")
    page = console.get(path).text
    submit(console, path, f"{path}/review", step="apply", seen=1, **fields_of(page, f"{path}/review"))
    (order,) = [row["order"] for row in fleet.get("/api/patch-batches").json()["items"] if row["order"]["probes"]]
    assert (order["protect"], order["backup_storage"], order["mode"]) == ("prefer-snapshot", "@auto", "apply")


def test_empty_or_unpatchable_selection_places_no_order(console: TestClient, fleet: TestClient) -> None:
    assert "Select at least one guest." in submit(console, "/console/guests", "/console/batches").text
    assert (
        "base: The guest is a template"
        in submit(console, "/console/guests", "/console/batches", guest="guest-104").text
    )
    assert fleet.get("/api/patch-batches").json()["total"] == 0


def test_a_dry_run_of_a_host(console: TestClient, fleet: TestClient) -> None:
    submit(console, "/console/agents/a1", "/console/batches", agent_id="a1")
    assert [(row["agent_id"], row["target"]) for row in fleet.get("/api/patches").json()["items"]] == [("a1", "host")]


def test_the_review_has_the_forecast(console: TestClient, fleet: TestClient) -> None:
    path = submit(console, "/console/guests", "/console/batches?q=web1", everything="true").url.path
    Reporter(fleet).finish(fleet.get("/api/patches").json()["items"][0]["id"], "curl")
    assert "web1: The privileges of jobs on pve1 are unknown." in console.get(path).text


def review_of_web1(console: TestClient, fleet: TestClient) -> str:
    path = submit(console, "/console/guests", "/console/batches?q=web1", everything="true").url.path
    Reporter(fleet).finish(fleet.get("/api/patches").json()["items"][0]["id"], "curl", "zlib")
    return path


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


def test_the_review_the_batch_and_the_order_show_a_warning_of_the_gate(console: TestClient, fleet: TestClient) -> None:
    fleet.post("/api/schedules", json={"name": "w", "time": "sat 02:00", "min_age_hours": 48}).raise_for_status()
    path = review_of_web1(console, fleet)
    warning = "The schedule w only installs versions that are at least"
    assert warning in console.get(path).text
    assert warning in submit(console, path, f"{path}/review", step="apply", protect="none", seen=1).text
    (patch,) = fleet.get("/api/patches?mode=apply").json()["items"]
    assert warning in patch["warnings"][0]
    assert warning in console.get(f"/console/orders/{patch['id']}").text
