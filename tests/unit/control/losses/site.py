"""Commands as an admin runs them, and what they do to the database."""

import re
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Any

import httpx
import pytest
from fastapi.testclient import TestClient
from sqlalchemy import select
from typer.testing import Result

from nanny_ops.cli.operator.support import credential
from nanny_ops.cli.operator.support.announcing_client import AnnouncingClient
from nanny_ops.cli.terminal import losses
from nanny_ops.control.accounts.store import user_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.schema import METADATA
from nanny_ops.control.fleet.store import snapshot_store
from nanny_ops.protocol.loss import Loss
from tests.support.operator_client import EMAIL, place_patch
from tests.support.typed_command import typed
from tests.unit.control.cluster_site import TEAM

Rows = dict[tuple[Any, ...], dict[str, Any]]
MAIL = "--server 127.0.0.1:1 --mail"


class Site:
    """Runs commands, and records the losses that the last one has named."""

    def __init__(self, fleet: TestClient, folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.api, self.control = fleet, fleet.app.state.control
        self.named: list[Loss] = []
        #: Lets the routes that are new in 0.6.0 be unknown.
        self.cannot_ask = False
        self.control.database.write_now(
            lambda tx: user_store.change(tx, user_store.by_email(tx, EMAIL).id, is_admin=True)
        )
        show = losses._show

        def record(found: Sequence[Loss]) -> None:
            self.named += found
            show(found)

        monkeypatch.setattr(losses, "_show", record)
        monkeypatch.setattr(
            credential, "AnnouncingClient", partial(AnnouncingClient, transport=httpx.MockTransport(self._answer))
        )
        monkeypatch.setenv("NANNY_TOKEN", fleet.headers["Authorization"].removeprefix("Bearer "))
        monkeypatch.setenv("NANNY_DATA_DIR", str(folder))
        monkeypatch.setenv("XDG_CONFIG_HOME", str(folder))
        monkeypatch.chdir(folder)

    def run(self, line: str, answer: str = "") -> Result:
        self.named = []
        return typed(line, answer)

    def must(self, *lines: str, answer: str = "") -> Result:
        for line in lines:
            done = self.run(line, answer)
            assert done.exit_code == 0, (line, done.output, done.exception)
        return done

    def undo(self, done: Result) -> Result:
        """Run the way back that a command has printed."""
        return self.must(re.search(r"^To undo: nanny-ops (.*)", done.stderr, re.MULTILINE)[1])

    def rows(self) -> Rows:
        """Return all rows but the saved copies, by table and primary key."""

        def read(tx: Tx) -> Rows:
            return {
                (name, *(row[column.name] for column in table.primary_key)): dict(row)
                for name, table in METADATA.tables.items()
                if name != "saved_copies"
                for row in tx.connection.execute(select(table)).mappings()
            }

        return self.control.database.read_now(read)

    def copies(self) -> list[dict[str, str]]:
        return self.api.get("/api/saved-copies").json()["items"]

    def add_snapshot(self) -> None:
        """Give web1 the snapshot of a patch that has ended."""
        order, now = place_patch(self.api), self.control.clock()
        self.api.post(f"/api/patches/{order}/cancel").raise_for_status()
        guest = {"team_id": TEAM, "scope": "c1", "target": "lxc:100", "vmid": 100, "agent_id": "a1"}
        made = {"state": "kept", "state_at": now, "created_at": now, "made_at": now, "operation_id": order}
        row = snapshot_store.Snapshot(
            id="snapshot-1", kind="snapshot", name="nanny-20261121093000-1f2e", **guest, **made
        )
        self.control.database.write_now(lambda tx: snapshot_store.put(tx, row, known=False))

    def _answer(self, request: httpx.Request) -> httpx.Response:
        path = request.url.raw_path.decode()
        if self.cannot_ask:
            path = path.replace("/api/losses", "/api/unknown")
        found = self.api.request(request.method, path, content=request.read(), headers=dict(request.headers))
        return httpx.Response(found.status_code, headers=dict(found.headers), content=found.content)
