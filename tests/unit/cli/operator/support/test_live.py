"""What watchers see: lines in a pipe, bars on a terminal, JSON for programs, and how to go on after Ctrl-C."""

import io
import json
from collections.abc import Iterator
from typing import Any, cast

import pytest
import typer

from nanny_ops.cli.operator.support.live import FollowedOrder, Lines, Live, follow
from nanny_ops.client import Client
from nanny_ops.protocol.logic.progress import Meter

STATUS = {"operation_id": "p1", "target": "lxc:100", "outcome": None, "reason": "", "silent_since": None}
STEP = {"operation_id": "p1", "name": "preflight", "outcome": "ok", "reason": "It runs."}
OUTPUT = {"operation_id": "p1", "stream": "stdout", "offset": 0}
TALE: list[tuple[str, dict[str, Any]]] = [
    ("status", {**STATUS, "status": "running"}),
    ("step", STEP),
    ("step", {**STEP, "name": "script", "outcome": "running", "reason": ""}),
    ("output", {**OUTPUT, "text": "1 upgraded, 0 newly installed\nSet"}),
    ("output", {**OUTPUT, "text": 'ting up a (1)\x1b[2J\n[{"name": "a"}]\nnanny-note {}\nlast'}),
    ("step", {**STEP, "name": "start", "outcome": "skipped"}),
    ("status", {**STATUS, "status": "completed", "outcome": "ok"}),
    ("end", {"id": "p1", "summary": {"ok": 1}}),
]


def live(**options: Any) -> tuple[Live, io.StringIO]:
    to = io.StringIO()
    followed = FollowedOrder("web", Meter(["script"]))
    return Live(followed, to=to, **{"as_json": False, "on_terminal": False, **options}), to


def test_a_pipe_gets_lines() -> None:
    shown, to = live()
    shown.show(TALE)
    assert to.getvalue().splitlines() == [
        "p1 web running",
        "preflight ok: It runs.",
        "script running",
        "1 upgraded, 0 newly installed",
        "Setting up a (1)\N{REPLACEMENT CHARACTER}[2J",
        "p1 web completed ok",
        "last",
    ]


def test_a_terminal_gets_a_bar() -> None:
    shown, to = live(on_terminal=True)
    shown.show(TALE)
    text = to.getvalue()
    assert "Setting up a (1)" in text
    assert "\x1b[2J" not in text
    assert "\u2501" in text


def test_programs_get_a_line_of_json_for_each_event(capsys: pytest.CaptureFixture[str]) -> None:
    shown, to = live(as_json=True, on_terminal=True)
    shown.show(TALE)
    lines = [json.loads(line) for line in capsys.readouterr().out.splitlines()]
    assert [line["event"] for line in lines] == [name for name, _ in TALE[:-1]]
    assert to.getvalue() == ""


def test_a_playbook_run_is_a_line_for_each_event(capsys: pytest.CaptureFixture[str]) -> None:
    events: list[tuple[str, dict[str, Any]]] = [
        ("record", {"seq": 7, "kind": "play", "play": "Facts"}),
        ("record", {"seq": 8, "kind": "task", "task": "Report"}),
        ("record", {"seq": 9, "kind": "host", "host": "pve1", "state": "ok", "seconds": 0.5, "message": "a\x1b[2J\nb"}),
        ("record", {"seq": 11, "kind": "ended", "outcome": "ok"}),
        ("end", {"id": "run-1", "summary": {"ok": 1}}),
    ]
    to = io.StringIO()
    Live(None, as_json=False, to=to, on_terminal=False).show(events)
    lines = to.getvalue().splitlines()
    assert lines[:2] == ["PLAY Facts", "  TASK Report"]
    assert lines[2:] == ["    pve1 ok 0.5 s: a\N{REPLACEMENT CHARACTER}[2J b", "ENDED ok"]
    Live(None, as_json=True, to=to).show(events)
    assert [json.loads(line)["seq"] for line in capsys.readouterr().out.splitlines()] == [7, 8, 9, 11]


def test_idle_callback_fires_once_for_a_pending_order() -> None:
    for status, times in (("pending", 1), ("running", 0)):
        asked: list[int] = []
        shown, _ = live(idle=lambda asked=asked: asked.append(1))
        shown.show([("status", {**STATUS, "status": status}), ("", {}), ("", {})])
        assert len(asked) == times


def test_interrupt_prints_the_resume_and_cancel_commands() -> None:
    class Interrupted:
        def watch(self, _noun: str, _key: str, lost: Any) -> Iterator[Any]:
            yield TALE[0]
            lost("it broke", 1.5)
            raise KeyboardInterrupt

    shown, to = live()
    with pytest.raises(typer.Exit) as left:
        follow(cast("Client", Interrupted()), "patches", "p1", shown)
    assert left.value.exit_code == 130
    lines = to.getvalue().splitlines()
    assert "(it broke)" in lines[1]
    assert lines[-1] == (
        "p1 keeps running. 'nanny-ops task watch p1' shows it again; 'nanny-ops task cancel p1' cancels it."
    )


def test_a_line_without_end_is_shown_in_parts() -> None:
    lines = Lines()
    assert [len(line) for line in lines.feed("x" * 20_000)] == [20_000]
    assert list(lines.end()) == []
