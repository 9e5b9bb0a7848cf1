"""Every route, page and tool, with every kind of principal; ``tests/support/rights/table.py`` says who may."""

import json
import re
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from nanny_ops.control.assistant.registry import TOOLS
from tests.support.rights.site import OURS, PRINTED, Site, serve_site
from tests.support.rights.table import CHANGES, OWN_SESSION, PUBLIC, READERS, READS, ROLES, ROUTES, first
from tests.support.rights.walk import leaks, send, wrong_answers
from tests.support.served_app import close_code, receive

#: The method and the path of a route -> who may use it.
ALLOWED = {
    (method, path): first(READS, path)
    for method, path in ROUTES
    if method == "GET" and not re.search(f"{PUBLIC}|{OWN_SESSION}", path)
} | {(method, path): ROLES[role] for method, path, role in CHANGES if role in ROLES}


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    with serve_site(tmp_path_factory.mktemp("rights")) as served:
        yield served


@pytest.mark.parametrize(("method", "path"), [route for route in ROUTES if re.search(PUBLIC, route[1])])
def test_public_routes_leak_no_data(site: Site, method: str, path: str) -> None:
    status, text = send(site, "nobody", method, re.sub("{.*?}", "x", path), {})
    assert (status < 500 or "/auth/" in path, leaks("nobody", text, "")) == (True, [])


@pytest.mark.parametrize(("method", "path"), sorted(ALLOWED))
def test_every_route_enforces_its_roles_and_scopes(site: Site, method: str, path: str) -> None:
    assert wrong_answers(site, method, path, ALLOWED[method, path], site.tokens) == {}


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
