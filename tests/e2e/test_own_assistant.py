"""The official MCP client investigates a real container, through the real control plane and agent."""

import asyncio
import json
import sys
from pathlib import Path
from typing import Any

import pytest
from mcp import Client, StdioServerParameters

from nanny_ops.protocol.operation import ENDED
from tests.e2e.site import Site
from tests.e2e.test_investigation import QUESTION, ended, place, site

__all__ = ["site"]
pytestmark = pytest.mark.lxc


async def result_of(client: Client, tool: str, **arguments: Any) -> Any:
    """Call a tool as an assistant does: again with the id alone, for as long as the order has not ended."""
    async with asyncio.timeout(300):
        while True:
            answer = await client.call_tool(tool, arguments)
            assert not answer.is_error, answer.content
            figures = answer.structured_content["figures"]
            if figures["status"] in ENDED:
                return figures
            arguments = {"investigation_id": figures["investigation_id"]}


async def test_an_assistant_investigates_through_the_official_mcp_client(site: Site) -> None:
    ended(site, place(site, "/api/orders", kind="restart", unit="nginx"))  # the agent has now reported its version
    token = site.operator.post("/api/tokens", json={"name": "assistant", "scopes": ["read", "investigate"]}).json()
    program = StdioServerParameters(
        command=str(Path(sys.executable).parent / "nanny-ops"),
        args=["mcp", "--compact"],
        env={"NANNY_URL": str(site.operator.base_url), "NANNY_TOKEN": token["token"]},
    )
    async with Client(program) as client:
        assert {"investigate", "run_diagnostics"} <= {tool.name for tool in (await client.list_tools()).tools}
        first = await result_of(client, "investigate", target=str(site.post.vmid), issue=QUESTION)
        key, commands = first["investigation_id"], ["ls -l /srv/data", "rm /srv/data/app.log"]
        step = await result_of(client, "run_diagnostics", investigation_id=key, commands=commands)
        status = (await client.call_tool("investigation_status", {"targets": [str(site.post.vmid)]})).structured_content
    assert "/srv" in json.dumps(first["untrusted_data"]["verdict"]["causes"])
    listed, removal = step["untrusted_data"]["command_results"]
    assert "33554432" in listed["output"]
    assert removal["status"] == "refused"
    assert status["figures"]["investigation_id"] == key
    assert "/srv" in json.dumps(status["figures"]["causes"][0]["evidence"])
    orders = site.rows("/api/investigations")
    assert all(order["status"] in ENDED for order in orders)
    site.post.agent.wait_for_log(f"event=delivered operation={orders[0]['id']} kind=investigation outcome=ok")
