"""Two control planes on one PostgreSQL wake each other, and nobody who listens misses anything when one is killed."""

import hashlib
import os
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import replace
from itertools import count
from pathlib import Path
from typing import Any

import httpx
import pytest

from nanny_ops.cli.operator.server import backup
from nanny_ops.cli.operator.server.recovery.installation import Installation
from nanny_ops.control.orders.store.output_store import Outputs
from nanny_ops.errors import SettingsError
from nanny_ops.protocol.text.clock import now
from tests.integration.control.conftest import ANSWER, Agent, Server, client_of, enrol_by, make_server, sign_in
from tests.integration.control.listener import CHANNELS, Listener, deliver, listening, order
from tests.integration.control.test_generation_api import generate
from tests.support import forked_program
from tests.support.waiting import until
from tests.unit.control.conftest import emptied

pytestmark = pytest.mark.postgres


SECRET = "k" * 64


@pytest.fixture(scope="module")
def pair(postgres_url: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Server, Server]]:
    """Two that share only the database and the secret key."""
    home, url = tmp_path_factory.mktemp("planes"), emptied(postgres_url).replace("+psycopg://", "://")
    one = make_server(home / "one", NANNY_DATABASE_URL=url, NANNY_SECRET_KEY=SECRET)
    two = replace(one, data_dir=home / "two")
    yield one, two
    two.stop()
    one.stop()


@pytest.fixture
def planes(pair: tuple[Server, Server]) -> tuple[Server, Server]:
    """Both, running."""
    for plane in pair:
        if plane._process is None:
            plane.start()
    return pair


def at(plane: Server, agent: Agent) -> httpx.Client:
    """Return a client of an agent for a control plane."""
    return client_of(plane, agent.tokens["access_token"])


def test_a_stream_is_subscribed_at_the_other_plane(planes: tuple[Server, Server]) -> None:
    one, two = planes
    with sign_in(two, "operator") as operator:
        agent, other = (enrol_by(two, operator, name, platform_family="debian") for name in ("relayed", "other"))
        missed = order(operator, agent)["id"]
        with agent.client, other.client, Listener(one, agent.tokens["access_token"]) as stream:
            wanted = {"clientId": stream.client_id(), "subscriptions": CHANNELS}
            assert other.client.post("/api/realtime", json=wanted).status_code == 403
            for unknown in (wanted["clientId"][:8] + "x" * 32, "nonsense"):
                assert agent.client.post("/api/realtime", json=wanted | {"clientId": unknown}).status_code == 404
            assert agent.client.post("/api/realtime", json=wanted).status_code == 204
            assert stream.next().data["record"]["id"] == missed
            later = order(operator, agent)["id"]
            assert stream.next().data["record"]["id"] == later


def test_a_stream_ends_when_the_other_plane_replaces_or_revokes_it(planes: tuple[Server, Server]) -> None:
    one, two = planes
    with sign_in(one, "admin") as admin:
        agent = enrol_by(one, admin, "replaced")
        with agent.client, listening(one, agent) as old, listening(two, agent) as new:
            with pytest.raises(EOFError):
                old.next()
            admin.post(f"/api/agents/{agent.id}/revoke").raise_for_status()
            with pytest.raises(EOFError):
                new.next()


def test_a_clone_is_found_although_each_machine_keeps_to_one_plane(planes: tuple[Server, Server]) -> None:
    with sign_in(planes[0], "operator") as operator, ExitStack() as stack:
        agent, before = enrol_by(planes[0], operator, "cloned"), None
        stack.enter_context(agent.client)
        for plane in planes * 3:
            stream = stack.enter_context(Listener(plane))
            wanted = {"clientId": stream.client_id(), "subscriptions": CHANNELS, "process": str(plane.port)}
            agent.client.post("/api/realtime", json=wanted).raise_for_status()
            if before is not None:
                before.drain()
            before = stream
        until(lambda: operator.get(f"/api/agent/{agent.id}").json()["duplicate_identity"])


def test_requests_count_on_all_planes_and_other_settings_are_named(
    planes: tuple[Server, Server], tmp_path: Path
) -> None:
    one, limited = planes[0], {**planes[0].env, "NANNY_RATE_LIMITS": "on"}
    with ExitStack() as stack:
        others = [Server(tmp_path / name, limited) for name in ("three", "four")]
        for other in others:
            stack.callback(other.stop)
            other.start()
        with sign_in(others[0], "viewer") as here, client_of(others[1], here.headers["authorization"][7:]) as there:
            for _ in range(3):
                here.get("/api/tools").raise_for_status()
            asked = count(1)
            until(lambda: int(there.get("/api/tools").headers["x-ratelimit-remaining"]) < 100 - next(asked))
        with sign_in(one, "admin") as admin:
            listed = lambda: admin.get("/health/dependencies").json()["dependencies"].values()  # noqa: E731
            until(lambda: any("in rate_limits;" in entry["detail"] for entry in listed()))


def test_a_generated_file_is_downloaded_from_both(planes: tuple[Server, Server]) -> None:
    with sign_in(planes[0], "operator") as here, sign_in(planes[1], "operator") as there:
        job = generate(here, "logs", num_logs=2000)
        url = job["result"]["download_url"]
        sums = {hashlib.sha256(client.get(url).content).hexdigest() for client in (here, there)}
        assert sums == {job["result"]["metadata"]["sha256"]}
        there.delete(f"/api/generation/jobs/{job['job_id']}").raise_for_status()
        assert here.get(url).status_code == 404


def test_outputs_of_an_earlier_release_and_the_backup_reach_the_other_plane(
    planes: tuple[Server, Server], tmp_path: Path
) -> None:
    one, two = planes
    with sign_in(two, "operator") as there:
        agent = enrol_by(two, there, "earlier", platform_family="debian")
        agent.client.close()
        path = f"/api/patches/{(key := order(there, agent)['id'])}/stdout"
        one.stop()
        Outputs(one.data_dir).append(key, "stdout", 0, b"on the disk\n")
        one.start()
        until(lambda: there.get(path).text == "on the disk\n")
        settings = two.settings.model_copy(update={"backup_dir": tmp_path, "port": 0})
        made = backup.make(Installation(settings), now()).file
        two.stop()
        with pytest.raises(SettingsError, match="Stop the other control planes first"):
            backup.restore(Installation(settings), made, force=True)
        one.stop()
        backup.restore(Installation(settings), made, force=True)
        two.start()
        assert there.get(path).text == "on the disk\n"


def test_a_plane_with_another_secret_key_says_what_to_copy(planes: tuple[Server, Server], tmp_path: Path) -> None:
    stranger = Server(tmp_path / "stranger", {"NANNY_DATABASE_URL": planes[0].env["NANNY_DATABASE_URL"]})
    with pytest.raises(RuntimeError, match=r"Copy secret\.key from its data directory"):
        stranger.start()
    assert "Traceback" not in stranger.log()
    env = {**os.environ, **stranger.env, "NANNY_DATA_DIR": str(stranger.data_dir)}
    for arguments, said in ((["user", "list", "--local"], "Copy secret.key"), (["db", "accept-key"], "stop it first")):
        assert forked_program.start(["nanny-ops", *arguments], env, tmp_path / "said").wait(ANSWER) != 0
        assert said in " ".join((tmp_path / "said").read_text().split())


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
