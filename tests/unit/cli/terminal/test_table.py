"""Tables for people, JSON for programs, and nothing that plays with the terminal."""

import json
from datetime import UTC, datetime

import pytest

from nanny_ops.cli.terminal import table
from nanny_ops.cli.terminal.table import VIEW, Column, Extra, Note, View, age, flag, moment, printable, show, show_one

ROWS = [
    {"name": "web\x1b[2J[red]", "tags": ["a"], "gone": None, "up": True, "n": 7},
    {"name": "x" * 100, "tags": [], "gone": "", "up": False, "n": 0},
]
COLUMNS: dict[str, Column] = {"guest": "name", "tags": "tags", "gone": "gone", "up": "up", "n": "n"}


def test_a_table_into_a_pipe_is_one_line_a_row(capsys: pytest.CaptureFixture[str]) -> None:
    show(ROWS, COLUMNS, as_json=False)
    lines = capsys.readouterr().out.splitlines()
    assert len(lines) == 3
    assert lines[0].split() == ["guest", "tags", "gone", "up", "n"]
    assert "\x1b" not in lines[1]
    assert "[2J[red]" in lines[1]
    assert lines[1].split()[-4:] == ["a", "-", "yes", "7"]
    assert lines[2].split() == ["x" * 100, "-", "-", "no", "0"]  # each column keeps its number


def test_json_has_everything(capsys: pytest.CaptureFixture[str]) -> None:
    show(ROWS, {"guest": "name"}, as_json=True)
    assert json.loads(capsys.readouterr().out) == ROWS
    show_one(ROWS[0], as_json=True)
    assert json.loads(capsys.readouterr().out) == ROWS[0]


def test_show_one_omits_empty_fields(capsys: pytest.CaptureFixture[str]) -> None:
    show_one(ROWS[1], as_json=False)
    assert [line.split()[0] for line in capsys.readouterr().out.splitlines()] == ["name", "up", "n"]


def test_control_characters_do_not_reach_the_terminal() -> None:
    assert printable("a\x1b[31mb\r\n\tc\x07\u202e") == "a\ufffd[31mb\ufffd\n\tc\ufffd\ufffd"


@pytest.mark.parametrize(
    ("stamp", "told"),
    [
        ("2026-01-31T02:00:00Z", "now"),
        ("2026-01-31T01:59:01.500Z", "now"),
        ("2026-01-31T01:58:00Z", "2 min ago"),
        ("2026-01-30T23:00:01Z", "2 h ago"),
        ("2026-01-28T01:00:00Z", "3 d ago"),
        ("2026-02-01T01:30:00Z", "in 23 h"),
        (None, ""),
    ],
)
def test_age_is_formatted_as_relative_time(stamp: str | None, told: str) -> None:
    assert age(stamp, lambda: datetime(2026, 1, 31, 2, tzinfo=UTC)) == told


