"""What a person is told of snapshots, and which ages may be typed."""

from contextlib import nullcontext
from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
import typer
from typer.testing import CliRunner

from nanny_ops.cli.operator import main
from nanny_ops.cli.operator.fleet import snapshot
from nanny_ops.cli.operator.fleet.snapshot import _print_pruning, summary
from nanny_ops.errors import Conflict, NotFound, SettingsError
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


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("name", "options", "reply", "error", "is_placed"),
    [
        ("web1", {}, "yes", None, True),
        ("web1", {"yes": True}, "no", None, True),
        ("web1", {}, "no", typer.Exit, False),
        ("web1", {"yes": True, "dry_run": True}, "yes", None, False),
        ("web1", {"yes": True}, "refused", Conflict, False),
        ("db1", {}, "yes", NotFound, False),
        (" ", {}, "yes", SettingsError, False),
    ],
)
def test_a_confirmed_rollback_goes_to_the_newest_snapshot_that_a_task_made_and_that_is_not_gone(
    monkeypatch: pytest.MonkeyPatch, name: str, options: dict, reply: str, error: type | None, is_placed: bool
) -> None:
    unusable = [replace(ROW, id="foreign", operation_id=None), replace(ROW, id="gone", there=False)]
    rows = {("web1", "snapshot"): [*unusable, ROW, replace(ROW, id="older")], ("db1", "snapshot"): unusable}
    preview = Mock(refusal="It is locked." if reply == "refused" else "")
    client = Mock(snapshots=lambda _, guest_id, kind: rows[guest_id, kind], preview_rollback=lambda _: preview)
    monkeypatch.setattr(snapshot, "connect", lambda: nullcontext(client))
    monkeypatch.setattr(snapshot, "_where", lambda _client, guest, *_: {"guest_id": guest})
    monkeypatch.setattr(snapshot, "_describe_rollback", lambda _: [])
    monkeypatch.setattr(snapshot.prompt, "confirm", lambda _: reply == "yes")
    with pytest.raises(error) if error else nullcontext():
        snapshot.roll_back(name, watch=False, **options)
    assert [call.args[0] for call in client.roll_back.call_args_list] == [ROW.id] * is_placed


@pytest.mark.safeguard
@pytest.mark.parametrize("dry_run", [False, True])
def test_a_removal_is_requested_with_its_place_and_its_limits(monkeypatch: pytest.MonkeyPatch, dry_run: bool) -> None:
    client = Mock(prune=Mock(return_value=Mock(orders=[], spared=[])))
    monkeypatch.setattr(snapshot, "connect", lambda: nullcontext(client))
    monkeypatch.setattr(snapshot, "_where", lambda _client, guest, *_: {"guest_id": guest, "agent_id": ""})
    monkeypatch.setattr(snapshot, "_print_pruning", Mock())
    line = "snapshot prune --guest web1 --older-than 48h --keep 2" + " --dry-run" * dry_run
    assert CliRunner().invoke(main.app, line).exit_code == 0
    client.prune.assert_called_once_with({"guest_id": "web1", "older_than_hours": 48, "keep": 2, "dry": dry_run})
