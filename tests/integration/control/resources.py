"""A team's schedules, rollouts, maintenances and library, for the tests that call every route."""

import contextlib
import socket
from collections.abc import Iterator
from typing import Any

import httpx

from nanny_ops.control.findings import finding_service, tracking
from nanny_ops.control.schedules.store import offline_schedule_store
from nanny_ops.protocol.text.clock import now
from tests.integration.control.conftest import Server, enrol_by
from tests.support.waiting import until

POLICY = {"mode": "dry-run"}
WINDOW: dict[str, Any] = {"name": "daily", "cron": "0 2 * * *", "duration_seconds": 7200}
SCHEDULE: dict[str, Any] = {"name": "daily", "window": "daily", "policy": POLICY, "all": True}
OPTION: dict[str, Any] = {"name": "pve1", "type": "node", "pricing": {"hourly_rate": 0.4, "currency": "EUR"}}
TRACES: dict[str, Any] = {
    "domain_focus": "incident",
    "workload_distribution": {"web": 1.0},
    "scale_parameters": {"num_traces": 1},
}


@contextlib.contextmanager
def refusing_url() -> Iterator[str]:
    """Yield a loopback URL that refuses connections; its port stays bound, so that no other program gets it."""
    with socket.socket() as bound:
        bound.bind(("127.0.0.1", 0))
        yield f"http://127.0.0.1:{bound.getsockname()[1]}/"


def post(client: httpx.Client, path: str, body: dict[str, Any], key: str = "id") -> str:
    """Create a resource and return its id."""
    answer = client.post(path, json=body)
    assert answer.is_success, (path, answer.text)
    return str(answer.json()[key])


def _finding(server: Server, team_id: str) -> str:
    """Store a finding; the checks resolve it, since its object is unknown, and it can still be muted."""
    seen = tracking.Sighting("no_backup", team_id, f"guest-of-{team_id}", "web", "/console/guests", "No backup.")
    server.in_store(lambda tx: tracking.record(tx, team_id, [seen], now()))
    found = server.in_store(lambda tx: finding_service.find(tx, [team_id], now()))
    return next(item.id for item in found if item.object_id == seen.object_id)


def _copy(person: httpx.Client) -> str:
    post(
        person,
        "/api/losses",
        {"method": "DELETE", "path": f"/api/schedules/{SCHEDULE['name']}", "keep": True},
        "losses",
    )
    return str(person.get("/api/saved-copies").json()["items"][0]["id"])


def make(server: Server, team_id: str, person: httpx.Client, admin: httpx.Client, url: str) -> dict[str, str]:
    """Create one resource of each kind and return the ids; ``private_text`` is in those whose id is a mere number."""
    text = f"private-to-{team_id}"
    corpus_id = post(person, "/api/corpus", {"name": "notes"})
    document = person.post(f"/api/corpus/{corpus_id}/documents", content=f"# Rack\n\nThe rack is {text}.\n")
    return {
        **_orders(server, team_id, person),
        "copy_id": _copy(person),
        "private_text": text,
        "finding_id": _finding(server, team_id),
        "corpus_id": corpus_id,
        "document_id": document.raise_for_status().json()["id"],
        "reference_id": post(person, "/api/references", {"title": text, "type": "article"}),
        "option_id": post(person, "/api/supply-catalog", {**OPTION, "name": text}),
        "target": post(admin, "/api/notifications", {"name": "hook", "url": url, "enabled": False, "team_id": team_id}),
        "job_id": post(person, "/api/generation/logs", {"num_logs": 1}, "job_id"),
        "synthetic_id": post(person, "/api/synthetic/generate", TRACES, "job_id"),
        "thread_id": post(person, "/api/threads", {"title": text}),
        "agent_run_id": post(person, "/api/agent/message", {"message": "How is the fleet?"}, "run_id"),
    }


def _orders(server: Server, team_id: str, person: httpx.Client) -> dict[str, str]:
    node = enrol_by(server, person, f"node-{team_id}", platform="debian", platform_family="debian")
    chosen = {"policy": POLICY, "all": False, "select": {"agents": [node.id]}}
    closed = {**WINDOW, "cron": f"0 {(now().hour + 12) % 24} * * *"}
    ids = {
        "node_agent_id": node.id,
        "window_id": post(person, "/api/windows", closed),
        "schedule_id": post(person, "/api/schedules", {**SCHEDULE, **chosen, "offline": True}),
        "rollout_id": post(person, "/api/rollouts", {**chosen, "approvers": 1}),
        "maintenance_id": post(person, "/api/maintenances", {"nodes": [node.id], "policy": POLICY}),
    }
    with contextlib.closing(node.client):
        node.client.post("/api/agent-schedule", json={"version": ""}).raise_for_status()
    ids["offline_id"] = server.in_store(lambda tx: offline_schedule_store.filter_by(tx, agent_id=node.id))[0].id
    query = {"agent_id": node.id, "kind": "drain"}
    drains = until(lambda: person.get("/api/orders", params=query).raise_for_status().json()["items"], "a drain")
    ids["readiness_id"] = post(person, "/api/orders", {"kind": "readiness", "agent_id": node.id})
    return {**ids, "drain_id": drains[0]["id"]}


def ids_for(path: str, ids: dict[str, str]) -> dict[str, str]:
    """Return the ids for a route; parameters of one name mean different resources on different routes."""
    for prefix, parameter, name in (
        ("/api/maintenances/", "order_id", "maintenance_id"),
        ("/api/reports/", "report_id", "rollout_id"),
        ("/console/reports/", "report_id", "rollout_id"),
        ("/api/readiness-checks/", "order_id", "readiness_id"),
        ("/api/drains/", "order_id", "drain_id"),
        ("/api/agent-schedule/", "order_id", "offline_id"),
        ("/api/synthetic/", "job_id", "synthetic_id"),
        ("/api/agent/", "run_id", "agent_run_id"),
    ):
        if path.startswith(prefix):
            return {**ids, parameter: ids[name]}
    return ids
