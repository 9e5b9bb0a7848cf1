"""WebSockets of ``nanny-ops serve`` when it is killed, restarted and stopped, and beside another control plane."""

from pathlib import Path

import pytest
from websockets.sync.client import connect

from tests.integration.control.conftest import Server, make_server, sign_in
from tests.served_app import PATIENCE, close_code, receive, send, serve_app, until, wait_for
from tests.unit.control.conftest import emptied


@pytest.mark.rows("WX-2", "WX-5")
def test_a_client_resumes_after_a_crash_and_gets_1001_at_shutdown(tmp_path: Path) -> None:
    server = make_server(tmp_path / "data", NANNY_LOG_LEVEL="debug")
    server.start()
    try:
        with sign_in(server, "viewer") as client:
            token = client.headers["Authorization"].split()[1]
        url, options = f"ws://127.0.0.1:{server.port}/ws?token={token}", {"proxy": None, "open_timeout": PATIENCE}
        with connect(url, **options) as socket:
            send(socket, "user_message", text="How is the fleet?")
            frames = until(socket)
            server.kill()
            assert close_code(socket) == 1006
        server.start()
        with connect(f"{url}&last_seq={frames[2]['seq']}", **options) as socket:
            assert until(socket)[1:] == frames[3:]
            server.stop()
            assert close_code(socket) == 1001
    finally:
        server.stop()
    assert token not in server.log()
    assert "Traceback" not in server.log()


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
                    assert until(socket)[-1]["payload"]["run_id"] == sent["run_id"]
                    client.post("/api/auth/logout")
                    assert close_code(socket) == 4000
            wait_for(lambda: here.control.settings.max_thread_messages == 7)
        finally:
            there.stop()
