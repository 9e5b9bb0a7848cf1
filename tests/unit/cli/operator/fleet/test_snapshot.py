"""What a person is told of snapshots, and which ages may be typed."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from nanny_ops.cli.operator.fleet import snapshot
from nanny_ops.cli.operator.fleet.snapshot import _print_pruning, summary
from nanny_ops.errors import Conflict
from nanny_ops.protocol.prune import KeptSnapshot, Prune, Pruning, Removal
from nanny_ops.protocol.snapshot import SnapshotRow, SnapshotState

ROW = SnapshotRow(
    id="snapshot-1", kind="snapshot", name="nanny-1", storage="", state="kept", there=None, why="Last looked long ago.",
    checked_at=None, age_seconds=None, guest_id="g", guest="web1", vmid=100, target="lxc:100", node="pve1",
    cluster=None, cluster_name=None, agent_id="a", operation_id="patch-1", in_use=True, upid="U",
    made_at="2026-01-31T02:00:00Z", state_at="2026-01-31T02:00:00Z", removed_by=None, expires_at=None,
)  # fmt: skip
ORDER = Prune(
    id="prune-1", agent_id="a", target="lxc:100", vmid="100", guest="web1", status="failed", outcome="partial",
    reason="", snapshots=["nanny-1", "nanny-2"], removals=[Removal(name="nanny-1", outcome="failed", reason="busy")],
    created_by="u", created_at="", updated_at="", expires_at="2026-01-31T02:00:00Z", started_at=None, finished_at=None,
)  # fmt: skip


def test_summary_shows_whether_the_snapshot_is_known_to_exist() -> None:
    told = summary(ROW)
    assert (told["exists"], told["snapshot"]) == ("unknown", "nanny-1")
    assert told["rollback possible"]
    sure = summary(replace(ROW, there=False, checked_at="2026-01-31T02:00:00Z"))
    assert sure["exists"].startswith("no, as of ")


@pytest.mark.parametrize(
    ("state", "is_terminal", "is_shown"), [("kept", True, True), ("removed", True, False), ("removed", False, True)]
)
def test_a_terminal_shows_no_expiry_of_a_removed_snapshot(
    monkeypatch: pytest.MonkeyPatch, state: SnapshotState, is_terminal: bool, is_shown: bool
) -> None:
    monkeypatch.setattr(snapshot, "is_window", lambda: is_terminal)
    row = replace(ROW, state=state, expires_at="2026-02-01T02:00:00Z")
    assert (bool(snapshot._row(row)["expires_at"]), bool(summary(row)["expires"])) == (is_shown, is_shown)


def test_prune_output_lists_removals_and_spared_snapshots(capsys: pytest.CaptureFixture[str]) -> None:
    spared = KeptSnapshot(snapshot_id="s", name="nanny-9", vmid="100", why="in_use", reason="It has not ended.")
    _print_pruning(Pruning(dry=False, keep=1, older_than_hours=None, orders=[ORDER], spared=[spared]))
    said = capsys.readouterr().out
    assert "busy" in said
    assert "partial" in said
    assert "in_use" in said
    _print_pruning(Pruning(dry=True, keep=1, older_than_hours=None, orders=[], spared=[]))
    assert "nothing to remove" in capsys.readouterr().out


def test_a_refused_removal_is_not_called_nothing_to_remove(capsys: pytest.CaptureFixture[str]) -> None:
    spared = KeptSnapshot(snapshot_id="s", name="nanny-9", vmid="100", why="refused", reason="The policy forbids it.")
    _print_pruning(Pruning(dry=False, keep=0, older_than_hours=None, orders=[], spared=[spared]))
    said = capsys.readouterr().out
    assert "nothing to remove" not in said
    assert "Nothing is removed" in said
    assert "The policy forbids it." in said


def test_the_agent_or_cluster_decides_between_guests_of_one_number(monkeypatch: pytest.MonkeyPatch) -> None:
    guests = [{"id": f"guest-{n}", "vmid": 100, "agent_id": n, "cluster": f"c-{n}", "cluster_name": n} for n in "ab"]
    client = SimpleNamespace(inventory=lambda *_: guests)
    monkeypatch.setattr(snapshot, "find_agent", lambda _client, name: {"agent_id": name})
    assert snapshot._where(client, "100", "b", "")["guest_id"] == "guest-b"
    assert snapshot._where(client, "100", "", "a")["guest_id"] == "guest-a"
    with pytest.raises(Conflict):
        snapshot._where(client, "100", "", "")
