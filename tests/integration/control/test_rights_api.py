"""Every route, page and tool, with every kind of principal.

The routes are read from the routers, so a new one is walked too: without a line in ``READS`` it must be open to the
team's readers only, and without one in ``WRITES`` to its operators only.
"""

import json
import re
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from nanny_ops.control.assistant.registry import TOOLS
from nanny_ops.protocol import signature
from nanny_ops.protocol.text.clock import now, stamp
from tests.fakes import advisory_feeds as feeds
from tests.fakes.release import archive
from tests.integration.control.rights_site import CVE, DRY, OURS, PLAYBOOK, PRINTED, TEAM, Site
from tests.support import routers
from tests.support.served_app import close_code, receive, serve_app

ROOT = {"root"}
ADMINS = ROOT | {"admin", "token:admin"}
OPERATORS = ADMINS | {"operator", "colleague"}
PATCHERS, ENROLLERS, OUTPUT_READERS = (OPERATORS | {f"token:{scope}"} for scope in ("patch", "enrol", "read"))
READERS = OUTPUT_READERS | {"viewer", "viewer's token"}
PEOPLE = {"root", "admin", "operator", "colleague", "viewer"}
OWNER, AGENT, AGENTS = {"operator"}, {"agent"}, {"agent", "other agent"}
STRANGERS = {"stranger", "stranger's agent"}
#: Routes that need no credential or take it in their own way; other tests have them. They must still show nothing.
PUBLIC = (
    r"^(/|/ws|/metrics|(/api)?/health.*|/api/config|/api/realtime|/console/(static.*|sign-in.*|{path:path}))$"
    r"|^/api/join/(script|package)$"
    r"|^/api/auth/(login|token|refresh|config|dev_login|callback|second-factor(/key)?)$"
)
#: Routes that concern only the caller's own session or second factor; signing out would end the walk.
OWN_SESSION = r"/second-factor|/(logout|sign-out|theme|console/scope|join/leave)$"
#: Who may, by the first pattern that a path has.
READS = {
    "/ws/stats": ROOT,
    "/me$": READERS,
    "/(users|members|ssh-key)": ADMINS,
    "/(settings|audit)": ADMINS | {"token:read"},
    "/(stdout|stderr|steps|output|device)$": OUTPUT_READERS,
    "^/console/(guests/.*/patch|cves/.*/fix)$": OPERATORS,
    "/agent-identity|/join/progress": AGENTS,
    "/operations$": AGENT,
    "{script_id}/(script|sha256|signature|validate)$|{release_id}/|^/api/files": READERS | AGENTS,
    "^/api/(agent/{agent_id}|investigations/{investigation_id})$": READERS | AGENT,
    "{thread_id}|{job_id}|/(agent|runs)/{run_id}": OWNER,
    "": READERS,
}
WRITES = {
    "/exclusion$": PATCHERS,
    "^/api/proxmox/|/agent-(policy|schedule)$|/operations/lost": AGENTS,
    "/(results?|report|fail|acknowledge)$|^/api/(operations/|agent$|agent-schedule)": AGENT,
    "^/api/investigations(/.*/messages)?$": PATCHERS | AGENT,
    "/settings$|/teams(/{team_id})?$": ROOT,
    "/advisory-feeds/": ROOT,
    "/endorsements": PATCHERS,
    "/team$|/(users|teams|signing-keys|llm-cache|notifications|playbook|settings/cache)|/tokens/{token_id}": ADMINS,
    "/enrollment|/join$|/agents/.*/(revoke|confirm)|^/api/auth$|^/device": ENROLLERS,
    "/tokens$": PEOPLE,
    "^/api/agent/|^/console/chat|{thread_id}|{job_id}": OWNER,
    "^/api/(tools|messages|auth/ticket)|^/mcp": READERS,
    "^/api/threads": READERS - {"token:read"},
    "": PATCHERS,
}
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
ROUTES = sorted({(method, route.path) for route in routers.ROUTES for method in route.methods})
#: Requests about what the team does not have (a signed order, a drain, a proposal, a suspect, an item of the
#: overview): those who may get 404.
WITHOUT_OBJECT = "/agent-schedule/|/drains/|/actions/|{exception_id}/targets/|/overview/seen/"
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


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    home = tmp_path_factory.mktemp("rights")
    (home / "playbooks").mkdir()
    for name, text in PLAYBOOK.items():
        (home / "playbooks" / name).write_text(text)
    # An investigation that runs out of time gets a diagnosis, and viewers may read what that quotes.
    quiet = {"NANNY_SURVEY_HOURS": "0", "NANNY_INVESTIGATION_TIMEOUT_SECONDS": "3600"}
    with serve_app(home / "data", NANNY_PLAYBOOK_DIR=str(home / "playbooks"), **quiet) as plane:
        yield Site(plane)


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