@pytest.mark.parametrize(("is_terminal", "told"), [(True, "in 3 d"), (False, "in 2 d")])
def test_people_do_not_lose_a_day_by_a_minute(is_terminal: bool, told: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(table, "is_window", lambda: is_terminal)
    assert age("2026-02-03T01:59:00Z", lambda: datetime(2026, 1, 31, 2, tzinfo=UTC)) == told


def test_moments_and_flags_are_plain() -> None:
    assert (moment("2026-01-31T02:00:00.123Z"), moment(None)) == ("2026-01-31 02:00:00", "")
    assert [flag(value) for value in (1, 0, None)] == ["yes", "no", ""]


def test_column_formatter_applies_to_text_but_not_json(capsys: pytest.CaptureFixture[str]) -> None:
    show([{"online": 1}], {"node": ("online", flag)}, as_json=False)
    show([{"online": 1}], {"node": ("online", flag)}, as_json=True)
    out = capsys.readouterr().out
    assert out.split()[:2] == ["node", "yes"]
    assert '"online": 1' in out


ORDER = "patch-74d1300f-f073-4f2f-821d-357bbd30acea"
ORDERS = [{"id": ORDER, "where": "lxc 101", "why": "a kernel " * 20 + "x" * 30, "pool": "prod", "lock": None}]
WINDOW: dict[str, Column] = {"order": "id", "where": "where", "lock": "lock", "why": "why", "pool": Extra("pool")}


@pytest.mark.usefixtures("window")
def test_a_long_note_stands_below_its_row_on_a_terminal(capsys: pytest.CaptureFixture[str]) -> None:
    show(ORDERS, {"where": "where", "pool": Extra("pool"), "why": Note("why")}, as_json=False)
    lines = capsys.readouterr().out.splitlines()
    assert lines[1] == "lxc 101"
    assert max(map(len, lines)) <= 80
    assert " ".join(lines[2:]).split() == ORDERS[0]["why"].split()


def test_a_piped_row_has_its_full_id_and_its_whole_note(capsys: pytest.CaptureFixture[str]) -> None:
    show(ORDERS, {"order": "id", "why": Note("why")}, as_json=False)
    _, line = capsys.readouterr().out.splitlines()
    assert line.split("  ") == [ORDER, ORDERS[0]["why"]]


@pytest.fixture
def window(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(table, "is_window", lambda: True)
    monkeypatch.setattr(table, "window", lambda: 80)


@pytest.mark.usefixtures("window")
def test_in_a_window_a_table_fits_and_no_word_is_broken(capsys: pytest.CaptureFixture[str]) -> None:
    show(ORDERS, WINDOW, as_json=False)
    said = capsys.readouterr().out.replace("\x1b[1m", "").replace("\x1b[0m", "")
    assert max(map(len, said.splitlines())) <= 80
    assert said.split()[:5] == ["task", "where", "why", "patch-74d1300f", "lxc"]
    assert said.split().count("kernel") == 20
    assert "x" * 30 in said


@pytest.mark.usefixtures("window")
def test_wide_shows_every_column_on_one_line(capsys: pytest.CaptureFixture[str]) -> None:
    token = VIEW.set(View(wide=True))
    show(ORDERS, WINDOW, as_json=False)
    VIEW.reset(token)
    lines = capsys.readouterr().out.splitlines()
    assert len(lines) == 2
    assert lines[1].startswith(ORDER)
    assert lines[1].endswith("prod")


@pytest.mark.usefixtures("window")
def test_show_one_wraps_long_values_at_spaces_and_commas(capsys: pytest.CaptureFixture[str]) -> None:
    show_one({"net0": ",".join(["hwaddr=BC:24"] * 9), "why": "because " * 15, "size": 1 << 30}, as_json=False)
    said = capsys.readouterr().out
    assert max(map(len, said.splitlines())) <= 80
    assert said.split().count("because") == 15
    assert said.split()[-1] == "GiB"


@pytest.mark.usefixtures("window")
def test_newline_in_a_cell_does_not_break_the_row(capsys: pytest.CaptureFixture[str]) -> None:
    show([{"id": "a", "why": "one\ntwo"}], {"id": "id", "why": "why"}, as_json=False)
    assert capsys.readouterr().out.splitlines()[-1] == "a   one two"


def test_empty_list_notice_goes_to_stderr(capsys: pytest.CaptureFixture[str]) -> None:
    show([], COLUMNS, as_json=False)
    said = capsys.readouterr()
    assert (said.out, said.err) == ("", "There is nothing.\n")
    show([], COLUMNS, as_json=True)
    assert json.loads(capsys.readouterr().out) == []


def test_machines_have_names_but_where_an_id_is_asked_for(capsys: pytest.CaptureFixture[str]) -> None:
    token = VIEW.set(View(named=lambda text: text.replace("agent-1", "pve1")))
    show([{"agent": "agent-1"}], {"host": "agent", "id": "agent"}, as_json=False)
    show_one({"by": "agent-1", "id": "agent-1"}, as_json=False)
    VIEW.reset(token)
    assert capsys.readouterr().out.split() == ["host", "id", "pve1", "agent-1", "by", "pve1", "id", "agent-1"]
