"""The commands that read the kept disks of a VM, in a real shell.

The stand-ins behave as the programs did on Proxmox VE 9: a node lacks guestmount, guestunmount returns before the disks
are released, and ZFS does not destroy a busy volume.
"""

import subprocess
from dataclasses import dataclass
from pathlib import Path

import pytest

from nanny_ops.machine.procedure.kept_state import recovery
from nanny_ops.machine.procedure.kept_state.method import Plan
from nanny_ops.machine.proxmox.guest_location import Guest
from nanny_ops.machine.proxmox.zfs_stream import Source
from nanny_ops.protocol.kept_state import KeptState, Method
from tests.support.waiting import TIME_LIMIT

pytestmark = pytest.mark.process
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
def test_a_new_node_opens_the_disks_in_a_stated_format_and_keeps_no_copy(
    tmp_path: Path, method: Method, disk: str
) -> None:
    node = node_with(tmp_path, method)
    assert node.run(node.state.open_command)
    assert disk in (tmp_path / "arguments").read_text()
    assert node.run(node.state.close_command)
    assert node.leftovers() == []


def test_a_zfs_volume_that_a_scan_keeps_busy_for_a_moment_is_removed(tmp_path: Path) -> None:
    node = node_with(tmp_path, "stream")
    assert node.run(node.state.open_command)
    (tmp_path / "scanned").touch()
    assert node.run(node.state.close_command)
    assert node.leftovers() == []


def test_nothing_is_created_if_guestmount_cannot_be_installed(tmp_path: Path) -> None:
    node = node_with(tmp_path, "stream")
    (tmp_path / "offline").touch()
    assert not node.run(node.state.open_command)
    assert node.leftovers() == []


def test_the_second_command_also_removes_what_a_failed_first_one_has_left(tmp_path: Path) -> None:
    node = node_with(tmp_path, "stream")
    (tmp_path / "encrypted").touch()
    assert not node.run(node.state.open_command)
    assert node.leftovers()
    node.run(node.state.close_command)
    assert node.leftovers() == []
