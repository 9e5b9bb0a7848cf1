"""Pending changes read the same from a file and from the API, and tell no secret."""

import json
from pathlib import Path

import pytest

from nanny_ops.machine.proxmox import facts, pending
from nanny_ops.machine.proxmox.configs import Configs
from nanny_ops.machine.proxmox.guest_location import Guest
from nanny_ops.machine.proxmox.pmxcfs import Pmxcfs
from tests.unit.machine.proxmox.recorded import Recorded

CHANGES = ["args changed", "cores: 4", "net1 removed"]


def test_the_api_tells_new_and_removed_settings() -> None:
    rows = [
        {"key": "memory", "value": "768"},
        {"key": "cores", "pending": 4},
        {"key": "args", "pending": "secret"},
        {"key": "net1", "value": "bridge=vmbr1", "delete": 2},
    ]
    assert pending.read(Recorded().say("nodes/pve1/qemu/101/pending", rows), Guest("pve1", "qemu", 101)) == CHANGES


@pytest.mark.parametrize(
    ("kind", "folder", "heading"), [("qemu", "qemu-server", "PENDING"), ("lxc", "lxc", "pve:pending")]
)
def test_a_guest_is_reported_with_the_changes_in_its_file(tmp_path: Path, kind: str, folder: str, heading: str) -> None:
    file = tmp_path / "nodes/pve1" / folder / "101.conf"
    file.parent.mkdir(parents=True)
    file.write_text(f"memory: 768\n\n[{heading}]\nargs: secret\ncores: 4\ndelete: !net1\n")
    configs, row = Configs(), {"type": kind, "vmid": 101, "node": "pve1"}
    configs.read_files([row], Pmxcfs(tmp_path), 0)
    to_body = facts.qemu_body if kind == "qemu" else facts.lxc_body
    assert to_body(row, configs.of(kind, 101)[0])["pending_changes"] == CHANGES


def test_values_that_the_words_omit_are_saved_in_a_private_file(tmp_path: Path) -> None:
    file, rows = tmp_path / "pending/101.json", [{"key": "cores", "pending": 4}, {"key": "usb0", "delete": 1}]

    def preserved(*more: dict[str, object]) -> list[str]:
        api = Recorded().say("nodes/pve1/qemu/101/pending", [*rows, *more])
        return pending.preserve(api, Guest("pve1", "qemu", 101), file)

    assert (preserved(), file.exists()) == (["cores: 4", "usb0 removed"], False)
    words = preserved({"key": "args", "pending": "-secret x"})
    assert words == ["args changed", "cores: 4", "usb0 removed", f"values saved in {file} on pve1"]
    assert json.loads(file.read_text()) == {"args": "-secret x", "cores": 4, "usb0": None}
    assert file.stat().st_mode & 0o777 == 0o600
