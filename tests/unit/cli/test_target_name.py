"""Targets as people call them."""

from collections.abc import Iterator

import httpx
import pytest

from nanny_ops.cli.target_name import Places
from nanny_ops.client import Client

ROWS = {
    "/api/agents": [
        {"agent_id": "a1", "hostname": "pve1", "cluster": "c"},
        {"agent_id": "a2", "hostname": "alone", "cluster": None},
    ],
    "/api/proxmox/guests": [
        {"cluster": "c", "vmid": 101, "name": "web1", "agent_id": "a1"},
        {"cluster": "other", "vmid": 101, "name": "not this one", "agent_id": "a9"},
        {"cluster": None, "vmid": 101, "name": "db1", "agent_id": "a2"},
        {"cluster": None, "vmid": 101, "name": "nor this one", "agent_id": "a3"},
    ],
}


@pytest.fixture
def asked() -> list[httpx.URL]:
    return []


@pytest.fixture
def client(asked: list[httpx.URL]) -> Iterator[Client]:
    def answer(request: httpx.Request) -> httpx.Response:
        asked.append(request.url)
        return httpx.Response(200, json={"items": ROWS[request.url.path], "total": len(ROWS[request.url.path])})

    with Client("http://127.0.0.1:1", "t", transport=httpx.MockTransport(answer)) as client:
        yield client


def test_a_guest_has_its_name_and_a_host_too(client: Client) -> None:
    places = Places(client, ["lxc:101"])
    assert places.with_host("a1", "lxc:101") == "101 web1 on pve1"
    assert places.with_host("a1", "host") == "pve1"
    assert places.with_host("a2", "lxc:101") == "101 db1 on alone"
    assert places.with_host("gone", "qemu:7") == "7 on gone"
    assert places.of({"agent_id": "a1", "target": "lxc:102"}) == {"where": "102", "host": "pve1"}


def test_only_guests_that_are_named_are_asked_for(client: Client, asked: list[httpx.URL]) -> None:
    Places(client, ["host"])
    assert [url.path for url in asked] == ["/api/agents"]
    Places(client, ["lxc:102", "host", "lxc:101", "lxc:102"])
    assert asked[-1].params["vmids"] == "101,102"
    del asked[:]
    Places(client, [f"lxc:{number}" for number in range(100, 500)])
    assert [url.path for url in asked] == ["/api/agents", *["/api/proxmox/guests"] * 2]
