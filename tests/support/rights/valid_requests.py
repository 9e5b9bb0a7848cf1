"""A valid request for each route."""

import json
import re
from collections.abc import Callable
from typing import Any

from nanny_ops.protocol import signature
from nanny_ops.protocol.text.clock import now, stamp
from tests.fakes import advisory_feeds as feeds
from tests.fakes.release import archive
from tests.support.rights.site import CVE, DRY, OURS, TEAM, Site
from tests.support.rights.table import first

#: The noun of a path's parameter, by the first pattern that the path has up to it; by default the segment before it.
NOUNS = {
    "{script_id}$": "scripts",
    "{thread_id}$": "threads",
    "{user_id}$": "users",
    "{(session|chat)_id}$": "chats",
    "/(agent|chat/runs)/{run_id}$": "runs",
    "/synthetic/": "synthetic",
    "/files/.*{name}$": "script file",
    "/reports/": "rollouts",
    "/guests/{guest_id}(?=/downgrade)": "patched guests",
    "/holds/": "package-exceptions",
    "/dry-runs/": "dry runs",
    "/reboot/": "reboots",
    "/readiness-checks/": "readiness checks",
    "/orders/{order_id}(?=/result)": "restarts",
    "/(drains|agent-schedule)/|/patches/{operation_id}(?=/result)": "operations",
}
GUEST = {"vmid": 9, "name": "g", "status": "running", "node": OURS}
REPORTS = {
    "cluster": {"cluster_name": OURS, "cluster_id": OURS, "nodes": 1, "quorate": 1, "version": 1},
    "node": {"name": OURS, "node_id": 1, "ip": "", "online": 1, "local": 1, "pve_version": "9.0"},
    "lxc": GUEST | {"lxc_id": "9"},
    "qemu": GUEST | {"qemu_id": "8", "vmid": 8},
    "inventory": {"at": "2026-01-01T00:00:00Z", "node": "spare"},
}
TIME_FORM = {"days": "sat", "start": "03:00", "duration_seconds": "1h", "step": "save", "team_id": TEAM}
Request = dict[str, Any]


def value_of(site: Site, method: str, path: str, parameter: re.Match[str]) -> str:
    """Return what stands for a parameter: a thing of the team, and a new one if the request may use it up."""
    before = path[: parameter.end()]
    fixed = {
        "/agent/{agent_id}$": site.agent,
        "/agents/{agent_id}$": site.agent if method == "GET" else "",
        "{team_id}$": TEAM,
        "{number}$": "1",
        "{cve_id}$": CVE,
        "/(cve-targets|release-upgrades|targets)/{target_id}$": site.agent,
        "/advisory-feeds/{name}$": "kev",
        "/seen/{name}$": str(site.vmid),
        "{action}$": "pause",
        "{collection}$": "scripts",
        "/playbooks/{name}$": "hello",
        "/manual/{name:path}$": "permissions",
        "/tools/{name}$": "scan_targets",
    }
    if value := next((value for pattern, value in fixed.items() if re.search(pattern, before)), ""):
        return value
    named = (noun for pattern, noun in NOUNS.items() if re.search(pattern, path if "?=" in pattern else before))
    noun = next(named, before.split("/")[-2])
    is_kept = (
        noun in {"scripts", "releases", "playbook-runs", "maintenances", "updates"}
        or "/documents" in path[parameter.end() :]
    )
    return site.one(noun) if method == "GET" or is_kept else site.new(noun)


