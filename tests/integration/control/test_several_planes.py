"""Two control planes on one PostgreSQL wake each other, and nobody who listens misses anything when one is killed."""

import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path
from typing import Any

import httpx
import pytest

from tests.integration.control.conftest import Server, enrol_by, make_server, sign_in
from tests.integration.control.listener import Listener, deliver, listening, order
from tests.unit.control.conftest import emptied

pytestmark = [pytest.mark.postgres, pytest.mark.timeout(300)]


@pytest.fixture
def planes(postgres_url: str, tmp_path: Path) -> Iterator[tuple[Server, Server]]:
    """Two that serve the same data directory and database."""
    url = emptied(postgres_url).replace("postgresql+psycopg://", "postgresql://")
    one = make_server(tmp_path / "data", NANNY_DATABASE_URL=url)
    two = replace(one)
    one.start()
    two.start()
    yield one, two
    two.stop()
    one.stop()


def test_an_order_reaches_an_agent_on_the_other_plane_at_once(planes: tuple[Server, Server]) -> None:
    """A poll could deliver a single order in time by chance, but not five in a row; a busy machine needs more tries."""
    one, two = planes
    with sign_in(one, "operator") as operator, sign_in(two, "operator") as there:
        agent = enrol_by(two, there, "pve1", platform_family="debian")
        in_time, deadline = 0, time.monotonic() + 120
        with listening(two, agent) as stream:
            while in_time < 5:
                assert time.monotonic() < deadline, "orders take more than 100 ms"
                placed = order(operator, agent)
                answered = time.monotonic()
                assert stream.next().data["record"]["id"] == placed["id"]
                in_time = in_time + 1 if time.monotonic() - answered < 0.1 else 0
        agent.client.close()


def test_nobody_misses_anything_when_a_plane_is_killed(planes: tuple[Server, Server]) -> None:
    one, two = planes
    with sign_in(one, "operator") as here, sign_in(two, "operator") as there:
        agent = enrol_by(two, there, "pve1", platform_family="debian")
        watched = order(here, agent)["id"]
        path, token = f"/api/patches/{watched}/stream", here.headers["authorization"].removeprefix("Bearer ")
        with listening(two, agent) as stream, Listener(one, token, path=path) as watching:
            assert stream.next().data["record"]["id"] == watched
            seen = [watching.next()]
            with ThreadPoolExecutor(4) as pool:
                placing = [pool.submit(_place_until_refused, here, agent.id) for _ in range(4)]
                try:
                    # At most four of these are still unconfirmed, one for each thread.
                    found = [stream.next().data["record"]["id"] for _ in range(12)]
                finally:
                    one.kill()
                placed = [order_id for placer in placing for order_id in placer.result(60)]
            assert len(placed) > 4
            while not set(placed) <= set(found):
                found.append(stream.next().data["record"]["id"])
            assert len(found) == len(set(found))
            with pytest.raises((EOFError, OSError)):
                watching.next()
        deliver(agent, watched, b"one\n").raise_for_status()
        with Listener(two, token, seen[-1].id, path=path) as watching:
            while seen[-1].name != "end":
                seen.append(watching.next())
        agent.client.close()
    said = [event.data.get("status") or event.data.get("text") or event.name for event in seen]
    assert said == ["pending", "one\n", "completed", "end"]


def _place_until_refused(client: httpx.Client, agent_id: str) -> list[str]:
    """Place orders until the control plane is gone; return those that it has confirmed."""
    placed: list[str] = []
    asked: dict[str, Any] = {"agent_id": agent_id, "mode": "dry-run"}
    while True:
        try:
            answer = client.post("/api/patches", json=asked)
        except httpx.TransportError:
            return placed
        placed.append(answer.raise_for_status().json()["id"])
