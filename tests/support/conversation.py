"""A control plane with a small fleet whose runs can be paused, and conversations with it."""

import contextlib
import json
import uuid
from collections.abc import Callable, Iterator
from datetime import timedelta
from pathlib import Path
from typing import Any

import httpx

from nanny_ops.control.accounts import users
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.app import make_keyring, open_database
from nanny_ops.control.db.tables.proxmox import reporters
from nanny_ops.protocol.text.clock import now
from nanny_ops.protocol.text.sse import Reader
from tests.integration.control.conftest import Server, client_of, make_server
from tests.support.processes import TIME_LIMIT
from tests.support.waiting import until
from tests.unit.control import cluster_site

#: A question that needs a tool, one that needs none, and one that proposes an action.
QUESTION, GREETING, CHANGE = "List all guests", "Hello", "Reboot web1"
PATIENCE = TIME_LIMIT
Frames = Iterator[dict[str, Any]]


def make_plane(folder: Path, **env: str) -> Server:
    """Return a control plane, not started, with the cluster of ``cluster_site`` and the gate of ``step_gate``."""
    gate = {"PYTHONPATH": str(Path(__file__).parents[1] / "step_gate"), "STEP_GATE": str(folder)}
    server = make_server(folder / "data", NANNY_SURVEY_HOURS="0", **gate, **env)
    with contextlib.closing(open_database(server.settings)) as database:
        cluster_site.build(database, now())
        database.write_now(lambda tx: agent_store.change(tx, "a1", last_seen=now()))
        database.write_now(lambda tx: tx.connection.execute(reporters.update().values(until=now() + timedelta(days=1))))
    return server


def new_person(server: Server, role: str = "operator") -> httpx.Client:
    """Return the client of a new account without threads; close it after use."""
    user = server.in_store(lambda tx: users.add(tx, f"{uuid.uuid4().hex}@example.com", role, "no password", now()))
    client = client_of(server, make_keyring(server.settings).access_token(user.id, "user", now()))
    client.timeout = httpx.Timeout(PATIENCE)
    return client


def token_of(client: httpx.Client) -> str:
    """Return the token that a client sends."""
    return client.headers["Authorization"].removeprefix("Bearer ")


@contextlib.contextmanager
def holding(server: Server, point: str, question: str = QUESTION) -> Iterator[Callable[[], None]]:
    """Pause the runs of a question at a point; yield a function that waits until one is there."""
    hold, reached = (Path(server.env["STEP_GATE"]) / f"{name}-{point}" for name in ("hold", "reached"))
    reached.unlink(missing_ok=True)
    hold.write_text(question)
    try:
        yield lambda: until(reached.exists)
    finally:
        hold.unlink()


def frames_of(response: httpx.Response) -> Frames:
    """Yield the JSON of each event, with its id as ``_id``."""
    reader = Reader()
    for chunk in response.raise_for_status().iter_bytes():
        for event in reader.feed(chunk):
            assert event.name == "message"
            yield {**json.loads(event.data), "_id": event.id}


@contextlib.contextmanager
def listen(client: httpx.Client, chat_id: str = "default", **query: Any) -> Iterator[Frames]:
    """Yield the events of a chat that follow ``connected``."""
    with client.stream("GET", f"/api/events/{chat_id}", params=query) as response:
        frames = frames_of(response)
        assert next(frames)["event_type"] == "connected"
        yield frames


def read_turn(frames: Frames) -> list[dict[str, Any]]:
    """Return the events of a chat up to the end of the next answer."""
    found = [next(frames)]
    while not found[-1]["metadata"].get("final"):
        found.append(next(frames))
    return found


def send(client: httpx.Client, content: str = QUESTION, **more: Any) -> dict[str, Any]:
    """Send a message of a chat."""
    return client.post("/api/messages", json={"content": content, **more}).raise_for_status().json()


def ask(client: httpx.Client, message: str = QUESTION, **more: Any) -> dict[str, Any]:
    """Return the answer to a question."""
    return client.post("/api/agent/message", json={"message": message, **more}).raise_for_status().json()


def events_of(client: httpx.Client, run_id: str) -> list[dict[str, Any]]:
    """Wait for the end of a run, and return all its events."""
    return list(frames_of(client.get(f"/api/agent/{run_id}/events")))


def error_of(response: httpx.Response) -> tuple[int, str]:
    """Return the status and the code of a refusal."""
    return response.status_code, response.json()["error"]["code"]
