"""WebSockets of ``nanny-ops serve`` beside another control plane; test_run_restart.py kills and stops it."""

from pathlib import Path

import pytest

from tests.integration.control.conftest import Server, sign_in
from tests.support.served_app import close_code, receive, receive_up_to, serve_app
from tests.support.waiting import until
from tests.unit.control.conftest import emptied


@pytest.mark.postgres
def test_two_control_planes_share_runs_tickets_settings_and_sign_outs(tmp_path: Path, postgres_url: str) -> None:
    env = {"NANNY_DATABASE_URL": emptied(postgres_url)}
    with serve_app(tmp_path / "data", **env) as here:
        there = Server(tmp_path / "data", env)
        there.start()
        try:
            with sign_in(there, "admin") as client:
                client.patch("/api/settings", json={"max_thread_messages": 7}).raise_for_status()
                ticket = client.post("/api/auth/ticket").json()["ticket"]
                with here.connect(f"/ws?ticket={ticket}") as socket:
                    assert receive(socket)["type"] == "connection_established"
                    assert client.head(f"/api/events/one?ticket={ticket}").status_code == 401
                    sent = client.post("/api/messages", json={"content": "How is the fleet?"}).json()
                    assert receive_up_to(socket)[-1]["payload"]["run_id"] == sent["run_id"]
                    client.post("/api/auth/logout")
                    assert close_code(socket) == 4000
            until(lambda: here.control.settings.max_thread_messages == 7)
        finally:
            there.stop()
