"""The commands that read the kept disks of a VM, in a real shell.

The stand-ins behave as the programs did on Proxmox VE 9: a node lacks guestmount, guestunmount returns before the disks
are released, and ZFS does not destroy a busy volume.
"""

import subprocess
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.machine.procedure.kept_state import recovery
from nanny_ops.machine.procedure.kept_state.method import Plan
from nanny_ops.machine.proxmox.guest_location import Guest
from nanny_ops.machine.proxmox.zfs_stream import Source
from nanny_ops.protocol.kept_state import MAX_COMMAND, KeptState, Method
from tests.support.waiting import TIME_LIMIT

LABEL = "nanny-kept-1"
_TOOLS = ("cat", "cut", "grep", "ln", "mkdir", "rm", "rmdir", "sh", "sleep", "tail")
_PROGRAMS = {
    "apt": '[ "$2" = --no-install-recommends ] && [ ! -e offline ] && ln bin/packaged bin/guestmount',
    "packaged": """[ ! -e encrypted ] && echo "$*" >arguments && : >mounted && : >busy || exit 1
sh -c 'while [ -e mounted ]; do sleep 0.05; done; sleep 0.3; rm busy $0' $3 >&- 2>&- &
echo $! >$3""",
    "guestunmount": "rm mounted",
    "udevadm": "",
    "zfs": """case $1 in
  receive) : >copies/${4##*/} ;;
  destroy) [ ! -e busy ] && ! rm scanned 2>&- && rm copies/${3##*/} ;;
esac""",
    "pvesh": "echo 102",
    "qmrestore": ": >copies/102",
    "qm": "[ $1 = set ] || { [ ! -e busy ] && rm copies/$2; }",
    "pvesm": """case $1 in
  list) echo Volid Format Type Size VMID; echo tank:vm-102-disk-0.qcow2 qcow2 images 1 102 ;;
  path) echo /dev/tank/${2#*:} ;;
esac""",
    "perl": 'echo "$4" >active',
    "qemu-img": 'grep -q "${8##*/}" active && echo "$6 $8" >"$9"',
}


@dataclass(frozen=True)
class Node:
    """A folder with the programs of a node, and the commands for a kept state in it."""

    root: Path
    state: KeptState

    def run(self, line: str) -> bool:
        argv, path = ["/bin/sh", "-c", line.replace("/mnt/", "mnt/")], {"PATH": str(self.root / "bin")}
        return subprocess.run(argv, cwd=self.root, env=path, timeout=TIME_LIMIT, check=False).returncode == 0

    def leftovers(self) -> list[Path]:
        return [*(self.root / "mnt").iterdir(), *(self.root / "copies").iterdir()]


def node_with(root: Path, method: Method) -> Node:
    for folder in ("bin", "mnt", "copies", f"nanny-kept/{LABEL}"):
        (root / folder).mkdir(parents=True)
    for name in _TOOLS:
        (root / "bin" / name).symlink_to(f"/usr/bin/{name}")
    for name, script in _PROGRAMS.items():
        (root / "bin" / name).write_text(f"#!/bin/sh\n{script}\n")
        (root / "bin" / name).chmod(0o755)
    source = Source("rpool/vm-101-disk-0", root)
    source.file(LABEL).touch()
    plan = Plan(
        method=method,
        guest=Guest(node="pve1", kind="qemu", vmid=101),
        volumes={"scsi0": "tank:vm-101-disk-0"},
        storages={"tank": {"type": "zfspool"}},
        sources={"scsi0": source},
    )
    state = KeptState(name=LABEL, method=method, before="rollback", made_at="")
    return Node(root, recovery.with_commands(state, plan, LABEL))


@pytest.mark.parametrize(
    ("method", "disk"),
    [("stream", f"--format=raw -a /dev/zvol/rpool/{LABEL}-scsi0"), ("backup", f"--format=qcow2 -a mnt/{LABEL}.disk0")],
)
@pytest.mark.process
def test_a_new_node_opens_the_disks_in_a_stated_format_and_keeps_no_copy(
    tmp_path: Path, method: Method, disk: str
) -> None:
    node = node_with(tmp_path, method)
    assert node.run(node.state.open_command)
    assert disk in (tmp_path / "arguments").read_text()
    assert node.run(node.state.close_command)
    assert node.leftovers() == []


