"""An ordered rollback brings back the pins of its own guest, and adds none against the node's policy."""

from pathlib import Path
from unittest.mock import Mock

import pytest

from nanny_ops.machine.interface.verbs import RollbackJob
from nanny_ops.machine.procedure.pins import after_rollback, pin_file
from nanny_ops.machine.procedure.pins.pin_file import Content
from nanny_ops.machine.procedure.pins.record import Record

pytestmark = pytest.mark.safeguard


@pytest.mark.parametrize(
    ("vmid", "patch_id", "forbids_pins", "written"),
    [
        (101, "op-1", False, [Content(add=["vim=2", "app=2", "tls=2"])]),
        (101, "op-2", False, [Content(add=["vim=2", "tls=2"])]),
        (101, "op-2", True, [Content(keep=["vim=2", "tls=2"])]),
        (101, "unknown", False, [Content(add=["vim=2"])]),
        (102, "op-1", False, []),
    ],
)
def test_the_last_seen_pins_and_the_undone_updates_are_pinned_as_far_as_the_policy_allows(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    vmid: int,
    patch_id: str,
    forbids_pins: bool,
    written: list[Content],
) -> None:
    record = Record(tmp_path / "jobs", 101)
    record.note_seen(["released=2"])
    record.note_seen(["vim=2"])
    record.add_patch("op-1", Content(add=["app=2"]))
    record.add_patch("op-2", Content(add=["tls=2"]))
    monkeypatch.setattr(pin_file, "write", write := Mock(return_value=Mock(pins=[])))
    job = RollbackJob(
        job_id="r", vmid=vmid, snapshot="nanny-1", operation_id=patch_id, timeout_seconds=60, forbids_pins=forbids_pins
    )
    after_rollback.settle(tmp_path / "jobs", job, Mock(), Mock(tick=lambda: 0))
    assert [call.args[1] for call in write.call_args_list] == written
    assert record.known() == ["vim=2", "released=2"]