def content_of(site: Site, method: str, path: str, url: str) -> Request:
    """Return the body and the query of a valid request."""
    key, name = (url.split("/")[3:] or [""])[0], site.name()
    collection = path.removeprefix("/api/").removeprefix("/console/").split("/{")[0]
    user = {"email": f"{name}@example.com", "role": "viewer", "password": "a long pass phrase", "team_id": TEAM}

    def code() -> str:
        return site.post("auth", {"action": "device-auth-start"}, "nobody")["user_code"]

    def sha256(noun: str) -> str:
        return site.call("GET", f"{noun}/{key}")["sha256"]

    def pending() -> list[str]:
        return [action["id"] for action in site.call("GET", f"agent/{url.split('/')[-2]}/status")["pending_actions"]]

    def endorsement() -> Any:
        (found,) = [one for one in site.call("GET", "signing-keys") if one["key_id"] == key]
        return site.signed(signature.key_message(signature.decode(found["public_key"], 32, "key"), "offline"))

    queries: dict[str, Callable[[], Any]] = {
        "search": lambda: {"q": OURS},
        "/packages?(/installed)?$": lambda: {"name": "openssl"},
        "/device$": lambda: {"user_code": code()},
        "/synthetic/preview": lambda: {"workload_type": "web"},
        "": dict,
    }
    bodies: dict[str, Callable[[], Any]] = {
        "^/api/agent$": lambda: site.reading(site.agent),
        "^/api/losses$": lambda: {"method": "POST", "path": "/api/prunes", "body": {"keep": 0}},
        "/patch/selected$": lambda: {"guest": site.one("guests")},
        "/downgrade$": lambda: {"packages": "nginx"},
        "/downgrades/.*/answer$": lambda: {"step": 1, "result": "works"},
        "/downgrades/plan$": site.order,
        "/exclusion$": lambda: {"reason": name},
        "/proxmox/": lambda: REPORTS[path.rpartition("/")[2]],
        "/agent-(policy|schedule)$": lambda: {"file": ""},
        "/review$": lambda: {"step": "repeat", "protect": "none"},
        "^/api/auth$|^/device": lambda: {"action": "authorize", "user_code": code(), "team_id": TEAM},
        "/users$": lambda: user,
        "/password$": lambda: (
            {"password": user["password"]} | ({"repeated": user["password"]} if "console" in path else {})
        ),
        "/leave$|/team$|/join$": lambda: {"team_id": TEAM},
        "{user_id}$": lambda: {"role": "operator"},
        "/teams/{team_id}$": lambda: {"name": "default"},
        "^/api/tokens$": lambda: {"name": name, "scopes": ["read"], "team_id": TEAM},
        "^/console/tokens$": lambda: {"name": name, "scopes": "read", "team_id": TEAM},
        "/tokens/enrollment$": lambda: site.body("enrollment-tokens"),
        "/settings$": lambda: {"patch_node_limit": 9},
        "^/console/notifications(/{target})?$": lambda: site.body("notifications") | {"rules": "failures"},
        "/(toggle|cache)$|/notifications/{target}$": lambda: {"enabled": True},
        "/ttl$": lambda: {"ttl": 600},
        "/ack$": lambda: {"state": "delivered"},
        "/output$": lambda: {"stream": "stdout", "offset": 0, "text": "x"},
        "/steps$": lambda: {"steps": []},
        "/lost$": lambda: {"orders": {}},
        "/(recover|start)$": lambda: {"record": {"id": key}, "claim": "c" * 32, "started_at": stamp(now())},
        "/(result|report)$": lambda: {"outcome": "refused"},
        "/fail$": lambda: {"error": "no"},
        "/rollouts/.*/approve": lambda: {"plan_hash": site.call("GET", f"rollouts/{key}")["plan_hash"]},
        "{run_id}/approve": lambda: {"action_ids": pending(), "decision": "deny"},
        "/decide$": lambda: {"action_id": pending(), "decision": "deny"},
        "/scripts/.*/signatures": lambda: site.signed(signature.script_message(key, sha256("scripts"))),
        "/releases/.*/signatures": lambda: site.signed(signature.release_message(key, sha256("releases"))),
        "/endorsements": endorsement,
        "/investigations/.*/messages": lambda: {"messages": [{"content": "{}"}], "turn": 0},
        "/alerts": lambda: {"alerts": []},
        "/generation/logs": lambda: {"num_logs": 1},
        "/agent/message": lambda: {"message": "help", "thread_id": site.new("threads")},
        "/agent/(stream|run_agent)": lambda: {
            "query": "help",
            "thread_id" if "run_" in path else "id": site.new("threads"),
        },
        "/chat$": lambda: {"question": "help", "thread_id": site.new("threads")},
        "/chat/{thread_id}": lambda: {"title": name},
        "^/api/messages": lambda: {"content": "help"},
        "/tools/": lambda: {"targets": [str(site.vmid)]},
        "/mcp": lambda: {"jsonrpc": "2.0", "id": 1, "method": "tools/list"},
        "/holds$": lambda: {"package": name, "reason": "x", "agent_id": site.agent},
        "^/console/maintenances$": lambda: {"nodes": site.agent},
        "/rollbacks$": lambda: {"agent_id": site.agent, "snapshot": "nanny-1", "vmid": site.snapshot_vmid()},
        "/dry-runs$": lambda: {"agent_id": site.agent},
        "/playbooks/": lambda: {"team_id": TEAM, "check": "true"},
        "/new-(schedule|window)$|/edit$|^/console/windows/[^/]*$": lambda: {"name": name, **TIME_FORM, **DRY},
        "/mute$": lambda: {"reason": name},
        "/holds/.*/change": lambda: {"reason": name},
        "/(plan|preview|scope)$": lambda: site.body(collection.split("/")[0]),
        "}/": dict,
        "": lambda: site.body(collection),
    }
    if method == "GET":
        return {"params": first(queries, path)()}
    if path.endswith("/advisory-feeds/{name}"):
        return {"content": feeds.kev(CVE)}
    if path.endswith(("/documents", "/releases")):
        return {"content": name if "corpus" in path else archive(f"8.{name.rpartition('-')[2]}")}
    if re.search("/patches/.*/results?$", path):
        result = json.dumps({"operation_id": key, "success": True})
        return {"files": {"metadata": (None, result), "exit_code": (None, "0")}}
    body = {} if method == "DELETE" else first(bodies, path)()
    return {"json": body or None} if path.startswith(("/api", "/mcp")) else {"data": body}
