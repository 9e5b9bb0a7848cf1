"""What commands and pages say before, during and after a search. The node is simulated."""

import html
import json
import re
from datetime import timedelta
from pathlib import Path
from types import SimpleNamespace

import pytest
from fastapi.testclient import TestClient

from nanny_ops.cli.operator.patching import order
from nanny_ops.control.console import terms
from nanny_ops.control.failures import held_versions
from nanny_ops.lab.demo import demo_tour
from nanny_ops.protocol.regression import UNUSED
from tests.support.typed_command import said, typed
from tests.unit.control.downgrades.site import Node, Record
from tests.unit.control.downgrades.test_advance import holds
from tests.unit.control.downgrades.test_printed_commands import Admin, admin
from tests.unit.control.downgrades.test_search import PORT, answer, run_orders, show, start

__all__ = ["admin"]

TYPO = "http://localhost/crat"


def at_second_question(node: Node) -> str:
    """Return the id of a search that has downgraded all updates, and waits for an answer."""
    key = start(node, ask=True)
    node.work()
    answer(node, key, 1, "fails")
    assert show(node, key)["question"]["step"] == 2
    return key


def guest(node: Node) -> Record:
    return node.http.get("/api/proxmox/guests?vmid=100").json()["items"][0]


def cancel_loss(node: Node, key: str) -> Record:
    request = {"method": "POST", "path": f"/api/orders/{key}/cancel"}
    (loss,) = node.http.post("/api/losses", json=request).raise_for_status().json()["losses"]
    return loss


def test_the_question_before_cancelling_a_search_says_that_updates_are_installed_again(node: Node) -> None:
    node.monday()
    loss = cancel_loss(node, at_second_question(node))
    assert loss["text"].startswith("The search on web1 ends without a result, and all updates")
    assert (loss["final"], loss["asks"]) == (False, True)


def test_the_question_before_cancelling_a_named_downgrade_says_that_it_stays(node: Node) -> None:
    node.monday()
    key = node.place("nginx").json()["id"]
    node.advance()
    assert cancel_loss(node, key)["text"].endswith("stays downgraded.")


def test_a_downgrade_is_not_attributed_to_an_admin_because_a_schedule_may_have_started_it() -> None:
    values = held_versions.undone([("nginx", "2"), ("shop", "3")], downgraded=[("nginx", "2")])
    assert values == ["nginx 2 (downgraded)", "shop 3 (rolled back by an admin)"]


def test_a_mistyped_probe_shows_its_url_and_status_and_the_search_is_still_offered(
    admin: Admin, console: TestClient
) -> None:
    node, look = admin.node, admin.node._look
    node.why = "library"
    node.monday("openssl")
    failed = {"name": f"http {TYPO}", "stage": "before", "healthy": False, "reason": f"{TYPO} answered 404."}
    admin.monkeypatch.setattr(node, "_look", lambda record: look(record) | {"probes": [failed]})
    assert f"this probe passes: http {TYPO}" in said(f"patch downgrade web1 --search --probe {TYPO} --dry-run")
    key = start(node, probes=[{"kind": "http", "url": TYPO}])
    run_orders(node, 1)
    node.advance()
    assert node.http.get(f"/api/downgrades/{key}").json()["reason"].startswith(f"The test failed: {TYPO} answered 404.")
    run = show(node, key)
    assert [one["detail"] for one in run["steps"]] == [f"{TYPO} answered 404"] * 2
    assert f"Failure: your probe: {TYPO} answered 404." in run["reason"]
    assert console.get(f"/console/downgrades/{key}").text.count("answered 404") == 3
    assert node.story().way_back == "nanny-ops patch downgrade web1 --search"


@pytest.mark.parametrize("signal", ["", "page"])
def test_each_view_says_that_the_holds_of_a_running_search_are_temporary(
    admin: Admin, console: TestClient, signal: str
) -> None:
    node = admin.node
    node.signal, node.why = signal, "library"
    node.monday("nginx")
    key = at_second_question(node)
    for text in (said("status"), said("guest show web1")):
        assert "a search is running" in text
        assert "temporarily until the search ends" in text
        assert not re.search("release each|fixed the failure|by an admin|newer version", text, re.IGNORECASE)
    listed = said("hold list")
    assert listed.count("when the search ends") == listed.count("is temporarily downgraded on web1") == 4
    (item,) = [one for one in node.http.get("/api/overview").json()["attention"] if "web1: " in one["title"]]
    assert item["title"] == "web1: search for the faulty update is waiting for your answer"
    for page in ("/console", f"/console/guests/{guest(node)['id']}"):
        assert f'href="/console/downgrades/{key}"' in console.get(page).text


def test_a_search_whose_command_was_killed_says_so_and_offers_the_same_test(admin: Admin) -> None:
    node = admin.node
    node.monday("nginx")
    key = start(node, ask=True, run_timeout=600)
    assert show(node, key)["question"]["waits_for"] == "command"
    assert "your answer" not in said("status")
    node.now += timedelta(minutes=12)
    assert show(node, key)["question"]["waits_for"] == "lost_command"
    assert "whose terminal has probably gone" in said("status")
    answer(node, key, 1, "fails")  # a late result still counts
    assert show(node, key)["question"]["waits_for"] == "command"
    node.now += timedelta(minutes=31)
    reason = show(node, key)["reason"]
    assert "'nanny-ops patch downgrade web1 --search --run COMMAND'" in reason
    assert "--ask" not in reason


