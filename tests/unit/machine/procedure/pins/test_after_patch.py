"""A patch pins only what it has undone itself, or what its order holds and it has seen offered."""

from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from nanny_ops.machine.interface.plan import PinPlan
from nanny_ops.machine.packages.note import Notes
from nanny_ops.machine.procedure.pins import after_patch, pin_file
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.patch_report import INSTALLATION, Suspect
from tests.unit.machine.procedure.downgrade.job_state import entry_of, with_job
from tests.unit.machine.procedure.stage import Play

pytestmark = pytest.mark.safeguard
CHANGES = [PackageChange(name=name, version="2", old_version="1" * (name != "new")) for name in ("app", "new", "tls")]
ROLLED_BACK, LOSS_STAYS = {"rolled_back": True}, {"rolled_back": True, "end": "loss_stays"}


@pytest.mark.parametrize(
    ("job", "facts", "added"),
    [
        ({}, {}, []),
        ({}, {"downgraded": [entry_of(one).update for one in ("image:db", "app", "tls")]}, ["app=2", "tls=2"]),
        ({}, {"suspects": [Suspect(name="app"), Suspect(name="tls", version="2", why=INSTALLATION)]}, ["tls=2"]),
        ({}, ROLLED_BACK, ["app=2", "tls=2"]),
        ({}, LOSS_STAYS, []),
        ({}, LOSS_STAYS | {"suspects": [Suspect(name="tls")]}, ["tls=2", "app=2"]),
        ({}, ROLLED_BACK | {"out_of_sight": "It has moved."}, []),
        ({"dry_run": True}, ROLLED_BACK, []),
        ({"pins": None}, ROLLED_BACK, []),
        ({"pins": PinPlan()}, ROLLED_BACK, []),
        ({"pins": PinPlan(held=["ssh=9", "vim=3"], may_add=True)}, {}, ["vim=3"]),
    ],
)
def test_only_an_undone_or_a_held_and_offered_update_gets_a_new_pin(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, job: dict[str, Any], facts: dict[str, Any], added: list[str]
) -> None:
    context = with_job(Play(tmp_path).context(), **{"script": after_patch.MARK, "pins": PinPlan(may_add=True)} | job)
    context.journal.note_in_memory(**facts)
    monkeypatch.setattr(pin_file, "write", write := Mock(return_value=Mock(pins=[])))
    after_patch.settle(context, Notes(offered=["vim=3"]), CHANGES)
    assert [pin for call in write.call_args_list for pin in call.args[1].add] == added
