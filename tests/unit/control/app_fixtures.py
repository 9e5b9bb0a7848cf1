"""The control plane's app with a cluster in its store, for an operator and for the agent ``a1`` on its node pve1."""

import shutil
from collections.abc import Callable, Iterator
from datetime import datetime
from pathlib import Path

import httpx
import pytest
from fastapi import Request
from fastapi.testclient import TestClient
from typer.testing import CliRunner

from nanny_ops.cli.operator.patching import order
from nanny_ops.client import Client
from nanny_ops.control.accounts import users
from nanny_ops.control.accounts.principal import HostAgent, Principal
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.app import create_app, prepare
from nanny_ops.control.http import state
from nanny_ops.control.scripts import signature
from nanny_ops.control.settings import Settings
from nanny_ops.protocol.feature import ANNOUNCED
from tests.unit.control import batch_site

Command = Callable[..., str]
EMAIL, PASSWORD = "op@example.com", "correct horse battery staple"


async def _agent_or_caller(request: Request) -> Principal:
    """Let the agent call the routes that only agents may call."""
    needs = request.scope["route"].dependant.dependencies if "route" in request.scope else ()
    if any(needed.call is state.host_agent for needed in needs):
        return HostAgent("a1", batch_site.TEAM, "pve1")
    return (await state.session(request))[0]


@pytest.fixture
def fleet(tmp_path: Path, now: datetime, empty_store: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[TestClient]:
    """Return a client of the app for an operator."""
    shutil.copy(empty_store, tmp_path)
    app = create_app(Settings(data_dir=tmp_path))
    control = app.state.control
    control.phase, control.clock = "ready", lambda: now
    prepare(control.database)
    control.database.write_now(lambda tx: signature.adopt(tx, control.signer, now))
    batch_site.build(control.database, now)
    control.database.write_now(lambda tx: agent_store.change(tx, "a1", features=list(ANNOUNCED)))
    control.database.start()
    monkeypatch.setattr(state, "principal", _agent_or_caller)
    hashed = users.hash_password(PASSWORD)
    control.database.write_now(lambda tx: users.add(tx, EMAIL, "operator", hashed, now))
    client = TestClient(app, raise_server_exceptions=False)
    token = client.post("/api/auth/login", json={"email": EMAIL, "password": PASSWORD}).json()["access_token"]
    client.headers["Authorization"] = f"Bearer {token}"
    yield client
    control.database.close()


@pytest.fixture
def order_command(fleet: TestClient, monkeypatch: pytest.MonkeyPatch) -> Command:
    """Return what runs ``nanny-ops order`` against the app and returns what it prints."""

    def answer(request: httpx.Request) -> httpx.Response:
        path, headers = (
            request.url.raw_path.decode(),
            {**request.headers, "Authorization": str(fleet.headers["Authorization"])},
        )
        found = fleet.request(request.method, path, content=request.read(), headers=headers)
        return httpx.Response(found.status_code, headers=dict(found.headers), content=found.content)

    transport = httpx.MockTransport(answer)
    monkeypatch.setattr(order, "connect", lambda: Client("http://127.0.0.1", transport=transport))

    def run(*words: str) -> str:
        result = CliRunner().invoke(order.app, words)
        assert result.exit_code == 0, (result.output, result.exception)
        return result.output

    return run
