"""``nanny-agent leave`` names the snapshots that stay."""

from pathlib import Path

from nanny_ops.cli.node.join import snapshots
from nanny_ops.protocol.snapshot import description


def write_guest(root: Path, path: str, sections: dict[str, str]) -> None:
    file = root / "nodes" / path
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text("memory: 512\n" + "".join(f"\n[{name}]\n#{text}\nmemory: 512\n" for name, text in sections.items()))


def test_each_snapshot_of_an_order_on_this_node_gets_its_command(tmp_path: Path) -> None:
    ours = description("patch-1")
    write_guest(tmp_path, "pve1/lxc/101.conf", {"mine": "by hand", "nanny-a1": ours, "nanny-test": "by hand"})
    write_guest(tmp_path, "pve1/qemu-server/201.conf", {"nanny-b2": ours})
    write_guest(tmp_path, "pve2/lxc/102.conf", {"nanny-c3": ours})
    commands = snapshots.describe(tmp_path, "pve1").splitlines()[1:]
    assert commands == ["  pct delsnapshot 101 nanny-a1", "  qm delsnapshot 201 nanny-b2"]


def test_a_node_without_snapshots_says_nothing(tmp_path: Path) -> None:
    write_guest(tmp_path, "pve1/lxc/101.conf", {})
    assert snapshots.describe(tmp_path, "pve1") == ""


def test_an_unreadable_guest_is_not_taken_for_one_without_snapshots(tmp_path: Path) -> None:
    (tmp_path / "nodes/pve1/lxc/101.conf").mkdir(parents=True)
    assert "cannot be read" in snapshots.describe(tmp_path, "pve1")
