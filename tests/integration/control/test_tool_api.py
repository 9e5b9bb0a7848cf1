"""The assistant's steps and tools on a running control plane: over REST, and for the MCP SDK's client."""

import json
import re
import sys
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from itertools import permutations
from pathlib import Path
from typing import Any

import httpx
import httpx2
import pytest
from mcp import Client, MCPError, StdioServerParameters
from mcp.client.streamable_http import streamable_http_client

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.app import open_database
from nanny_ops.protocol.text.clock import now
from tests.integration.control.conftest import Server, make_server
from tests.support.conversation import ask, error_of, new_person, token_of
from tests.unit.control.assistant.site import NODES, Site
from tests.unit.control.assistant.tools.test_patching import QUESTION


@pytest.fixture(scope="module")
def plane(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    server = make_server(tmp_path_factory.mktemp("tools") / "data")
    site = Site(open_database(server.settings), now(), server.settings).build()
    site.record_week()
    site.offer("server", "node", 0.64)
    site.offer("disks", "storage", 0, {"per_gb_month": 0.1})
    for name, rate, memory in (("big", 4.5, "80GB"), ("small", 3.2, "40960MB"), ("tiny", 1, "8GB")):
        site.offer(name, "GPU", rate, memory=memory)
    site.database.close()
    server.start()
    yield server
    server.stop()


@pytest.fixture
def user(plane: Server) -> Iterator[httpx.Client]:
    plane.in_store(lambda tx: [agent_store.change(tx, node, last_seen=now()) for node in NODES])
    with new_person(plane) as client:
        yield client


@pytest.fixture
def anyio_backend() -> str:
    return "asyncio"


def call(user: httpx.Client, name: str, **arguments: Any) -> dict[str, Any]:
    return user.post(f"/api/tools/{name}", json=arguments).raise_for_status().json()


def results_of(user: httpx.Client, answer: dict[str, Any]) -> dict[str, Any]:
    return user.get(f"/api/agent/{answer['run_id']}/state").json()["state"]["results"]


@pytest.mark.rows("PL-1", "PL-2", "PL-3")
def test_a_simple_question_skips_two_steps_and_can_be_followed_up(user: httpx.Client) -> None:
    answer = ask(user, "Is web2 backed up?")
    results = results_of(user, answer)
    assert (results["triage"]["category"], results["triage"]["entities"]["vmids"]) == ("backup", [102])
    assert [(item["id"], item["tool"]) for item in results["data"]["evidence"]] == [("E1", "backup_coverage")]
    assert results["optimization"]["status"] == results["actions"]["status"] == "skipped"
    assert user.get(f"/api/agent/{answer['run_id']}/status").json()["current_step"] == 5
    assert ask(user, "and web1?", thread_id=answer["thread_id"])["response"].startswith("web1 has a backup job")


@pytest.mark.rows("PL-4", "PL-6")
def test_a_report_copies_the_computed_recommendation(user: httpx.Client) -> None:
    results = results_of(user, ask(user, "Which guests are oversized?"))
    [advice] = results["optimization"]["recommendations"]
    assert advice["monthly_saving"] == pytest.approx((3 * 0.02 + 6.5 * 0.005) * 730, abs=0.01)
    told, known = (
        set(map(float, re.findall(r"\d+(?:\.\d+)?", text)))
        for text in (results.pop("report")["markdown"], json.dumps(results))
    )
    assert {advice["monthly_saving"]} <= told <= known
    assert len(user.get("/api/tools").json()) > 30


@pytest.mark.rows("PL-5")
def test_a_patch_is_scheduled_only_by_its_approval(user: httpx.Client) -> None:
    answer = ask(user, QUESTION.replace("tonight", "tomorrow night"))
    assert answer["tools_used"] == ["security_updates", "patch_estimate", "patch_targets"]
    assert "assistant-" not in user.get("/api/schedules").text
    decision = {"action_ids": [answer["pending_actions"][0]["id"]], "decision": "approve"}
    [outcome] = user.post(f"/api/agent/{answer['run_id']}/approve", json=decision).raise_for_status().json()["outcomes"]
    schedule = user.get(f"/api/schedules/{outcome['ids'][0]}").json()
    assert (schedule["select"]["vmids"], schedule["policy"]["only"]) == ([101, 102], ["libssl3", "openssl"])


@pytest.mark.rows("TL-1")
def test_cost_is_split_into_compute_and_storage(user: httpx.Client) -> None:
    figures = call(user, "cost_estimator", targets=["web1"])["figures"]
    assert (figures["estimated_cost_per_hour"], figures["cost_breakdown"]) == (0.13, {"compute": 0.12, "storage": 0.01})


@pytest.mark.rows("TL-2")
def test_performance_predictor_estimates_load_for_another_size(user: httpx.Client) -> None:
    rows = call(user, "performance_predictor", targets=["web2"], cores=1, memory_gib=6)["rows"]
    assert [(row["p95_percent"], row["saturated_percent"]) for row in rows] == [(120, 100), (50, 0)]


@pytest.mark.rows("TL-3")
def test_the_catalog_is_searched(user: httpx.Client) -> None:
    for arguments, names in (
        ({"memory_gib": 40}, ["small", "big"]),
        ({"max_price": 4, "sort": "memory_gib"}, ["small", "tiny"]),
    ):
        assert [row["name"] for row in call(user, "supply_catalog_search", type="gpu", **arguments)["rows"]] == names


@pytest.mark.rows("TL-4")
def test_a_pasted_log_is_analysed(user: httpx.Client) -> None:
    log = "\n".join(f"Jan  5 10:00:0{n} sshd[{n}1]: Failed login from 192.0.2.{n}" for n in range(3)) + "\nStarted"
    rows = results_of(user, ask(user, f"What is in this log?\n{log}"))["data"]["evidence"][0]["result"]["rows"]
    assert [tuple(row.values())[:3] for row in rows] == [
        ("sshd[{N}]: Failed login from {IP}", "error", 3),
        ("Started", "info", 1),
    ]


@pytest.mark.rows("TL-5")
def test_each_policy_names_its_guests(user: httpx.Client) -> None:
    assert {item["kind"]: item["target"] for item in call(user, "policy_proposer")["recommendations"]} == {
        "patch_schedule": "web1, web2, db1",
        "backup_job": "web2",
        "protection": "web1, db1",
        "unprivileged": "legacy",
        "high_availability": "web1, web2",
    }


@pytest.mark.rows("TL-6")
def test_optimization_returns_only_pareto_optimal_placements(user: httpx.Client) -> None:
    rows = call(user, "multi_objective_optimization")["rows"]
    points = [(row["monthly_cost"], -row["headroom_gib"], row["imbalance_percent"], row["migrations"]) for row in rows]
    assert len(points) > 2
    assert all(any(a < b for a, b in zip(one, other, strict=True)) for one, other in permutations(points, 2))


@pytest.mark.rows("TL-7")
def test_the_swapping_node_is_found(user: httpx.Client) -> None:
    [advice] = call(user, "kv_cache_optimization_audit")["recommendations"]
    assert (advice["target"], advice["current"]["percent"]) == ("pve1", 75)


@pytest.mark.rows("TL-8")
def test_the_calls_of_runs_are_measured(user: httpx.Client) -> None:
    ask(user, "When do the certificates expire?")
    [row] = [row for row in call(user, "tool_latency_optimization")["rows"] if row["tool"] == "cert_expiry"]
    assert row["calls"] == 1
    assert row["error_percent"] == 0
    assert row["p95_ms"] > 0


@pytest.mark.rows("TL-9")
def test_one_of_three_nodes_can_be_emptied(user: httpx.Client) -> None:
    found = call(user, "advanced_optimization_for_core_function")
    assert [item["command"] for item in found["recommendations"]] == ["pct migrate 104 pve1 --restart"]
    assert "quorum needs their votes" in found["summary"]


def test_bad_calls_are_refused(user: httpx.Client) -> None:
    assert "quorum_check" in user.post("/api/tools/quorum_chek").json()["error"]["message"]
    assert error_of(user.post("/api/tools/quorum_check", json={"limit": 0})) == (422, "VALIDATION_ERROR")
    assert user.post("/api/tools/quorum_check/proposals").status_code == 422
    assert user.post("/mcp", headers={"Origin": "https://example.com"}).status_code == 403
    assert user.post("/mcp", content="{", headers={"Content-Type": "application/json"}).status_code == 400
    assert httpx.post(user.base_url.join("/mcp")).status_code == 401


@asynccontextmanager
async def over_http(user: httpx.Client, path: str, mode: str = "auto") -> AsyncIterator[Client]:
    async with (
        httpx2.AsyncClient(headers={"Authorization": user.headers["Authorization"]}, timeout=60) as http,
        Client(streamable_http_client(str(user.base_url.join(path)), http_client=http), mode=mode) as client,
    ):
        yield client


@pytest.mark.parametrize("mode", ["auto", "legacy"])
async def test_mcp_only_reads_by_default(user: httpx.Client, mode: str) -> None:
    async with over_http(user, "/mcp", mode) as client:
        assert {tool.annotations.read_only_hint for tool in (await client.list_tools()).tools} == {True}
        assert (await client.call_tool("backup_coverage")).structured_content["subjects"] == ["web2", "wiki"]
        assert (await client.call_tool("reboot_targets", {"targets": ["web1"]})).is_error
        assert (await client.call_tool("backup_coverage", {"days": "many"})).is_error
        with pytest.raises(MCPError) as unknown:
            await client.call_tool("absent")
        assert unknown.value.code == -32602
        assert "db1" in (await client.read_resource("fleet://guests/103")).contents[0].text
        for resource in (await client.list_resources()).resources:
            assert "pve3" in (await client.read_resource(resource.uri)).contents[0].text
        assert "web1" in (await client.get_prompt("diagnose", {"target": "web1"})).messages[0].content.text
        with pytest.raises(MCPError, match="no guest"):
            await client.read_resource("fleet://guests/999")
    assert user.get("/api/threads").json() == []


@pytest.mark.parametrize(("transport", "vmid"), [("stdio", "101"), ("http", "102")])
async def test_an_mcp_proposal_waits_for_its_approval(user: httpx.Client, transport: str, vmid: str) -> None:
    env = {"NANNY_URL": str(user.base_url), "NANNY_TOKEN": token_of(user)}
    program = StdioServerParameters(
        command=str(Path(sys.executable).parent / "nanny-ops"), args=["mcp", "--propose"], env=env
    )
    async with Client(program) if transport == "stdio" else over_http(user, "/mcp?propose=true") as client:
        assert (await client.call_tool("guest_rightsizing")).structured_content["subjects"] == ["web1"]
        proposal = (await client.call_tool("reboot_targets", {"targets": [vmid]})).structured_content
    assert f"lxc:{vmid}" not in user.get("/api/reboots").text
    assert proposal["next"].endswith(f"chat approve {proposal['run_id']}")
    [action] = user.get(f"/api/agent/{proposal['run_id']}/status").json()["pending_actions"]
    user.post(
        f"/api/agent/{proposal['run_id']}/approve", json={"action_ids": [action["id"]], "decision": "approve"}
    ).raise_for_status()
    assert f"lxc:{vmid}" in user.get("/api/reboots").text


@pytest.mark.parametrize("scopes", [None, ["read"], ["admin"], ["read", "patch"], ["read", "investigate"]])
async def test_only_a_token_with_its_scope_has_the_tools_that_investigate(user: httpx.Client, scopes: Any) -> None:
    if scopes:
        token = user.post("/api/tokens", json={"name": "assistant", "scopes": scopes}).raise_for_status().json()
        user.headers["Authorization"] = f"Bearer {token['token']}"
    allowed = scopes == ["read", "investigate"]
    async with over_http(user, "/mcp?propose=true") as client:
        names = {tool.name for tool in (await client.list_tools()).tools}
        refusal = (await client.call_tool("run_diagnostics", {"investigation_id": "inv-0"})).content[0].text
    assert ("investigate" in names) == allowed
    assert ("run_diagnostics" in names) == allowed
    assert ("There is no investigation" if allowed else "--scope investigate") in refusal
    assert user.post("/api/tools/investigate", json={}).status_code == (422 if allowed else 403)
    assert user.post("/api/tools/investigate/proposals", json={}).status_code == 422
    if allowed:
        assert user.post("/api/reboots", json={"agent_id": NODES[0]}).status_code == 403


async def test_compact_tool_list_is_a_third_of_the_size_and_still_works(user: httpx.Client) -> None:
    async with over_http(user, "/mcp") as whole, over_http(user, "/mcp?compact=true") as compact:
        lists = [await client.list_tools() for client in (whole, compact)]
        found = await compact.call_tool("backup_coverage", {"exclude": ["wiki"]})
    assert [tool.name for tool in lists[0].tools] == [tool.name for tool in lists[1].tools]
    sizes = [len(item.model_dump_json(exclude_none=True)) for item in lists]
    assert 3 * sizes[1] < sizes[0]
    assert found.structured_content["subjects"] == ["web2"]
