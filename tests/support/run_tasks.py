"""The tasks of a rollout, which its first step places."""

from typing import Any

from fastapi.testclient import TestClient

from nanny_ops.control.orders import parent
from tests.support.waiting import until

#: A dry run of all guests, as a person starts it.
DRY_RUN = {"policy": {"mode": "dry-run"}, "all": True, "by_hand": True}


def advance(api: TestClient) -> None:
    """Let the rollouts take their steps in an app that has no background work."""
    control = api.app.state.control
    control.database.write_now(lambda tx: parent.advance_due(tx, control.clock()))


def start(api: Any, request: dict[str, Any], count: int = 1) -> tuple[str, list[dict[str, Any]]]:
    """Start a rollout; return its ID and its first tasks by VMID, once there are so many."""
    key = api.post("/api/rollouts", json=request).raise_for_status().json()["id"]
    if isinstance(api, TestClient):
        advance(api)

    def tasks() -> list[dict[str, Any]]:
        found = api.get("/api/orders", params={"parent_id": key}).json()["items"]
        return sorted(found, key=lambda task: task["target"]) if len(found) >= count else []

    return key, until(tasks)
