"""The control plane on a real port, in a thread of the test, which can move its clock and change its settings."""

import json
import secrets
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path
from typing import Any

import httpx
import uvicorn
from fastapi import FastAPI
from websockets.exceptions import ConnectionClosed
from websockets.sync.client import ClientConnection, connect

from nanny_ops.cli.operator.server.serve import bind, uvicorn_config
from nanny_ops.control.accounts import users
from nanny_ops.control.app import create_app
from nanny_ops.control.state import State
from nanny_ops.control.support.limit import Limits
from nanny_ops.protocol.text.clock import now
from tests.integration.control.conftest import make_server
from tests.support.processes import TIME_LIMIT
from tests.support.waiting import until

PATIENCE = TIME_LIMIT
#: The one authorized origin; nothing connects to it.
FRONTEND = "https://app.example.com"
Frame = dict[str, Any]


@dataclass(frozen=True)
class Account:
    """A signed-in user."""

    id: str
    email: str
    token: str

    @property
    def headers(self) -> dict[str, str]:
        return {"Authorization": f"Bearer {self.token}"}


@dataclass(frozen=True)
class ServedApp:
    """A running control plane, and a client of it without a token."""

    url: str
    app: FastAPI
    control: State
    http: httpx.Client

    def account(self, role: str = "operator") -> Account:
        email = f"{secrets.token_hex(4)}@example.com"
        user = self.control.database.write_now(lambda tx: users.add(tx, email, role, "!", now()))
        return Account(user.id, email, self.control.sessions.keyring.access_token(user.id, "user", now()))

    def configure(self, **values: Any) -> None:
        vars(self.control.settings).update(values)

    def enable_limits(self) -> None:
        self.control.limits = Limits(enabled=True)

    def advance(self, seconds: float) -> None:
        self.control.clock = lambda: now() + timedelta(seconds=seconds)

    def connect(self, path: str = "/ws", **options: Any) -> Any:
        url = self.url.replace("http", "ws") + path
        return connect(url, **{"proxy": None, "open_timeout": PATIENCE, "max_queue": None, **options})

    @contextmanager
    def socket(self, account: Account, query: str = "", **options: Any) -> Iterator[ClientConnection]:
        with self.connect(f"/ws?token={account.token}{query}", **options) as socket:
            assert receive(socket)["type"] == "connection_established"
            yield socket


def send(socket: ClientConnection, kind: str, **payload: Any) -> None:
    socket.send(json.dumps({"type": kind, "payload": payload}))


def receive(socket: ClientConnection) -> Frame:
    """Return the next frame that is no ping."""
    deadline = time.monotonic() + PATIENCE
    while (frame := json.loads(socket.recv(deadline - time.monotonic())))["type"] == "ping":
        socket.send("pong")
    return frame


def receive_up_to(socket: ClientConnection, kind: str = "agent_completed") -> list[Frame]:
    frames = [receive(socket)]
    while frames[-1]["type"] != kind:
        frames.append(receive(socket))
    return frames


def close_code(socket: ClientConnection) -> int | None:
    """Read until the connection is closed."""
    try:
        while True:
            socket.recv(PATIENCE)
    except ConnectionClosed as closed:
        return closed.rcvd.code if closed.rcvd else 1006


@contextmanager
def serve_app(data_dir: Path, **env: str) -> Iterator[ServedApp]:
    """Run a control plane with the accounts of ``make_server``."""
    settings = make_server(data_dir, NANNY_PORT="0", NANNY_RATE_LIMITS="off", **env).settings
    listener = bind(settings)
    settings = settings.model_copy(update={"port": listener.getsockname()[1]})
    app = create_app(settings)
    server = uvicorn.Server(uvicorn_config(app, settings))
    thread = threading.Thread(target=server.run, args=([listener],), daemon=True)
    thread.start()
    try:
        until(lambda: server.started and app.state.control.phase == "ready")
        with httpx.Client(base_url=settings.address, timeout=PATIENCE) as http:
            yield ServedApp(settings.address, app, app.state.control, http)
    finally:
        server.should_exit = True
        thread.join(PATIENCE)
