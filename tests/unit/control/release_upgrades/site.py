"""What the agent ``a1`` of the fixture ``fleet`` reports of checks and upgrades of web1."""

from datetime import datetime, timedelta
from typing import Any

from fastapi.testclient import TestClient

from nanny_ops.control.agents.store import agent_store
from nanny_ops.protocol.text.clock import stamp
from tests.support.console_site import Reporter
from tests.support.operator_client import place_patch

WEB1 = {"agent_id": "a1", "vmid": 100}
NESTING = {"name": "nesting", "level": "blocker", "text": "It lacks <b>nesting</b>.", "remedy": "Run 'pct set'."}
CLUSTER = {"name": "postgresql", "level": "attention", "text": "15/main stays.", "remedy": "Run pg_upgradecluster."}
FAILURE = 'dovecot.service said: "<b>mail_location</b>: Unknown setting"'
DEBIAN_12 = {"distribution": "debian", "release": "12", "next_release": "13", "upgradable": True}
BLOCKED = DEBIAN_12 | {"state": "blocked", "checks": [NESTING, CLUSTER], "removals": ["php8.2-fpm"], "packages": 240}


def system(version: str, name: str = "debian") -> dict[str, str]:
    return {"id": name, "version": version, "name": f"{name.title()} {version}"}


def scan(fleet: TestClient, version: str, name: str = "debian") -> None:
    Reporter(fleet).finish(place_patch(fleet), report={"system": system(version, name)})


def answer_check(fleet: TestClient, order_id: str, readiness: dict[str, Any]) -> None:
    result = {"outcome": "ok", "readiness": readiness}
    assert fleet.post(f"/api/readiness-checks/{order_id}/result", json=result).is_success


def check(fleet: TestClient, readiness: dict[str, Any] = BLOCKED) -> str:
    order_id: str = fleet.post("/api/orders", json={"kind": "readiness", **WEB1}).json()["id"]
    answer_check(fleet, order_id, readiness)
    return order_id


def row(fleet: TestClient, name: str = "web1") -> dict[str, Any]:
    return next(item for item in fleet.get("/api/readiness").json()["items"] if item["name"] == name)


def place(fleet: TestClient, **fields: Any) -> str:
    answer = fleet.post("/api/release-upgrades", json=WEB1 | fields)
    assert answer.status_code == 201, answer.text
    return str(answer.json()["id"])


def finish(fleet: TestClient, order_id: str, now: datetime, outcome: str = "ok") -> None:
    """End an upgrade that has installed Debian 13's nginx, and has kept it or not."""
    is_good = outcome == "ok"
    upgrade = {
        "old": "12",
        "new": "13",
        "readiness": BLOCKED,
        "overridden": ["nesting"],
        "to_do": [CLUSTER] if is_good else [],
    }
    report = {
        "system": system("13"),
        "release_upgrade": upgrade,
        "rolled_back": outcome == "rolled_back",
        "protection": {"kind": "snapshot", "name": "nanny-1", "ours": True, "made_at": stamp(now)},
    }
    Reporter(fleet).finish(order_id, "nginx", success=is_good, outcome=outcome, report=report, claim="c")


def report_wait(fleet: TestClient, order_id: str, now: datetime, number: int | None = 1) -> dict[str, Any]:
    """Begin an upgrade, renew its lease with this wait or with none, and return the answer."""
    path = f"/api/operations/{order_id}"
    lease = fleet.post(f"{path}/ack", json={"state": "running", "claim": "c"}).json()["lease"]
    wait = number and {"number": number, "until": stamp(now + timedelta(hours=4)), "failure": [FAILURE]}
    answer = fleet.post(f"{path}/renew", json={"lease": lease, "repair_wait": wait, "remark": f"Wait {number}."})
    assert answer.status_code == 200, answer.text
    return dict(answer.json())


def outdate_pve2(fleet: TestClient) -> None:
    """Leave ``a1`` as the only agent that gets tasks."""
    change(fleet, lambda tx: agent_store.change(tx, "a2", version="0.9.0"))


def change(fleet: TestClient, work: Any) -> Any:
    return fleet.app.state.control.database.write_now(work)
