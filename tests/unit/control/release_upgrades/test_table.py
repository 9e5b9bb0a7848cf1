"""The fleet's readiness for its next releases, and the orders that check it."""

from typing import Any

import pytest
from fastapi.testclient import TestClient

from nanny_ops.control.fleet.store import inventory_store
from nanny_ops.machine.trust.policy import READING, Policy, report
from tests.support.operator_client import sign_in_as, submit
from tests.unit.control.release_upgrades.site import BLOCKED, NESTING, WEB1, change, check, outdate_pve2, row, scan


def test_a_target_is_unknown_until_it_is_checked_and_the_worst_come_first(fleet: TestClient) -> None:
    assert (row(fleet)["state"], row(fleet)["summary"]) == ("unknown", "It has not been checked.")
    order_id = check(fleet)
    first, *others = fleet.get("/api/readiness").json()["items"]
    assert (first["name"], first["system"], first["order_id"]) == ("web1", "Debian 12", order_id)
    assert first["summary"] == "It is not ready for Debian 13. It lacks <b>nesting</b>. 1 more check has a finding."
    assert {"old", "base"}.isdisjoint(item["name"] for item in others), "neither gone guests nor templates"
    assert fleet.get("/api/readiness?state=blocked").json()["total"] == 1


@pytest.mark.parametrize(
    ("name", "version", "state"),
    [
        ("debian", "13", "current"),
        ("alpine", "3.24.1", "current"),
        ("ubuntu", "24.04", "unknown"),
        ("arch", "", "unsupported"),
    ],
)
def test_a_dry_run_that_finds_another_release_replaces_the_check(
    fleet: TestClient, name: str, version: str, state: str
) -> None:
    scan(fleet, "12")
    check(fleet)
    scan(fleet, "12")
    assert row(fleet)["state"] == "blocked"
    scan(fleet, version, name)
    assert (row(fleet)["state"], row(fleet)["readiness"]) == (state, None)


def test_checking_all_names_what_it_skips_and_repeats_no_open_check(fleet: TestClient) -> None:
    outdate_pve2(fleet)
    first, second = (fleet.post("/api/readiness-checks").json() for _ in range(2))
    assert sorted(order["target"] for order in first["orders"]) == ["host", "lxc:100", "qemu:106"]
    assert [order["id"] for order in second["orders"]] == [order["id"] for order in first["orders"]]
    sentences = {reason.partition(". ")[0] for reason in first["skipped"]}
    assert {"db1: The guest is not running.", "far: No agent runs on its node pve3"} <= sentences
    assert any(text.startswith("web2: The agent on pve2 is outdated") for text in first["skipped"])
    assert row(fleet)["open_check"] in {order["id"] for order in first["orders"]}


@pytest.mark.parametrize(
    ("policy", "status"),
    [
        (READING, 201),
        (Policy(read_only=frozenset({"100"}), scripts=frozenset()), 201),
        (Policy(operations=frozenset({"readiness"}), read_only=frozenset({"100"})), 201),
        (Policy(operations=frozenset({"investigation"})), 409),
        (Policy(targets=frozenset({"101"})), 409),
    ],
)
def test_the_control_plane_and_the_node_allow_a_check_by_the_same_policies(
    fleet: TestClient, policy: Policy, status: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("nanny_ops.control.http.agent_query.TIMEOUT", 0)
    assert fleet.post("/api/agent-policy", json=vars(report(policy, "p"))).is_success
    assert fleet.post("/api/orders", json={"kind": "readiness", **WEB1}).status_code == status
    assert bool(policy.refuses_operation("readiness", "100")) is (status == 409)


def test_control_characters_of_a_result_are_not_stored(fleet: TestClient) -> None:
    check(fleet, BLOCKED | {"checks": [NESTING | {"text": "a\0\x1b[2Jb"}]})
    assert row(fleet)["readiness"]["checks"][0]["text"] == "a\ufffd\ufffd[2Jb"


def test_the_console_shows_checks_as_text_and_sends_the_ticked_overrides(fleet: TestClient) -> None:
    order_id, page = check(fleet), "/console/release-upgrades/guest-100"
    console, viewer = sign_in_as(fleet, "operator"), sign_in_as(fleet, "viewer")
    assert page in console.get("/console/release-upgrades").text
    for path in (page, f"/console/orders/{order_id}"):
        assert "It lacks &lt;b&gt;nesting" in console.get(path).text
    assert "php8.2-fpm" in viewer.get(page).text
    assert "Upgrade web1 now" not in viewer.get(page).text
    form: dict[str, Any] = {"overrides": ["nesting"], "key": "once"}
    answers = [submit(console, page, f"{page}/upgrade", **form) for _ in range(2)]
    (order,) = fleet.get("/api/patches").json()["items"]
    assert [answer.url.path for answer in answers] == [f"/console/orders/{order['id']}"] * 2
    assert order["release_upgrade"]["overrides"] == ["nesting"]
    assert "Release upgrade of" in answers[0].text


def test_the_console_offers_no_upgrade_of_a_node_or_of_the_control_planes_guest(fleet: TestClient) -> None:
    change(fleet, lambda tx: inventory_store.mark_guests(tx, ["guest-100"], tags="nanny-ops"))
    console = sign_in_as(fleet, "operator")
    for key, reason in (("a1", "never upgrades a node"), ("guest-100", "control plane runs in this guest")):
        page = console.get(f"/console/release-upgrades/{key}").text
        assert reason in page
        assert "/upgrade" not in page


def test_the_badge_of_a_check_is_the_readiness_that_it_found(fleet: TestClient, console: TestClient) -> None:
    for path in ("/console/orders", f"/console/orders/{check(fleet)}"):
        assert '<span class="badge dot bad">not ready for Debian 13</span>' in console.get(path).text