def first(table: dict[str, Any], path: str) -> Any:
    return next(value for pattern, value in table.items() if re.search(pattern, path))


def send(site: Site, who: str, method: str, url: str, request: Request) -> tuple[int, str]:
    """Return the status and the text of a response; being sent to the sign-in page counts as 401."""
    headers = {"Accept": "application/json, text/event-stream"} if url == "/mcp" else {}
    headers |= {"Authorization": f"Bearer {site.tokens[who]}"} if site.tokens[who] else {}
    site.plane.http.cookies.clear()
    with site.plane.http.stream(method, url, headers=headers, **request) as answer:
        # Only the streams of these orders end; the others would be read for ever.
        is_endless = "event-stream" in answer.headers.get("content-type", "") and not re.search(ENDING, url)
        text = "" if is_endless else answer.read().decode(errors="replace")
    if asked := re.search(r'name="_answer" value="(\w+)">Confirm<', text):
        return send(site, who, method, url, {"data": request["data"] | {"_answer": asked[1]}})
    must_sign_in = "/sign-in" in answer.headers.get("location", "") or (url == "/device" and 'name="password"' in text)
    return 401 if must_sign_in else answer.status_code, text


ENDING = r"^/api/(patches|orders|playbook-runs)/"


def leaks(who: str, text: str, sent: str) -> list[str]:
    """Return what a response shows that a principal must not see."""
    is_outside = who in {*STRANGERS, "nobody", "disabled", "revoked agent", "enrolment token"}
    names = [name for name in re.findall(rf"{OURS}[\w-]*", text) if is_outside and name not in sent]
    return names + [PRINTED] * (PRINTED in text and who not in OUTPUT_READERS)


@pytest.mark.parametrize(("method", "path"), [route for route in ROUTES if re.search(PUBLIC, route[1])])
def test_public_routes_leak_no_data(site: Site, method: str, path: str) -> None:
    status, text = send(site, "nobody", method, re.sub("{.*?}", "x", path), {})
    assert (status < 500 or "/auth/" in path, leaks("nobody", text, "")) == (True, [])


@pytest.mark.parametrize(("method", "path"), [r for r in ROUTES if not re.search(f"{PUBLIC}|{OWN_SESSION}", r[1])])
def test_every_route_enforces_its_roles_and_scopes(site: Site, method: str, path: str) -> None:
    allowed = first(READS if method == "GET" else WRITES, path)
    url = re.sub("{.*?}", lambda parameter: value_of(site, method, path, parameter), path)
    request = content_of(site, method, path, url)
    sent = f"{url} {request}"
    is_ours = bool(
        re.search(r"{(?!name|cve_id|session_id|chat_id)", path) or re.search(f"{TEAM}|{site.agent}|thread_", sent)
    )
    wrong = {}
    # Those who may not go first: if one of them changed something, the request would be used up.
    for who in sorted(site.tokens, key=lambda who: who in allowed):
        if who in STRANGERS and not is_ours and method != "GET":
            continue  # it would act in its own team
        status, text = send(site, who, method, url, request)
        if who in allowed:
            is_first = who == next(one for one in site.tokens if one in allowed) and not re.search(WITHOUT_OBJECT, path)
            # The first shows that the request is valid; the others may find it used up.
            is_right = status < 400 or status == 409 or (status in {400, 404, 422} and not is_first and method != "GET")
        else:
            is_right = status in {401, 403, 404} or (who in STRANGERS and not is_ours and status < 400)
        if not is_right or leaks(who, text, sent):
            wrong[who] = (status, leaks(who, text, sent) or " ".join(text.rpartition("<main")[2].split())[:200])
    if path in {"/api/pause", "/console/pause"}:  # the other routes share the teams
        for who in site.tokens:
            send(site, who, "DELETE", "/api/pause", {})
    assert not wrong, wrong


