"""After --install-completion, the Tab key completes commands and guests in each real shell."""

import os
import subprocess
import threading
from collections.abc import Iterator
from http.server import ThreadingHTTPServer
from pathlib import Path

import pexpect
import pytest

from tests.unit.cli.operator.support.test_completion import PROGRAM, Plane


@pytest.fixture(scope="module")
def plane() -> Iterator[str]:
    with ThreadingHTTPServer(("127.0.0.1", 0), Plane) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


@pytest.mark.parametrize("shell", ["bash", "zsh", "fish"])
def test_the_tab_key_completes(shell: str, plane: str, tmp_path: Path) -> None:
    env = {"HOME": str(tmp_path), "PATH": f"{PROGRAM.parent}:{os.defpath}", "TERM": "dumb", "LANG": "C.UTF-8"}
    env |= {"NANNY_URL": plane, "NANNY_TOKEN": "nop_x"}
    subprocess.run([PROGRAM, "--install-completion", shell], env=env, check=True, capture_output=True, timeout=100)
    # Without this folder, fish starts to parse all manual pages in the background.
    (tmp_path / ".local/share/fish/generated_completions").mkdir(parents=True)
    terminal = pexpect.spawn(shell, ["-i"], env=env, cwd=tmp_path, timeout=100, encoding="utf-8")
    try:
        terminal.expect(r"[#$%>] ")
        # Ctrl-A and the added word make the shell print the completed line instead of running it.
        terminal.send("nanny-ops gue\tsh\tw\t\x01printf '<%s>' \r")
        terminal.expect_exact("<nanny-ops><guest><show><web1>")
    finally:
        terminal.close(force=True)
