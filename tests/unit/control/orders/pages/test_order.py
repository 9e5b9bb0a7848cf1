"""Orders."""

import re

from fastapi.testclient import TestClient

from tests.support.console_site import Reporter
from tests.support.operator_client import place_patch, submit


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
    for words in ("Packages changed", "systemd</th><td>Phased update", "A reboot is required", "port 80"):
        assert words in page
    assert "zlib,1,2,upgrade,True" in console.get(f"/console/orders/{order}/packages.csv").text


def test_a_reboot_is_described_in_words(console: TestClient) -> None:
    page = submit(console, "/console/guests/guest-100", "/console/reboots", agent_id="a1", vmid="lxc-100").text
    assert "<dt>Target</dt><dd>Container 100</dd>" in page
    assert "<dt>Timeout</dt><dd>5 min</dd>" in page