def log_reads(site: Site, key: str) -> list[str]:
    entries = site.call("GET", "audit", "root", params={"action": "log.read", "limit": 500})["items"]
    return [entry["actor"] for entry in entries if entry["object"] == key]


@pytest.mark.parametrize("name", TOOLS)
def test_a_tool_shows_and_changes_only_what_its_caller_may(site: Site, name: str) -> None:
    given = {"order_id": site.one("patches"), "investigation_id": site.one("investigations")}
    fields = TOOLS[name].arguments.model_fields
    required = {"text": "a hint", "issue": "It is very slow today", "query": OURS}
    arguments = {key: value for key, value in given.items() if key in fields}
    arguments |= {key: value for key, value in required.items() if key in fields and fields[key].is_required()}
    arguments |= {"targets": [str(site.vmid)]} if TOOLS[name].execute and not given.keys() & fields else {}
    call = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": name, "arguments": arguments}}
    orders = site.call("GET", "orders", params={"agent_id": site.agent})["total"]
    # Who may use MCP is tested with the routes.
    for url, body, callers in ((f"/api/tools/{name}", arguments, site.tokens), ("/mcp", call, ("viewer", "stranger"))):
        for who in callers:
            status, text = send(site, who, "POST", url, {"json": body})
            assert status < 500, (who, url, text)
            assert who in {*READERS, "stranger"} or status in {401, 403}, (who, url, text)
            assert leaks(who, text, json.dumps(body)) == [], (who, url)
    assert site.call("GET", "orders", params={"agent_id": site.agent})["total"] == orders


#: Each way to an output: the noun, and the request for the id of one.
WAYS: list[tuple[str, str, Callable[[str], Any] | None]] = [
    *(("patches", f"/api/patches/{{}}/{part}", None) for part in ("stdout", "stderr", "stream")),
    *((noun, "/api/orders/{}/stream", None) for noun in ("patches", "playbook-runs")),
    *(("playbook-runs", f"/api/playbook-runs/{{}}/{part}", None) for part in ("output", "events", "stream")),
    ("patches", "/console/orders/{}", None),
    ("playbook-runs", "/console/playbook-runs/{}", None),
    ("play-reports", "/api/play-reports/{}", None),
    ("investigations", "/api/investigations/{}/steps", None),
    ("investigations", "/console/investigations/{}", None),
    ("patches", "/api/tools/log_analyzer", lambda key: {"order_id": key}),
    ("patches", "/api/agent/message", lambda key: {"message": f"show the log of {key}"}),
    (
        "patches",
        "/mcp",
        lambda key: {
            "jsonrpc": "2.0",
            "id": 1,
            "method": "tools/call",
            "params": {"name": "log_analyzer", "arguments": {"order_id": key}},
        },
    ),
]


@pytest.mark.parametrize(("noun", "path", "body"), WAYS, ids=[f"{noun}:{path}" for noun, path, _ in WAYS])
def test_every_way_to_an_output_needs_an_operator_and_is_audited(site: Site, noun: str, path: str, body: Any) -> None:
    key = site.one(noun)
    for role in ("viewer", "operator"):
        site.tokens["new"] = site.session(reader := site.user(role))
        try:
            for _ in range(2):
                _, text = send(site, "new", "POST" if body else "GET", path.format(key), {"json": body and body(key)})
        finally:
            del site.tokens["new"]
        assert (PRINTED in text, log_reads(site, key).count(reader)) == (role == "operator",) * 2, text


def test_only_readers_keep_a_websocket(site: Site) -> None:
    for who, token in site.tokens.items():
        with site.plane.connect(f"/ws?token={token}") as socket:
            if who in {*READERS, "stranger"}:
                assert receive(socket)["type"] == "connection_established"
            else:
                assert close_code(socket) not in {1000, 1006}, who
