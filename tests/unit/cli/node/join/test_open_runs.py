"""An uninstall waits for the runs that the control plane names, but not for a control plane that is gone."""

from contextlib import nullcontext
from itertools import count
from types import SimpleNamespace

import pytest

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
