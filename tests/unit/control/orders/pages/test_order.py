"""Orders."""

import csv
import re
from datetime import datetime
from zoneinfo import ZoneInfo

import pytest
from fastapi.testclient import TestClient

from nanny_ops.control.orders.pages import order as order_pages
from tests.support.console_site import Reporter
from tests.support.operator_client import place_patch, sign_in_as, submit


def test_a_form_that_is_sent_twice_places_one_order(console: TestClient, fleet: TestClient) -> None:
    fields = {"agent_id": "a1", "vmid": "lxc-100", "key": "k"}
    (path,) = {submit(console, "/console/guests/guest-100", "/console/reboots", **fields).url.path for _ in range(2)}
    assert path in console.get("/console/orders?state=open").text
    assert "Cancelled by op@example.com" in submit(console, path, f"{path}/cancel").text
    assert path not in console.get("/console/orders?state=open").text


def test_a_result_says_what_was_left_and_why(console: TestClient, fleet: TestClient) -> None:
    report = {"left": [{"name": "systemd", "why": "phased"}], "probes": [{"name": "port 80"}], "reboot_required": True}
    Reporter(fleet).finish(order := place_patch(fleet, "apply"), "zlib", report=report)
    page = re.sub(r">\s+<", "><", console.get(f"/console/orders/{order}").text)
    for words in ("Packages changed", "systemd</th><td>Phased update", "a reboot is required", "port 80"):
        assert words in page
    assert "zlib,1,2,upgrade,True" in console.get(f"/console/orders/{order}/packages.csv").text


def test_a_reboot_is_described_in_words(console: TestClient) -> None:
    page = submit(console, "/console/guests/guest-100", "/console/reboots", agent_id="a1", vmid="lxc-100").text
    assert "<dt>Target</dt><dd>Container 100</dd>" in page
    assert "<dt>Timeout</dt><dd>5 min</dd>" in page


def test_an_ended_order_that_is_no_patch_has_a_page(console: TestClient, fleet: TestClient) -> None:
    order = fleet.post("/api/orders", json={"kind": "restart", "agent_id": "a1", "unit": "cron"}).json()["id"]
    assert fleet.post(f"/api/orders/{order}/result", json={"outcome": "ok", "reason": "It was restarted."}).is_success
    assert "It was restarted." in console.get(f"/console/orders/{order}").text


def test_date_filter_uses_the_browser_time_zone_and_is_inclusive(
    console: TestClient, fleet: TestClient, now: datetime
) -> None:
    order, zones = place_patch(fleet), ("Pacific/Kiritimati", "Pacific/Pago_Pago")
    days = [now.astimezone(ZoneInfo(zone)).date() for zone in zones]  # 25 hours apart, so never the same
    for zone, own, other in zip(zones, days, days[::-1], strict=True):
        console.cookies.set("nanny_zone", zone)
        for path in ("orders", "orders/list.csv"):
            assert order in console.get(f"/console/{path}?since={own}&until={own}").text
            assert order not in console.get(f"/console/{path}?since={other}&until={other}").text
    assert order in console.get("/console/orders?since=0001-01-01&until=9999-12-31&kind=").text
    assert "first day is after the last" in console.get("/console/orders?since=2026-02-01&until=2026-01-01").text
    assert console.get("/console/orders?since=yesterday").status_code == 422


def test_csv_export_escapes_formulas_and_is_never_truncated(
    console: TestClient, fleet: TestClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    Reporter(fleet).finish(place_patch(fleet, "apply"), success=False, outcome="script_failed", reason='=1+1,"x"')
    (row,) = csv.DictReader(console.get("/console/orders/list.csv").text.lstrip("\ufeff").splitlines())
    assert (row["kind"], row["name"], row["outcome"]) == ("Patch", "web1", "script_failed")
    assert (row["reason"], row["ordered_by"]) == ('\'=1+1,"x"', "op@example.com")
    assert "web1" not in sign_in_as(fleet, "operator", "other").get("/console/orders/list.csv").text
    place_patch(fleet)
    monkeypatch.setattr(order_pages, "MAX_ROWS", 1)
    assert "choose fewer days" in console.get("/console/orders/list.csv").text
