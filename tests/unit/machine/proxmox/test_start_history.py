"""Which line of a task's log explains a failed start. The logs are synthetic, in the format of LXC and QEMU."""

import pytest

from nanny_ops.machine.proxmox import start_history

HARMLESS = "explicitly configured lxc.apparmor.profile overrides the following settings: features:nesting"
IN_CHILD = "sync_wait: 34 An error occurred in another process (expected sequence number 7)"
NOT_SPAWNED = '__lxc_start: 2114 Failed to spawn container "105"'
HOOK = "run_buffer: 571 Script exited with status 2"
NO_BRIDGE = "bridge 'vmbr9' does not exist"
OPTIONAL_MOUNT = 'safe_mount: 1334 No such file or directory - Failed to mount "/dev/ttyUSB9" onto "/dev/ttyUSB9"'
REQUIRED_MOUNT = 'mount_entry: 2217 No such file or directory - Failed to mount "/missing" on "/mnt"'
NO_DISK = "kvm: -drive file=/dev/sdz: Could not open '/dev/sdz'"


@pytest.mark.parametrize(
    ("log", "cause"),
    [
        ([HARMLESS, IN_CHILD, NOT_SPAWNED], NOT_SPAWNED),
        ([HARMLESS, HOOK, NOT_SPAWNED], HOOK),
        ([OPTIONAL_MOUNT, REQUIRED_MOUNT, IN_CHILD, NOT_SPAWNED], REQUIRED_MOUNT),
        ([HOOK, NO_BRIDGE, NOT_SPAWNED], NO_BRIDGE),
        (["generating cloud-init ISO", NO_DISK, "stopping swtpm instance (pid 7) due to QEMU startup error"], NO_DISK),
    ],
)
def test_a_failed_start_is_explained_by_its_cause(log: list[str], cause: str) -> None:
    assert start_history._describe("failed", [*log, "TASK ERROR: failed"]) == f"failed ({cause})"


def test_a_log_without_a_cause_adds_nothing() -> None:
    assert start_history._describe("failed", ["task started by HA resource agent", "TASK ERROR: failed"]) == "failed"
