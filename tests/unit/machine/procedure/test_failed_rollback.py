"""The lock of a failed rollback is removed only if it is that rollback's own, and no disk has changed."""

from typing import Any
from unittest.mock import Mock

import pytest

from nanny_ops.errors import RollbackInterrupted, TaskFailed
from nanny_ops.machine.procedure import failed_rollback
from nanny_ops.machine.proxmox import thin_pool
from nanny_ops.machine.proxmox.guest_location import Guest

pytestmark = pytest.mark.safeguard
ONE = {"rootfs": "zfs:subvol-101-disk-0"}
HARMLESS = {"exit_status": "zfs error: cannot rollback to 'tank@nanny-1'"}


@pytest.mark.parametrize(
    ("lock", "conf", "details", "result"),
    [
        pytest.param("rollback", ONE, HARMLESS, "unlocked", id="untouched"),
        pytest.param("rollback", ONE | {"mp0": "zfs:subvol-101-disk-1"}, HARMLESS, "interrupted", id="two disks"),
        pytest.param("rollback", None, HARMLESS, "interrupted", id="unknown disks"),
        pytest.param("rollback", ONE, {"exit_status": "I/O error"}, "interrupted", id="another error"),
        pytest.param("rollback", ONE, HARMLESS | {"lock": "rollback"}, "left", id="the lock of another rollback"),
        pytest.param("backup", ONE, HARMLESS, "left", id="the lock of a backup"),
        pytest.param(None, ONE, HARMLESS, "left", id="no lock"),
    ],
)
def test_a_guest_is_unlocked_only_if_its_one_disk_is_known_to_be_untouched(
    monkeypatch: pytest.MonkeyPatch, lock: str | None, conf: dict | None, details: dict[str, Any], result: str
) -> None:
    monkeypatch.setattr(thin_pool, "lost_volume_advice", lambda *_: "")
    api, root = Mock(get=lambda path: conf if path.endswith("/config") else {"lock": lock}), Mock()
    error = failed_rollback.settle(api, root, Guest("pve1", "lxc", 101), "nanny-1", TaskFailed("Failed.", **details))
    assert root.unlock.called is (result == "unlocked")
    assert isinstance(error, RollbackInterrupted) is (result == "interrupted")
