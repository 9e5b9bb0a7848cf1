"""WebSockets of ``nanny-ops serve`` when it is killed, restarted and stopped."""

from pathlib import Path

import pytest
from websockets.sync.client import connect

from tests.integration.control.conftest import make_server, sign_in
from tests.served_app import PATIENCE, close_code, send, until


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
