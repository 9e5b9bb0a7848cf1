"""The shell completes commands, options, and names that the control plane knows; out of reach, nothing is said."""

import json
import os
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator, Sequence
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from nanny_ops.cli.operator import main as operator
from nanny_ops.cli.operator.support import completion
from nanny_ops.cli.operator.support.completion import GUEST, values

pytestmark = pytest.mark.process
Complete = Callable[[str, str], list[str]]
PROGRAM = Path(sys.executable).parent / "nanny-ops"
ROWS = {
    "/api/proxmox/guests": [
        {"id": "g-1", "vmid": 101, "name": "web1", "kind": "lxc", "node": "pve1", "status": "running"},
        {"id": "g-2", "vmid": 102, "name": "db1", "kind": "lxc", "node": "pve2", "status": "stopped"},
    ],
    "/api/proxmox/nodes": [{"id": "n-1", "name": "pve1"}, {"id": "n-2", "name": "pve2"}],
    "/api/agents": [{"agent_id": "agent-7", "hostname": "pve1", "status": "online"}],
    "/api/patches": [{"id": "op-1234", "mode": "apply", "target": "lxc:101", "status": "completed"}],
    "/api/proxmox/tasks": [{"id": "UPID:pve1:0001:vzdump", "kind": "vzdump"}],
}


class Plane(BaseHTTPRequestHandler):
    """Answers as the lists of a control plane do."""

    def do_GET(self) -> None:
        rows = ROWS.get(self.path.partition("?")[0], [])
        body = json.dumps({"items": rows, "total": len(rows)}).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *arguments: object) -> None:
        """Say nothing."""


@pytest.fixture(scope="module")
def plane() -> Iterator[str]:
    with ThreadingHTTPServer(("127.0.0.1", 0), Plane) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


@pytest.fixture
def complete(plane: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Complete:
    """Return what runs the program's ``main`` for a shell, with time to wait for the control plane."""
    for name in [name for name in os.environ if name.startswith("NANNY_")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("NANNY_URL", plane)
    monkeypatch.setenv("NANNY_TOKEN", "nop_x")
    monkeypatch.setattr(completion, "DEADLINE", 100)

    def run(line: str, shell: str) -> list[str]:
        monkeypatch.setenv("_NANNY_OPS_COMPLETE", shell)
        monkeypatch.setattr(sys, "argv", ["nanny-ops", line])
        operator.main()
        printed = capsys.readouterr()
        assert printed.err == ""
        return printed.out.splitlines()

    return run


def ask_program(line: str, url: str, program: Sequence[str | Path] = (PROGRAM,)) -> list[str]:
    env = {key: value for key, value in os.environ.items() if not key.startswith("NANNY_")}
    env |= {"_NANNY_OPS_COMPLETE": "bash", "NANNY_URL": url, "NANNY_TOKEN": "nop_x"}
    done = subprocess.run([*program, line], capture_output=True, text=True, env=env, check=False)
    assert (done.returncode, done.stderr) == (0, "")
    return done.stdout.splitlines()


@pytest.mark.parametrize(
    ("line", "found"),
    [
        ("nanny-ops gue", ["guest"]),
        ("nanny-ops guest ", ["list", "show", "exclude", "include"]),
        ("nanny-ops guest list --no", ["--node"]),
        ("nanny-ops guest list --node ", ["pve1", "pve2"]),
        ("nanny-ops guest list --node=pve", ["pve1", "pve2"]),
        ("nanny-ops guest show ", ["web1", "db1"]),
        ("nanny-ops guest show 10", ["101", "102"]),
        ("nanny-ops agent show p", ["pve1"]),
        ("nanny-ops patch show op", ["op-1234"]),
        ("nanny-ops patch now --exclude-guest w", ["web1"]),
        ("nanny-ops task show UPID:pve1:0", ["0001:vzdump"]),  # bash has taken the rest for words of their own
        ("nanny-ops script add ", [":files"]),
        ("nanny-ops nothing show ", []),
    ],
)
def test_bash_completes_commands_and_options(line: str, found: list[str], complete: Complete) -> None:
    assert complete(line, "bash") == found


@pytest.mark.parametrize(
    ("line", "taught", "other"),
    [
        ("patch ", "web1", "run"),
        ("patch --", "--dry-run", "--apply"),
        ("reboot ", "web1", "run"),
        ("rollout ", "show", "start"),
        ("schedule add week --", "--guest", "--name"),
        ("snapshot list --", "--guest", "--vmid"),
    ],
)
def test_completion_offers_one_way(complete: Complete, line: str, taught: str, other: str) -> None:
    offered = [item.partition(":")[0] for item in complete(f"nanny-ops {line}", "zsh")]
    assert taught in offered
    assert other not in offered


def test_zsh_and_fish_completions_include_descriptions(complete: Complete) -> None:
    assert complete("nanny-ops guest show w", "zsh") == ["web1:101 lxc pve1 running"]
    assert complete("nanny-ops guest show w", "fish") == ["web1\t101 lxc pve1 running"]
    assert complete("nanny-ops guest list --node=pve2", "fish") == ["--node=pve2"]


def test_a_new_process_completes_names(plane: str) -> None:
    patient = (
        "from nanny_ops.cli import launch; from nanny_ops.cli.operator.support import completion; "
        "completion.DEADLINE = 100; launch.operator()"
    )
    assert ask_program("nanny-ops guest show ", plane, [sys.executable, "-c", patient]) == ["web1", "db1"]


def test_completion_is_empty_when_the_control_plane_is_unreachable() -> None:
    with ThreadingHTTPServer(("127.0.0.1", 0), Plane) as silent:  # it listens, and nobody accepts
        assert ask_program("nanny-ops guest show ", f"http://127.0.0.1:{silent.server_port}") == []
    assert ask_program("nanny-ops guest show ", "http://127.0.0.1:9") == []
    assert ask_program("nanny-ops guest show ", "no address") == []


def test_a_late_answer_is_not_waited_for(monkeypatch: pytest.MonkeyPatch) -> None:
    over = threading.Event()
    monkeypatch.setattr(completion, "fetch", lambda *_: over.wait())
    assert completion.ask(GUEST, "") == {}
    over.set()


def test_control_characters_never_reach_the_prompt() -> None:
    assert values(GUEST, [{"name": "a\x1b[2J"}, {"name": "b"}], "") == {"b": ""}
