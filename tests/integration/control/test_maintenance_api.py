"""Maintenances over HTTP."""

from collections.abc import Callable

import httpx

from nanny_ops.client import Client
from nanny_ops.client.maintenance import PATH
from tests.integration.control.conftest import Agent, Server


def node_agent(server: Server, enrol: Callable[..., Agent], name: str) -> Agent:
    return enrol(name, platform="debian")


def test_roles_teams_keys_and_bad_input(
    server: Server, operator: httpx.Client, viewer: httpx.Client, stranger: httpx.Client, enrol: Callable[..., Agent]
) -> None:
    agent = node_agent(server, enrol, "rack1.example.com")
    body = {"nodes": ["rack1", agent.id], "policy": {"mode": "apply"}}
    assert [who.post(PATH, json=body).status_code for who in (viewer, stranger)] == [403, 404]
    misspelt = {"policy": {"mode": "apply", "exlude": ["zfs"]}}
    for wrong in ({"nodes": []}, {"parallel": 10**30}, {"untill": "x"}, {"until": "soon"}, misspelt):
        assert operator.post(PATH, json={**body, **wrong}).status_code == 422, wrong
    with Client(server.url, operator.headers["Authorization"].removeprefix("Bearer ")) as client:
        made, again = (client.start_maintenance(body, key="rack1") for _ in range(2))
        assert (again.id, [node.name for node in made.nodes]) == (made.id, ["rack1"])
        assert operator.post(PATH, json=body).status_code == 409
        assert [who.post(f"{PATH}/{made.id}/abort").status_code for who in (viewer, stranger)] == [403, 404]
        assert agent.client.post(f"/api/drains/{made.id}/result", json={"outcome": "ok"}).status_code == 403
        client.act_on_maintenance(made.id, "abort")
        client.wait(made.id)
    assert viewer.get(f"{PATH}/{made.id}").json()["state"] == "aborted"
