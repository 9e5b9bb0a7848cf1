"""A step relies on an earlier snapshot or backup only if its own search has made that, and it still exists."""

from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from nanny_ops.errors import ProxmoxUnreachable
from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.procedure import protection
from nanny_ops.machine.procedure.downgrade import search_protection
from nanny_ops.protocol.downgrade import Downgrade
from nanny_ops.protocol.patch_report import Protection
from nanny_ops.protocol.text import clock
from tests.unit.machine.procedure.downgrade.job_state import with_job
from tests.unit.machine.procedure.stage import Play

pytestmark = pytest.mark.safeguard
STEP = Downgrade(packages=["app"], is_search_step=True, search_id="s1")


@pytest.mark.parametrize("kind", ["snapshot", "backup"])
@pytest.mark.parametrize(
    ("made", "order", "vmid", "error", "is_reused"),
    [
        pytest.param({}, STEP, 101, None, True, id="the next step"),
        pytest.param({}, replace(STEP, search_id="s2"), 101, None, False, id="another search"),
        pytest.param({}, replace(STEP, is_search_step=False), 101, None, False, id="no step"),
        pytest.param({}, STEP, 102, None, False, id="another guest"),
        pytest.param({}, STEP, 101, ProxmoxUnreachable("Away."), False, id="unread"),
        pytest.param({"name": "removed"}, STEP, 101, None, False, id="removed"),
        pytest.param({"ours": False}, STEP, 101, None, False, id="of another tool"),
        pytest.param({"made_at": ""}, STEP, 101, None, False, id="of unknown age"),
        pytest.param({"made_at": "2030-01-01T00:00:00Z"}, STEP, 101, None, False, id="the clock was set back"),
    ],
)
def test_only_the_searchs_own_recent_protection_spares_a_step_a_new_one(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    kind: Any,
    made: dict[str, Any],
    order: Downgrade,
    vmid: int,
    error: Exception | None,
    is_reused: bool,
) -> None:
    context = (play := Play(tmp_path, Plan(protect="prefer-snapshot", downgrade=STEP))).context()
    if kind == "snapshot":
        play.node.snapshots = {name: {"snaptime": 1} for name in ("another", "first")}
    else:
        play.node.backups = [{"volid": name, "vmid": 101} for name in ("another", "first")]
    first = Protection(kind=kind, name="first", storage="store", ours=True, made_at=clock.stamp(play.now()))
    context.journal.note_in_memory(protection=replace(first, **made))
    monkeypatch.setattr(protection, "protect", protect := Mock())
    search_protection.protect(context)
    play.node.before = Mock(side_effect=error)
    search_protection.protect(replace(with_job(context, vmid=vmid), plan=replace(play.plan, downgrade=order)))
    assert protect.call_count == (1 if is_reused else 2)
