"""Text from the control plane cannot control the terminal of root."""

from pathlib import Path

import pytest

from nanny_ops.cli.node.main import main
from tests.unit.cli.node.test_main import Server

#: Clears the screen, sets the window's title, and overwrites the line.
HOSTILE = "\x1b[2J\x9b2J\x1b]0;title\x07\rall is well"


@pytest.mark.parametrize("command", ["status", "register"])
def test_a_refusal_is_printed_without_its_control_characters(
    tmp_path: Path, server: Server, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, command: str
) -> None:
    for path in ("/api/agent-identity", "/api/auth"):
        server.answers[path] = lambda _body: (403, {"error": "forbidden", "error_description": HOSTILE})
    monkeypatch.setenv("NANNYAPI_URL", server.url)
    monkeypatch.setenv("NANNY_AGENT_STATE_DIR", str(tmp_path))
    if command == "status":
        monkeypatch.setenv("NANNY_AGENT_TOKEN", "nsk_secret")
    assert main([command]) != 0
    printed = "".join(capsys.readouterr())
    assert "all is well" in printed
    assert printed.replace("\n", "").isprintable()