def test_the_guest_links_to_a_search_that_has_changed_nothing_yet(node: Node) -> None:
    node.signal = ""
    node.monday()
    key = start(node, ask=True)
    node.work()
    assert guest(node)["story"]["search_id"] == key
    node.http.post(f"/api/orders/{key}/cancel").raise_for_status()
    node.work()
    assert guest(node)["story"] is None


def test_the_hold_of_an_earlier_downgrade_is_not_temporary_during_a_search(node: Node) -> None:
    node.monday()
    node.downgrade("openssl")
    at_second_question(node)
    assert [name for name, charge in holds(node).items() if "temporarily" in charge] == ["acl", "nginx"]
    assert "libssl3 2, openssl 2, until a newer version is available" in node.story().as_record().values("held")


@pytest.mark.parametrize("end", ["patch", "passed test"])
def test_a_failed_test_of_the_admin_is_shown_without_changing_the_status(admin: Admin, end: str) -> None:
    node = admin.node
    node.signal = ""
    node.monday("disk")
    assert node.downgrade(search=True, probes=PORT)["outcome"] == "unhealthy"
    assert "your test failed with all updates installed" in said("guest show web1")
    assert guest(node)["condition"] == {"state": "works", "since": None, "has_failure": False}
    node.guilty, node.now = "", node.now + timedelta(seconds=5)
    if end == "patch":
        node.newest = 3
        node.patch()
    else:
        assert node.downgrade(search=True, probes=PORT)["outcome"] == "nothing_to_do"
    assert "your test failed" not in said("guest show web1")


def test_no_search_is_planned_for_an_error_line_that_has_stopped_since_a_downgrade(
    node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    node.signal, node.why = "error_line", "library"
    node.monday("nginx")
    assert node.plan(search=True)["refusal"] == ""
    look = node._look

    def silent(record: Record) -> Record:
        report = look(record)
        report["regression_check"]["regressions"][0]["state"] = UNUSED
        return report

    monkeypatch.setattr(node, "_look", silent)
    node.downgrade("nginx")
    assert node.plan(search=True)["refusal"].startswith("No failure is reported on web1")


def test_the_search_that_the_demo_suggests_needs_no_reported_failure(admin: Admin) -> None:
    admin.node.signal = ""
    admin.node.monday("nginx")
    suggested = demo_tour.suggestions(SimpleNamespace(real_vmids=list))
    (line,) = re.findall(r"nanny-ops (patch downgrade .*--search.*?)  #", suggested)
    assert "Updates to test" in said(line.replace("mail1", "web1"))


@pytest.mark.parametrize("breaks_at_night", [False, True])
def test_the_hold_after_a_search_says_that_the_cause_is_confirmed(node: Node, breaks_at_night: bool) -> None:
    node.breaks_at_night = breaks_at_night
    node.monday("acl")
    node.downgrade(search=True)
    assert holds(node)["acl"].startswith("broke web1 (confirmed")
    assert node.story().as_record().values("cause") == ["acl 2 (confirmed)"]


@pytest.mark.parametrize(("is_piped", "target"), [(False, "web1"), (True, "fleet")])
def test_the_task_of_a_downgrade_names_its_guest_on_a_terminal(admin: Admin, is_piped: bool, target: str) -> None:
    admin.node.monday()
    key = admin.node.downgrade("nginx")["id"]
    admin.monkeypatch.setattr(order, "is_piped", lambda: is_piped)
    assert f"{key} {target} " in said("task history --kind downgrade")
    assert re.search(rf"(?m)^where +{target}", typed(f"task show {key}").stdout)


def test_the_history_tells_a_reinstallation_from_a_downgrade(node: Node, console: TestClient) -> None:
    node.monday("disk")
    node.downgrade(search=True)
    page = console.get(f"/console/guests/{guest(node)['id']}").text
    assert [page.count(f">{label}</a>") for label in ("Downgrade", "Reinstallation")] == [2, 1]


def test_the_console_offers_a_search_without_a_known_failure(node: Node, console: TestClient) -> None:
    node.signal = ""
    node.monday()
    page = console.get(f"/console/guests/{guest(node)['id']}/downgrade").text
    (link,) = re.findall(r'href="([^"]+)">Search for the cause', page)
    assert "Choose the test" in console.get(html.unescape(link)).text


def test_the_request_in_the_manual_plans_a_search(node: Node) -> None:
    node.monday()
    manual = (Path(__file__).parents[4] / "docs/reference/downgrades.md").read_text()
    ((path, body),) = re.findall(r"\}(/api/\S+)\" \\\n +--json '(.*)'", manual)
    plan = node.http.post(path, json=json.loads(body)).raise_for_status().json()
    assert (plan["name"], plan["refusal"], plan["steps"]) == ("web1", "", 7)


def test_a_list_in_the_console_shows_a_single_further_name() -> None:
    assert terms.names("abcdefghi").endswith("h and i")
    assert terms.names("abcdefghij").endswith("h and 2 more")
