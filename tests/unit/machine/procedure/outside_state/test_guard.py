"""An unattended rollback needs proof that the data outside the snapshot is unchanged."""

from collections.abc import Sequence
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from nanny_ops.errors import ProxmoxUnreachable
from nanny_ops.machine.procedure.outside_state import files, guard, sources
from nanny_ops.machine.procedure.snapshot_record import Record
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.proxmox.bind_mounts.config import BindMount
from nanny_ops.machine.run import ProcessResult
from nanny_ops.protocol.patch_report import Protection
from tests.unit.machine.procedure.stage import Play, ended

pytestmark = pytest.mark.safeguard
DATABASE, STAMP = "/srv/app.db", "4096 100"
WAL = DATABASE + files.WAL
RECORD = Record(vmid=101, name="nanny-1", job_id="op-1", made=0)


class Guest:
    """A container with a snapshot, and a database on a bind mount."""

    def __init__(self, folder: Path) -> None:
        self.play = Play(folder)
        self.play.node.conf |= {"mp0": "/tank,mp=/srv", "unprivileged": 1}
        self.play.target.one = self._answer
        self.stamps, self.search_code = {DATABASE: STAMP, WAL: STAMP}, 0
        #: The result of stamp.sh, if it does not print ``stamps``.
        self.failure: ProcessResult | None = None
        self.context = self.play.context()
        self.context.records.add(RECORD)
        self.context.journal.note(protection=Protection(kind="snapshot", name=RECORD.name, ours=True))

    def _answer(self, argv: Sequence[str]) -> ProcessResult:
        if argv[3] == "find-state":
            return ended(self.search_code, f"{DATABASE}\n".encode())
        return self.failure or ended(0, "".join(f"{self.stamps[path]}\n" for path in argv[4:]).encode())

    def is_rollback_forbidden(self) -> list[bool]:
        """Return the decisions for the patch job itself, and for a later order."""
        record = self.context.records.named(101, RECORD.name)
        later = guard.obstacle_of_order(self.context.pve, self.context.target, record)
        return [bool(guard.obstacle(self.context)), bool(later)]


@pytest.fixture
def guest(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Guest:
    monkeypatch.setattr(sources, "note", lambda *_: {})
    return Guest(tmp_path)


@pytest.mark.parametrize("path", [DATABASE, WAL])
@pytest.mark.parametrize(
    ("before", "after", "is_forbidden"),
    [
        (STAMP, STAMP, False),
        (files.MISSING, files.MISSING, False),
        (STAMP, "4096 101", True),
        (STAMP, files.MISSING, True),
        (files.MISSING, STAMP, True),
        (STAMP, files.UNREADABLE, True),
        (files.UNREADABLE, STAMP, True),
        (files.UNREADABLE, files.UNREADABLE, True),
    ],
)
def test_a_changed_or_unreadable_database_or_write_ahead_log_forbids_the_rollback(
    guest: Guest, path: str, before: str, after: str, is_forbidden: bool
) -> None:
    guest.stamps[path] = before
    guard.note_before(guest.context)
    guest.stamps[path] = after
    assert guest.is_rollback_forbidden() == [is_forbidden] * 2


@pytest.mark.parametrize("failure", [ended(1), ended(0, b"4096 100\n")], ids=["error", "too few lines"])
def test_a_failed_second_reading_forbids_the_rollback(guest: Guest, failure: ProcessResult) -> None:
    guard.note_before(guest.context)
    guest.failure = failure
    assert guest.is_rollback_forbidden() == [True, True]


def test_a_first_reading_without_an_answer_forbids_the_rollback(guest: Guest, monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as patch:
        patch.setattr(files, "stamps_in_guest", lambda *_: {})
        guard.note_before(guest.context)
    assert guest.is_rollback_forbidden() == [True, True]


def test_an_incomplete_search_forbids_the_rollback_although_the_found_database_is_unchanged(guest: Guest) -> None:
    guest.search_code = 1
    guest.stamps["/srv"] = STAMP
    guard.note_before(guest.context)
    assert guest.is_rollback_forbidden() == [True, True]


def test_a_lost_record_forbids_the_rollback(guest: Guest) -> None:
    guard.note_before(guest.context)
    guest.context.records.remove(RECORD)
    assert guest.is_rollback_forbidden() == [True, True]


def test_a_file_that_neither_guest_nor_node_can_read_forbids_the_rollback_in_the_job(
    guest: Guest, monkeypatch: pytest.MonkeyPatch
) -> None:
    guard.note_before(guest.context)
    monkeypatch.setattr(files, "stamps_in_guest", lambda *_: {})
    del guest.play.node.conf["mp0"]
    assert guard.obstacle(guest.context)


def test_an_order_is_refused_if_the_guest_is_down_and_its_mounts_cannot_be_read(guest: Guest) -> None:
    def fail(*_: str) -> None:
        raise ProxmoxUnreachable("No answer.")

    guard.note_before(guest.context)
    guest.play.node.before = fail
    assert guard.obstacle_of_order(guest.context.pve, None, guest.context.records.named(101, RECORD.name))


@pytest.mark.parametrize(
    ("kind", "conf", "is_searched"),
    [("lxc", {"unprivileged": 1}, False), ("lxc", {"unprivileged": 0}, True), ("lxc", {}, True), ("qemu", {}, True)],
)
def test_a_guest_that_can_mount_a_share_itself_is_searched_without_a_bind_mount(
    guest: Guest, kind: str, conf: dict[str, Any], is_searched: bool
) -> None:
    guest.context.pve = Mock(**{"find.return_value.kind": kind, "api.get.return_value": conf})
    guard.note_before(guest.context)
    guest.stamps[DATABASE] = "4096 101"
    assert bool(guard.obstacle(guest.context)) is is_searched


def test_the_node_reads_a_file_below_nested_mounts_from_the_inner_mount(monkeypatch: pytest.MonkeyPatch) -> None:
    run = Mock(return_value=ended(0, b"-\n"))
    monkeypatch.setattr(files, "run", run)
    mounts = [BindMount("/tank", "/srv", is_writable=True), BindMount("/fast", "/srv/db", is_writable=True)]
    files.stamps_on_node(mounts, ["/srv/db/app.db", "/srv/dbx"])
    assert run.call_args.args[0][-2:] == ["/fast/app.db", "/tank/dbx"]


def test_an_incomplete_answer_makes_every_file_unreadable(guest: Guest) -> None:
    guest.failure = ended(0, f"{STAMP}\n".encode())
    assert files.stamps_in_guest(guest.context.target, [DATABASE, WAL]) == dict.fromkeys([DATABASE, WAL], "?")


@pytest.mark.parametrize("has_database", [True, False])
@pytest.mark.parametrize(
    "own",
    [None, Protection(kind="backup", name=RECORD.name), Protection(kind="snapshot", name="nanny-2")],
    ids=["no protection", "a backup", "a snapshot without a record"],
)
def test_a_job_that_has_noted_nothing_searches_for_state_outside_the_guests_volumes(
    guest: Guest, monkeypatch: pytest.MonkeyPatch, own: Protection | None, has_database: bool
) -> None:
    guest.context.journal.note_in_memory(protection=own)
    monkeypatch.setattr(files, "find", lambda *_: ([DATABASE] * has_database, True))
    assert guard.has_state(guest.context) is has_database


def test_a_guest_whose_mounts_cannot_be_read_does_not_count_as_having_none(guest: Guest) -> None:
    guest.play.node.before = Mock(side_effect=ProxmoxUnreachable("No answer."))
    with pytest.raises(StepFailed):
        guard.note_before(guest.context)
