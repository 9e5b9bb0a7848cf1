"""What the scripts do with the shell's own means gives the same under each shell."""

import json
from pathlib import Path

import pytest

from nanny_ops.machine.run import run
from nanny_ops.patch_scripts.assembled import FOLDER
from tests.support.processes import TIME_LIMIT
from tests.support.shells import SHELLS, path_for

pytestmark = pytest.mark.parametrize("shell", SHELLS, ids=lambda shell: shell[0])
#: The value of a note, and what arrives of it.
TEXTS = {
    "": "",
    "Debian GNU/Linux 12 (bookworm)": "Debian GNU/Linux 12 (bookworm)",
    "ends with:": "ends with:",
    'a "quote"': 'a "quote"',
    "back\\slash": "back\\slash",
    "two\nlines\tand a tab": "two;lines and a tab",
    "escape\x1b": "escape ",
    "x" * 2001: "x" * 2000,
}


def lines_of(shell: list[str], root: Path, text: str, *words: str) -> list[str]:
    environment = {"PATH": path_for(shell), "NANNY_ROOT": str(root)}
    done = run([*shell, "-c", f'. "$0/common.sh"; {text}', str(FOLDER), *words], timeout=TIME_LIMIT, env=environment)
    assert done.stderr == b""
    return done.stdout.decode().splitlines()


def test_a_note_is_json_whatever_its_text(shell: list[str], tmp_path: Path) -> None:
    lines = lines_of(shell, tmp_path, 'for text in "$@"; do note warning text "$text"; done', *TEXTS)
    assert [json.loads(line.removeprefix("nanny-note "))["text"] for line in lines] == list(TEXTS.values())


def test_a_value_of_os_release_is_read_without_its_quotes(shell: list[str], tmp_path: Path) -> None:
    ask = 'for key in "$@"; do echo "[$(release "$key")]"; done'
    assert lines_of(shell, tmp_path, ask, "ID") == ["[]"]
    (tmp_path / "etc").mkdir()
    (tmp_path / "etc/os-release").write_text("VERSION_ID=\"12\"\nID_LIKE='a *'\nID=first\nID=second\nNAME=no=newline")
    lines = lines_of(shell, tmp_path, ask, "ID", "VERSION_ID", "ID_LIKE", "NAME", "SUPPORT_END")
    assert lines == ["[first]", "[12]", "[a *]", "[no=newline]", "[]"]
