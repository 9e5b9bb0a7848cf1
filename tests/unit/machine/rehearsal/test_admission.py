"""The orders that get no clone; test_steps.py has the guests that get none."""

from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from nanny_ops.errors import ProxmoxError
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.rehearsal import admission
from nanny_ops.protocol.application import ImagePlan
from tests.unit.machine.procedure.stage import Play

pytestmark = pytest.mark.safeguard


@pytest.mark.parametrize("change", [{"guest": "qemu"}, {"images": ImagePlan(update=True)}])
def test_neither_a_machine_nor_an_update_of_images_is_rehearsed(tmp_path: Path, change: dict) -> None:
    context = Play(tmp_path).context()
    context.job = replace(context.job, script=admission.SCRIPT_MARK, images=ImagePlan())
    admission.check_order(context)
    context.job = replace(context.job, **change)
    with pytest.raises(StepFailed, match="not rehearsed"):
        admission.check_order(context)


GIB = 1 << 30
CONF = {"unprivileged": 1, "rootfs": "thin:vm-101-disk-0,size=60G"}
THIN = {"type": "lvmthin", "avail": 100 * GIB, "total": 200 * GIB}
MEMORY = {"memory": {"available": 4 * GIB}}


@pytest.mark.parametrize(
    ("conf", "storage", "node", "refusal"),
    [
        ({}, THIN, MEMORY, ""),
        ({"mp0": "thin:vm-101-disk-1,size=60G"}, THIN, MEMORY, "Storage thin has"),
        ({"mp0": "thin:vm-101-disk-1"}, THIN, MEMORY, "has no size"),
        ({"mp0": "/tank,mp=/srv"}, THIN, MEMORY, "cannot be cloned"),
        ({"memory": 4096}, THIN, MEMORY, "of memory left"),
        ({}, {"type": "lvmthin"}, MEMORY, "Storage thin has 0 MiB"),
        ({}, THIN | {"type": "dir"}, MEMORY, "has the type dir"),
        ({}, ProxmoxError("got timeout"), MEMORY, "is unknown"),
        ({}, THIN, {}, "of memory left"),
    ],
)
def test_a_clone_needs_known_room_for_all_its_disks_and_its_memory(
    monkeypatch: pytest.MonkeyPatch, conf: dict, storage: object, node: dict, refusal: str
) -> None:
    monkeypatch.setattr(admission, "_lacking_privileges", lambda _: [])
    pve = Mock(**{"api.get.side_effect": [storage, node]})
    with pytest.raises(StepFailed, match=refusal) if refusal else nullcontext():
        admission.check_guest(pve, CONF | conf)


def test_nothing_is_rehearsed_without_the_api(tmp_path: Path) -> None:
    context = Play(tmp_path, api=False).context()
    context.job = replace(context.job, script=admission.SCRIPT_MARK)
    with pytest.raises(StepFailed, match="not rehearsed"):
        admission.check_order(context)


@pytest.mark.parametrize(
    ("second", "is_in_ha", "syncs", "is_linked"),
    [
        ("rbd", True, [0], True),
        ("zfspool", False, [5, 5], False),
        ("zfspool", True, [], None),
        ("zfspool", False, [5, 0], None),
    ],
)
def test_a_second_disk_on_zfs_needs_a_guest_without_ha_whose_replications_have_all_succeeded(
    monkeypatch: pytest.MonkeyPatch, second: str, is_in_ha: bool, syncs: list[int], is_linked: bool | None
) -> None:
    jobs = {102: [{"id": "102-0", "last_sync": 0}], 101: [{"id": "101-0", "last_sync": at} for at in syncs]}
    monkeypatch.setattr(admission, "_lacking_privileges", lambda _: [])
    monkeypatch.setattr(admission, "replications", lambda _: jobs)
    answers = {"storage/thin/status": THIN, "storage/more/status": THIN | {"type": second}, "status": MEMORY}
    api = Mock(get=lambda path: answers.get(path.removeprefix("nodes/pve1/")))
    pve = Mock(node="pve1", vmid=101, api=api, status=lambda: {"ha": {"managed": int(is_in_ha)}})
    with pytest.raises(StepFailed) if is_linked is None else nullcontext():
        assert admission.check_guest(pve, CONF | {"mp0": "more:vm-101-disk-1,size=1G"}) is is_linked