@pytest.mark.process
def test_a_zfs_volume_that_a_scan_keeps_busy_for_a_moment_is_removed(tmp_path: Path) -> None:
    node = node_with(tmp_path, "stream")
    assert node.run(node.state.open_command)
    (tmp_path / "scanned").touch()
    assert node.run(node.state.close_command)
    assert node.leftovers() == []


@pytest.mark.process
def test_nothing_is_created_if_guestmount_cannot_be_installed(tmp_path: Path) -> None:
    node = node_with(tmp_path, "stream")
    (tmp_path / "offline").touch()
    assert not node.run(node.state.open_command)
    assert node.leftovers() == []


@pytest.mark.process
def test_the_second_command_also_removes_what_a_failed_first_one_has_left(tmp_path: Path) -> None:
    node = node_with(tmp_path, "stream")
    (tmp_path / "encrypted").touch()
    assert not node.run(node.state.open_command)
    assert node.leftovers()
    node.run(node.state.close_command)
    assert node.leftovers() == []


def commands(method: Method, kind: str, volumes: dict[str, str], **storage: Any) -> KeptState:
    plan = Plan(
        method=method,
        guest=Guest(node="pve1", kind=kind, vmid=101),
        volumes=volumes,
        storages={"thin": {"type": "lvmthin", "vgname": "pve"}, "other": storage},
        sources={key: Source(f"tank/vm-101-{key}", Path("/tank")) for key in volumes},
        backup_storage="pbs",
    )
    return recovery.with_commands(KeptState(name="state", method=method, before="rollback", made_at=""), plan, LABEL)


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("method", "disk", "storage", "opens", "closes"),
    [
        ("snapshot", "d", {"type": "lvmthin", "vgname": "b"}, f"b/snap_d_{LABEL}", f"lvremove -y b/{LABEL}-mp0;"),
        ("snapshot", "d", {"type": "rbd", "namespace": "n"}, "-o ro,noload,", f"rbd unmap rbd/n/d@{LABEL};"),
        ("snapshot", "1/d.subvol", {"type": "btrfs", "path": "/b"}, "-o bind,ro,", f"umount /mnt/{LABEL}/rootfs "),
        ("snapshot", "1/d.raw", {"type": "btrfs", "path": "/b"}, f"/b/images/1/d@{LABEL}", f"delete /b/{LABEL}-mp0;"),
        ("snapshot", "1/d.qcow2", {"path": "/b"}, "umask 77", f"rm /b/{LABEL}-mp0;"),
        ("stream", "d", {}, "zfs receive", f"zfs destroy -r tank/{LABEL}-mp0 "),
        ("snapshot", "1/d.qcow2", {"path": "/b", "snapshot-as-volume-chain": 1}, "pct clone 101 $id", "destroy $id"),
        ("snapshot", "d", {"type": "lvmthin"}, "--onboot 0", f"umount -R /mnt/{LABEL} && pct unmount $id && "),
        ("backup", "d", {"type": "lvmthin", "vgname": "b"}, "pct restore $id state", f"id=$(cat /mnt/{LABEL}.id) && "),
    ],
)
def test_a_second_volume_is_read_through_a_copy_and_only_that_copy_is_removed(
    method: Method, disk: str, storage: dict[str, Any], opens: str, closes: str
) -> None:
    state = commands(method, "lxc", {"rootfs": "thin:vm-101-disk-0", "mp0": f"other:{disk}"}, **storage)
    assert opens in state.open_command
    assert closes in state.close_command
    assert "101" not in state.close_command
    assert f"mkdir -m 700 /mnt/{LABEL} && " in state.open_command


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("method", "end"),
    [
        ("stream", "rm -r /tank/nanny-kept/state"),
        ("snapshot", " 101 state"),
        ("backup", "--protected 0 && pvesh delete /nodes/pve1/storage/pbs/content/state"),
    ],
)
def test_the_command_of_removal_names_only_the_kept_state(method: Method, end: str) -> None:
    assert commands(method, "qemu", {"scsi0": "thin:a", "scsi1": "thin:b"}).remove_command.endswith(end)


@pytest.mark.safeguard
def test_commands_that_would_be_cut_are_left_out() -> None:
    state = commands("snapshot", "lxc", {"rootfs": f"thin:{'d' * MAX_COMMAND}"})
    assert (state.open_command, state.close_command, bool(state.remove_command)) == ("", "", True)
