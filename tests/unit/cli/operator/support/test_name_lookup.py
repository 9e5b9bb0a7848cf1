"""Ids become names, each kind asked for once and only when it is met."""

from collections.abc import Iterator

import httpx
import pytest

from nanny_ops.cli.operator.support.name_lookup import Names, Places, find_agent
from nanny_ops.client import Client
from nanny_ops.errors import Conflict, NotFound

AGENT, GUEST = "agent-696a79aa-e584-420c-9069-6c7cd6844249", "guest-2229c96b-e613-4150-9ad4-cf53c7303385"
ROWS = {
    "/api/agents": {"agent_id": AGENT, "hostname": "pve1"},
    "/api/proxmox/guests": {"id": GUEST, "vmid": 101, "name": "web1"},
}
KNOWN = [
    {"agent_id": "a1", "hostname": "pve1", "status": "active"},
    {"agent_id": "a2", "hostname": "pve2", "status": "active"},
    {"agent_id": "a3", "hostname": "pve2", "status": "active"},
    {"agent_id": "a4", "hostname": "pve1", "status": "revoked"},
]
TARGET_ROWS = {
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


@pytest.mark.parametrize("path", [f"guests/{GUEST}", f"agents/{AGENT}"])
def test_a_link_keeps_its_id(path: str) -> None:
    link = f"https://ops.example.com/console/{path}"
    assert Names(lambda: pytest.fail("A name was looked up."))(link) == link


def test_ids_in_text_are_replaced_by_names() -> None:
    asked: list[str] = []

    def answer(request: httpx.Request) -> httpx.Response:
        asked.append(request.url.path)
        if request.url.path not in ROWS:
            return httpx.Response(403, json={"error": {"message": "no"}})
        return httpx.Response(200, json={"items": [ROWS[request.url.path]], "total": 1})

    names = Names(lambda: Client("http://127.0.0.1:1", "t", transport=httpx.MockTransport(answer)))
    assert names("nothing to name") == "nothing to name"
    assert asked == []
    assert names(f"{GUEST} by {AGENT}, {AGENT}") == "101 web1 by pve1, pve1"
    assert names("team-default") == "team-default"  # who may not ask sees the id
    assert len(asked) == 3


def test_find_agent_resolves_ids_and_host_names_and_rejects_others() -> None:
    answer = {"items": KNOWN, "total": len(KNOWN)}
    plane = httpx.MockTransport(lambda _request: httpx.Response(200, json=answer))
    with Client("http://127.0.0.1:1", "t", transport=plane) as client:
        assert [find_agent(client, name)["agent_id"] for name in ("pve1", "a4")] == ["a1", "a4"]
        with pytest.raises(Conflict):
            find_agent(client, "pve2")
        with pytest.raises(NotFound):
            find_agent(client, "pve3")


def test_the_beginning_of_an_id_is_enough() -> None:
    ids = ("agent-696a79aa-e584-420c-9069-6c7cd6844249", "agent-4c796789-3518-4554-9f05-27c53ec4c38d")
    answer = {"items": [{"agent_id": one, "hostname": "h", "status": "active"} for one in ids], "total": 2}
    plane = httpx.MockTransport(lambda _request: httpx.Response(200, json=answer))
    with Client("http://127.0.0.1:1", "t", transport=plane) as client:
        assert [find_agent(client, typed)["agent_id"] for typed in ("agent-6", "4c79")] == list(ids)
        with pytest.raises(Conflict, match=ids[0]):
            find_agent(client, "agent-")


@pytest.fixture
def asked() -> list[httpx.URL]:
    return []


@pytest.fixture
def client(asked: list[httpx.URL]) -> Iterator[Client]:
    def answer(request: httpx.Request) -> httpx.Response:
        asked.append(request.url)
        return httpx.Response(
            200, json={"items": TARGET_ROWS[request.url.path], "total": len(TARGET_ROWS[request.url.path])}
        )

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
