"""Updates by package, and storages."""

import re
from datetime import datetime, timedelta

from fastapi.testclient import TestClient

from tests.support.console_site import Reporter
from tests.support.operator_client import place_patch, sign_in_as


def rows(console: TestClient, path: str) -> list[str]:
    body = console.get(path).text.partition("<tbody>")[2].partition("</tbody>")[0]
    return [" ".join(re.sub("<.*?>", " ", row).split()) for row in body.split("</tr>")[:-1]]


def test_packages_are_counted_with_security_updates_first(console: TestClient, fleet: TestClient) -> None:
    Reporter(fleet).finish(place_patch(fleet), "dev/curl", "zlib")
    host = fleet.post("/api/patches", json={"agent_id": "a1", "mode": "dry-run"}).json()["id"]
    Reporter(fleet).finish(host, "zlib", "dev/curl", "bash")
    assert rows(console, "/console/updates") == ["zlib security 1 1", "bash security \u2013 1", "dev/curl other 1 1"]
    assert rows(console, "/console/updates?q=L&security=true") == ["zlib security 1 1"]
    text = re.sub("<.*?>", "", console.get("/console/updates").text)
    assert "unknown for 5 guests and 1 host." in " ".join(text.split())
    assert [row.split()[0] for row in rows(console, "/console/updates/package?name=dev/curl")] == ["pve1", "web1"]
    stranger = sign_in_as(fleet, "operator", "other")
    assert rows(stranger, "/console/updates") == rows(stranger, "/console/updates/package?name=zlib") == []


def test_a_new_hold_shows_at_once_in_every_list(console: TestClient, fleet: TestClient) -> None:
    Reporter(fleet).finish(place_patch(fleet), "curl", "zlib")
    held = fleet.post("/api/package-exceptions", json={"package": "cu*", "reason": "vendor"}).json()
    assert fleet.get("/api/overview").json()["held"] == {"curl": ["web1"]}
    assert [("held on 1" in row) for row in rows(console, "/console/updates")] == [False, True]
    assert " held " in rows(console, "/console/updates/package?name=curl")[0]
    fleet.delete(f"/api/package-exceptions/{held['id']}")
    assert fleet.get("/api/overview").json()["held"] == {}
    assert "held" not in " ".join(rows(console, "/console/updates"))


def test_storage_of_a_revoked_agent_is_unknown(console: TestClient, fleet: TestClient, now: datetime) -> None:
    Reporter(fleet).report(now + timedelta(seconds=1), 1)
    assert rows(console, "/console/storage") == ["local pve1 available 95 % 5 B 100 B"]
    assert fleet.post("/api/agents/a1/revoke").is_success
    assert rows(console, "/console/storage") == ["local pve1 unknown unknown 100 B"]
