"""Every list keeps its rows, columns and values in a pipe and with ``--wide``; a new column comes last.

A file in tests/golden/lists has a command line, the control plane's replies, and the lines that scripts rely on:
``pipe`` as 0.4.0 printed them for these replies, and ``wide`` as 0.5.0 did. Never change a cell there. The replies were
recorded on the test data of releases, except for the synthetic ones of ``task list`` and ``package find``.
"""

import json
import re
from datetime import datetime
from pathlib import Path
from unittest import mock

import httpx
import pytest

from nanny_ops.protocol.text import clock
from tests.support import cli_commands
from tests.support.cli_reading import call
from tests.support.tree import ROOT

PINNED = ROOT / "tests/golden/lists"
#: The last words of the reading commands that print one object or a text, unless they have ``--limit``.
NO_LIST = ("export", "ical", "log", "preview", "show", "watch", "whoami")
#: A sentence has one cell, and a named field two.
MIN_CELLS = 3


def printed(name: str, home: Path, option: str = "", *, on_terminal: bool = False) -> list[str]:
    """Return the lines that a list has today for its pinned replies."""
    pinned = json.loads((PINNED / f"{name}.json").read_text())

    def reply(request: httpx.Request) -> httpx.Response:
        return httpx.Response(200, json=pinned["replies"][request.url.raw_path.decode()])

    environ = {"NANNY_URL": "http://127.0.0.1:9", "NANNY_TOKEN": "nop_test", "HOME": str(home)}
    with (
        mock.patch.object(httpx.HTTPTransport, "handle_request", side_effect=reply),
        mock.patch.object(clock, "datetime", wraps=datetime) as stopped,
    ):
        stopped.now.return_value = datetime.fromisoformat(pinned["at"])
        done = call(f"{pinned['line']} {option}", environ, on_terminal=on_terminal)
    assert done.code == 0, done
    return done.stdout.splitlines()


def table_of(lines: list[str]) -> list[list[str]]:
    rows = [re.split("  +", line) for line in lines]
    return [row for row in rows if len(row) >= MIN_CELLS]


def test_each_list_is_pinned() -> None:
    lists = set()
    for path, command in cli_commands.every().items():
        verb = path.split()[-1]
        has_limit = any("--limit" in parameter.opts for parameter in command.params)
        if verb in cli_commands.READING and (has_limit or verb not in NO_LIST):
            lists.add(path.replace(" ", "-"))
    assert lists - {file.stem for file in PINNED.iterdir()} == set()


@pytest.mark.parametrize(("form", "option"), [("pipe", ""), ("wide", "--wide")])
@pytest.mark.parametrize("file", sorted(PINNED.iterdir()), ids=lambda file: file.stem)
def test_a_list_keeps_its_released_rows_columns_and_values(file: Path, form: str, option: str, tmp_path: Path) -> None:
    released = json.loads(file.read_text())[form]
    _headings, *expected = table_of(released)
    lines = printed(file.stem, tmp_path, option)
    _headings, *found = table_of(lines)
    assert expected
    assert len(found) == len(expected)
    assert [row[: len(old)] for row, old in zip(found, expected, strict=True)] == expected
    if len(table_of(released)) == len(released):  # a bare table gets no sentence, which a script would take for a row
        assert len(lines) == len(released)


def test_a_terminal_gets_words_and_one_line_for_the_guests_that_are_left_alone(tmp_path: Path) -> None:
    lines = printed("updates-list", tmp_path, on_terminal=True)
    assert any("up to date" in line for line in lines)
    assert any(line.startswith("Not patched by nanny-ops:") for line in lines)


def test_a_terminal_gets_holds_without_their_ids(tmp_path: Path) -> None:
    assert "exception-" not in "".join(printed("hold-list", tmp_path, on_terminal=True))
