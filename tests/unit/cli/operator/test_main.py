"""``nanny-ops`` as a program: version, help, and errors that are one line with the right exit code."""

import json
import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
import typer.main
from typer.testing import CliRunner

import nanny_ops
from nanny_ops.cli.operator.main import EVERYDAY, NOUNS, advice, app, main
from nanny_ops.control.db.storage_fault import AFTER_DAMAGE
from nanny_ops.errors import LoginFailed, NotFound, Unauthorized, Unreachable
from tests.support.processes import TIME_LIMIT

Failure = Callable[..., tuple[Any, str]]
PROGRAM = Path(sys.executable).parent / "nanny-ops"


def call(*arguments: str, **environ: str) -> "subprocess.CompletedProcess[str]":
    env = {key: value for key, value in os.environ.items() if not key.startswith("NANNY_")} | environ
    return subprocess.run(
        [PROGRAM, *arguments], capture_output=True, text=True, timeout=TIME_LIMIT, env=env, check=False
    )


def test_version() -> None:
    assert call("--version").stdout.strip() == nanny_ops.__version__


@pytest.fixture
def failure(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Failure:
    """Return what runs ``main`` here, where the control plane is loaded already; it returns exit code and stderr."""

    def run(*arguments: str, **environ: str) -> tuple[Any, str]:
        for name in [name for name in os.environ if name.startswith("NANNY_")]:
            monkeypatch.delenv(name)
        for name, value in environ.items():
            monkeypatch.setenv(name, value)
        monkeypatch.setattr(sys, "argv", ["nanny-ops", *arguments])
        monkeypatch.setattr(sys, "excepthook", sys.excepthook)  # typer replaces it
        monkeypatch.setattr("nanny_ops.cli.operator.server.serve.bind", lambda _: pytest.fail("it would listen"))
        with pytest.raises(SystemExit) as end:
            main()
        return end.value.code, capsys.readouterr().err

    return run


def test_a_typo_in_a_setting_is_one_line_and_exit_code_2(failure: Failure) -> None:
    message = "nanny-ops: Environment: there is no setting 'NANNY_PROT'; did you mean 'NANNY_PORT'?\n"
    assert failure("serve", NANNY_PROT="1") == (2, message)


def test_an_open_bind_is_refused(failure: Failure) -> None:
    code, message = failure("serve", "--host", "0.0.0.0")
    assert code == 2
    assert "plain text" in message
    assert "Traceback" not in message


def test_a_typo_in_a_noun_gets_a_suggestion() -> None:
    done = call("gest", "list")
    assert done.returncode == 2
    assert "Did you mean 'nanny-ops guest list'?" in done.stderr


def test_a_folder_that_cannot_be_made_is_one_line(failure: Failure) -> None:
    message = "nanny-ops: /proc/nowhere: No such file or directory.\n"
    assert failure("db", "upgrade", NANNY_DATA_DIR="/proc/nowhere") == (1, message)


def test_a_database_that_cannot_be_read_is_one_line(failure: Failure, tmp_path: Path) -> None:
    (tmp_path / "nanny-ops.db").write_text("no database\n" * 100)
    message = f"nanny-ops: The database is damaged: file is not a database. {AFTER_DAMAGE}\n"
    assert failure("db", "upgrade", NANNY_DATA_DIR=str(tmp_path)) == (1, message)


def test_advice_suggests_a_next_step_for_auth_and_connection_errors() -> None:
    assert "nanny-ops login" in advice(Unauthorized())
    assert "NANNY_URL" in advice(Unreachable())
    assert advice(LoginFailed()) == advice(NotFound()) == ""


@pytest.mark.parametrize("noun", NOUNS)
def test_top_level_help_matches_each_command_group_summary(noun: str) -> None:
    whole: Any = typer.main.get_command(app)
    assert whole.get_command(None, noun).get_short_help_str(300) == NOUNS[noun][1]


def test_the_help_shows_about_twelve_commands_and_leads_to_the_others() -> None:
    shown = CliRunner().invoke(app, ["--help"], prog_name="nanny-ops").output
    typed = [line for group in EVERYDAY.values() for line in group]
    assert len(typed) <= 16
    assert all(line in shown for line in typed)
    assert "signing-key" not in shown
    assert "nanny-ops --help-all" in shown
    assert len(shown.splitlines()) <= 24
    assert max(map(len, shown.splitlines())) <= 80


@pytest.mark.parametrize("typed", [line for group in EVERYDAY.values() for line in group])
def test_an_everyday_command_is_typed_as_the_help_shows_it(typed: str) -> None:
    said = CliRunner().invoke(app, [*typed.split(), "--help"])
    assert said.exit_code == 0, said.output


def loaded_by(*arguments: str) -> set[str]:
    """Return the modules that a command has loaded when it ends."""
    code = (
        "import atexit, json, sys; sys.argv[0] = 'nanny-ops'; "
        "atexit.register(lambda: sys.stderr.write(json.dumps(sorted(sys.modules)))); "
        "from nanny_ops.cli.launch import operator; operator()"
    )
    env = {**os.environ, "NANNY_URL": "http://127.0.0.1:9", "NANNY_TOKEN": "x"}
    done = subprocess.run(
        [sys.executable, "-c", code, *arguments], capture_output=True, text=True, env=env, timeout=TIME_LIMIT
    )
    return set(json.loads(done.stderr.splitlines()[-1]))


@pytest.mark.parametrize("option", ["--help", "--help-all"])
def test_help_loads_no_noun_and_no_large_library(option: str) -> None:
    assert loaded_by(option) & {"httpx", "rich.console", "nanny_ops.cli.operator.fleet.proxmox"} == set()


def test_a_list_loads_nothing_that_it_does_not_need() -> None:
    found = loaded_by("guest", "list", "--limit", "5", "--status", "running", "--help")
    assert "httpx" in found
    assert "markdown_it" not in found
    assert found & {"nanny_ops.protocol.patch", "nanny_ops.protocol.patch_report"} == set()
    assert found & {"nanny_ops.protocol.verdict", "nanny_ops.protocol.views.updates"} == set()
