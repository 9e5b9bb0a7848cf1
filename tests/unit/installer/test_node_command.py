"""The command on the node runs the program in the container; tests/machines runs it with a real container."""

import json
import os
import socket
import sys
from pathlib import Path
from unittest.mock import Mock

import pytest

from nanny_ops.installer import node_command
from nanny_ops.installer.container import NOTE
from nanny_ops.installer.host import Host

pytestmark = pytest.mark.process
NODE = socket.gethostname().partition(".")[0]
PCT = """#!/bin/sh
read -r state <state
[ "$1" = status ] && echo "status: $state" && exit
[ "$state" = running ] || { echo "container '$2' not running!" >&2; exit 255; }
shift 3
"$@"
"""
PROGRAM = f"""#!{sys.executable}
import json, os, sys
print(json.dumps([sys.argv[1:], sys.stdin.read(), dict(os.environ)]), flush=True)
if "--watch" in sys.argv:
    os.kill(os.getpid(), 1)
if "export" in sys.argv:
    with open(sys.argv[-1].removeprefix("--output="), "w") as file:
        file.write(os.getcwd())
sys.exit(0 if "quiet" in sys.argv else 14)
"""
CONFIG = Path(f"nodes/{NODE}/lxc/100.conf")


@pytest.fixture
def node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Host:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(node_command, "NODES", str(tmp_path / "nodes"))
    monkeypatch.setattr(node_command, "COMMANDS", {str(tmp_path / "bin/nanny-ops"): str(tmp_path / "inside")})
    node = Host({"PATH": f"{tmp_path}/bin:{os.defpath}", "NANNY_TEAM": "shop", "PROXMOX_PASSWORD": "secret"})
    node.write_program("bin/pct", PCT)
    node.write_program("inside", PROGRAM)
    CONFIG.parent.mkdir(parents=True)
    CONFIG.write_text(f"#{NOTE}\nhostname: nanny-ops\n")
    Path("state").write_text("running\n")
    assert node_command.set_up(node, 100)
    return node


def test_arguments_input_and_exit_code_pass_unchanged_but_no_foreign_variable(node: Host) -> None:
    words = ["hold", "add", "lib*", "", "--reason", "it's $HOME; `id`\n"]
    done = node.run("nanny-ops", *words, stdin=b"typed")
    received, typed, variables = json.loads(done.stdout)
    assert (received, typed, done.exit_code, done.stderr) == (words, "typed", 14, b"")
    assert variables["NANNY_TEAM"] == "shop"
    assert "PROXMOX_PASSWORD" not in variables


@pytest.mark.parametrize(
    "words", ["script keygen --out k.pem", "script add state", "x --key=state", "cve bundle a.zip"]
)
def test_a_file_argument_is_answered_with_how_to_copy_the_file(node: Host, words: str) -> None:
    assert b"'pct pull 100 /root/FILE FILE'" in node.run("nanny-ops", *words.split(), stdin=b"").stderr


@pytest.mark.parametrize("words", [["--output", "my reports/r.html"], ["--output=my reports/r.html"]])
def test_an_export_arrives_where_the_admin_has_named_it(node: Host, words: list[str]) -> None:
    Path("my reports").mkdir()
    done = node.run("nanny-ops", "export", *words, stdin=b"typed")
    assert (done.exit_code, done.stderr, json.loads(done.stdout)[1]) == (14, b"", "typed")
    assert [path.name for path in Path("my reports").iterdir()] == ["r.html"]
    inside = Path(Path("my reports/r.html").read_text())
    assert inside.is_absolute()
    assert not inside.exists()


@pytest.mark.parametrize(("word", "code"), [("fail", 14), ("quiet", 1)])
def test_a_failed_export_leaves_the_existing_file(node: Host, word: str, code: int) -> None:
    Path("r.csv").write_text("earlier")
    assert node.run("nanny-ops", word, "--output", "r.csv", stdin=b"").exit_code == code
    assert [path.read_text() for path in Path().glob("r.csv*")] == ["earlier"]


def test_an_export_to_a_missing_folder_is_refused_and_the_flag_of_a_log_passes(node: Host) -> None:
    done = node.run("nanny-ops", "export", "--output", "missing/r.csv", stdin=b"")
    assert (done.exit_code, done.stdout) == (1, b"")
    done = node.run("nanny-ops", "playbook", "log", "--output", "a/run", stdin=b"")
    assert (json.loads(done.stdout)[0][-1], done.stderr) == ("a/run", b"")


def test_a_command_that_a_reboot_ends_says_that_the_run_continues(node: Host) -> None:
    done = node.run("nanny-ops", "schedule", "run", "weekly", "--watch", stdin=b"")
    assert done.exit_code == 129
    assert b"'nanny-ops status' shows them" in done.stderr


def test_a_stopped_moved_or_replaced_container_is_named_with_the_next_step(node: Host) -> None:
    def said() -> str:
        done = node.run("nanny-ops", "patch", "web 1")
        assert done.exit_code != 0
        assert not done.stdout
        return done.stderr.decode()

    Path("state").write_text("stopped\n")
    assert "run 'pct start 100'" in said()
    Path("state").write_text("running\n")
    CONFIG.write_text("hostname: another-guest\n")
    assert "is gone, or is not the control plane" in said()
    CONFIG.write_text(f"#{NOTE}\n")
    CONFIG.parents[1].rename("nodes/other-node")
    assert "On other-node, run: pct exec 100 -- nanny-ops 'patch' 'web 1'" in said()
    Path("nodes").rename("unmounted")
    assert "pve-cluster" in said()


def test_an_upgrade_replaces_the_command_but_not_a_command_line_of_the_admin(node: Host) -> None:
    command = Path("bin/nanny-ops")
    assert node_command.set_up(node, 105)
    assert "\nvmid=105\n" in command.read_text()
    command.write_text(PROGRAM)
    assert not node_command.set_up(node, 100)
    assert command.read_text() == PROGRAM


@pytest.mark.safeguard
@pytest.mark.parametrize("foreign", [None, *node_command.COMMANDS])
def test_no_command_is_written_if_either_name_belongs_to_another_program(foreign: str | None) -> None:
    node = Mock(read=lambda path: "#!/bin/sh\n" if path == foreign else node_command.script(100, path))
    assert node_command.set_up(node, 101) is (foreign is None)
    assert node.write_program.call_count == (0 if foreign else len(node_command.COMMANDS))
