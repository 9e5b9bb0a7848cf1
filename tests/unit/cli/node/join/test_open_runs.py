"""An uninstall waits for the runs that the control plane names, but not for a control plane that is gone."""

import os
from contextlib import nullcontext
from dataclasses import replace
from itertools import count
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from nanny_ops.agent.settings import CONFIG_ENV, load
from nanny_ops.cli.node.join import open_runs
from nanny_ops.errors import Conflict, Unreachable
from nanny_ops.machine.proxmox.task import Pace
from nanny_ops.protocol.agents.join import JoinProgress

pytestmark = pytest.mark.safeguard


@pytest.mark.parametrize(
    ("answers", "may_leave"),
    [
        ("none", True),
        ("silent", True),
        ("revoked", True),
        ("open open none", True),
        ("open revoked", True),
        ("open silent none", True),
        ("open open open", False),
        ("open silent silent", False),
    ],
)
def test_it_waits_until_no_run_is_open(monkeypatch: pytest.MonkeyPatch, answers: str, may_leave: bool) -> None:
    left = answers.split()

    def progress(*_: object) -> JoinProgress | None:
        if (answer := left.pop(0)) == "silent":
            raise Unreachable("Connection refused.")
        runs = ["rollout-1"] if answer == "open" else []
        return None if answer == "revoked" else JoinProgress(agents=[], checks=[], open_changes=runs)

    monkeypatch.setattr(open_runs.control_plane, "has_identity", lambda _: True)
    monkeypatch.setattr(open_runs.control_plane, "progress", progress)
    clock, ticks = SimpleNamespace(now=0), count(1)
    pace = Pace(tick=lambda: clock.now, sleep=lambda _: setattr(clock, "now", next(ticks)))
    with nullcontext() if may_leave else pytest.raises(Conflict, match="nanny-ops task cancel rollout-1"):
        open_runs.wait(None, None, 2, pace)
    assert left == []


@pytest.mark.parametrize(
    ("url", "token", "is_asked"),
    [
        *(("https://127.0.0.1:1", token, True) for token in ("enrolled", "saved", "token", "token_file")),
        ("https://127.0.0.1:1", "", False),
        ("", "token", False),
    ],
)
def test_the_uninstaller_stops_for_an_open_run_with_any_kind_of_token(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, url: str, token: str, is_asked: bool
) -> None:
    settings = replace(load({"state_dir": str(tmp_path)}, {CONFIG_ENV: os.devnull}, needs_url=False), url=url)
    if file := {"enrolled": settings.token_path, "saved": tmp_path / "saved"}.get(token):
        file.touch()
    elif token:
        settings = replace(settings, **{token: "a"})
    progress = Mock(return_value=JoinProgress(agents=[], checks=[], open_changes=["rollout-1"]))
    monkeypatch.setattr(open_runs, "load", lambda *_, **__: settings)
    monkeypatch.setattr(open_runs.control_plane, "STATIC_TOKEN", tmp_path / "saved")
    monkeypatch.setattr(open_runs.control_plane, "progress", progress)
    assert (open_runs.main(0), progress.called) == (open_runs.STILL_OPEN if is_asked else 0, is_asked)
