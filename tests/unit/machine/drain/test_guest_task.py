"""The cause of a failed task, from recorded logs."""

import pytest

from nanny_ops.machine.drain.guest_task import cause
from tests.recorded.maintenance import RECORDED


@pytest.mark.parametrize(
    ("name", "text"),
    [
        (
            "migrate_vm--local_snapshot",
            "qcow2': online storage migration not possible if non-replicated snapshot exists",
        ),
        ("migrate_vm--local_disks_without_option", "attached local disks without with-local-disks option"),
        ("migrate_ct--start_on_target_fails", "on pre-start: script 'local:snippets/hook.sh' does not exist"),
        ("migrate_ct--bind_mount", "cannot migrate local bind mount point 'mp0'"),
        ("migrate_ct--locked", "CT is locked (backup)"),
    ],
)
def test_the_cause_is_found(name: str, text: str) -> None:
    found = cause(RECORDED[name]["task"]["log"])
    assert found.endswith(text)
    assert "ERROR" not in found
    assert not found[0].isdigit()


def test_a_log_without_an_error_has_none() -> None:
    assert cause(RECORDED["migrate_ct_restart--ok"]["task"]["log"]) == ""
