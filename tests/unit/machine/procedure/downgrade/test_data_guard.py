"""Every downgrade looks for signs of a migration, keeps the data, and compares it afterwards."""

from collections.abc import Callable
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.procedure.downgrade import data_guard
from nanny_ops.machine.procedure.downgrade.migration import data_copy, data_files, signs
from nanny_ops.machine.procedure.downgrade.migration.data_files import DataFile, Folder, Listing
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.kept_state import patch_job
from nanny_ops.machine.procedure.outside_state import files, guard
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.targets.script_run import RunResult
from nanny_ops.protocol.downgrade import Downgrade, RecentUpdate
from nanny_ops.protocol.kept_state import KeptState
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch_report import Protection
from nanny_ops.protocol.remedies import DataCheck
from tests.unit.machine.procedure.downgrade.apt_guest import AptGuest
from tests.unit.machine.procedure.downgrade.job_state import kept, with_job
from tests.unit.machine.procedure.stage import UNIT, Play, ended
from tests.unit.protocol.test_downgrade import update

pytestmark = pytest.mark.safeguard
DAY, DB = 86_400, "/var/lib/app/db"
FILE = DataFile(inode=1, size=100, is_active=True, is_written_in_place=True, is_text=True, magic="m", first_line="1")
STEP = {"is_search_step": True, "search_id": "s1"}
Way = Callable[[AptGuest], RunResult]
#: Each follows the patch to version 2.
REQUESTS: dict[str, Way] = {
    "named": lambda guest: guest.downgrade("prefer-snapshot"),
    "search": lambda guest: guest.downgrade("prefer-snapshot", **STEP),
    "automatic search": lambda guest: guest.downgrade(is_unattended=True, **STEP),
}
requests = pytest.mark.parametrize("way", REQUESTS.values(), ids=REQUESTS)
all_ways = pytest.mark.parametrize(
    "way",
    [*REQUESTS.values(), lambda guest: guest.patch("3", probes=[UNIT], protect="prefer-snapshot")],
    ids=[*REQUESTS, "automatic"],
)


class Data:
    """The one data file of app, and what each run of the script does to it."""

    def __init__(self, guest: AptGuest, monkeypatch: pytest.MonkeyPatch) -> None:
        self.files, self.started, self.can_copy = {DB: FILE}, 1000, True
        self.after_update: DataFile | None = None
        self.after_downgrade: DataFile | None = None
        self.commands: list[str] = []
        self._guest, answer = guest, guest.play.target.one
        monkeypatch.setattr(data_files, "read", self._read)
        monkeypatch.setattr(files, "find", lambda *_arguments: ([], True))
        guest.on_script = self._run_script

        def one(argv: list[str]) -> object:
            name = "".join(argv[3:4])
            self.commands.append(name)
            return ended(3) if name == "data-copy" and not self.can_copy else answer(argv)

        guest.play.target.one = one

    def _read(self, _context: JobContext) -> Listing:
        return {"/var/lib/app": Folder(programs=["app"], started=self.started, files=dict(self.files))}

    def _run_script(self) -> None:
        is_downgrade = any(option.startswith("--downgrade=") for option in self._guest.options[-1])
        self.files[DB] = (self.after_downgrade if is_downgrade else self.after_update) or self.files[DB]


@pytest.fixture
def data(guest: AptGuest, monkeypatch: pytest.MonkeyPatch) -> Data:
    return Data(guest, monkeypatch)


@requests
def test_a_conversion_in_a_successful_patch_forbids_the_downgrade(guest: AptGuest, data: Data, way: Way) -> None:
    data.after_update = replace(FILE, inode=2, first_line="2")
    assert guest.patch("2").outcome == "ok"
    assert DB in guest.report.recent_updates[0].migration
    assert (way(guest).outcome, guest.version, guest.report.kept_states) == ("refused", "2", [])


def test_a_migration_that_a_successful_installation_reports_forbids_the_downgrade(guest: AptGuest) -> None:
    install = guest._install

    def loudly(options: list[str], version: str) -> RunResult:
        result = install(options, version)
        return replace(result, done=ended(0, b"Setting up app (2) ...\nMigrating the database\n" + result.done.stdout))

    guest._install = loudly
    guest.patch("2")
    result = guest.downgrade()
    assert (result.outcome, "--allow-vendor" in result.reason) == ("refused", True)
    assert guest.downgrade(allow_vendor=True).outcome == "ok"


@requests
@pytest.mark.parametrize("field", ["schema", "version"])
@pytest.mark.parametrize("has_further_patch", [False, True])
def test_a_conversion_at_a_later_start_forbids_the_downgrade(
    guest: AptGuest, data: Data, way: Way, field: str, has_further_patch: bool
) -> None:
    data.files[DB] = replace(FILE, **{field: "1"})
    guest.patch("2")
    guest.play.time.now += 3 * DAY
    data.files[DB], data.started = replace(FILE, **{field: "2"}), 9000
    if has_further_patch:
        guest.patch("2")
    assert (way(guest).outcome, guest.version) == ("refused", "2")


@requests
@pytest.mark.parametrize(
    ("later", "started"),
    [
        pytest.param(replace(FILE, schema="1", inode=7, size=9, magic="x", first_line="x"), 9000, id="rewritten"),
        pytest.param(replace(FILE, schema="2"), 1001, id="vacuumed by the running service"),
    ],
)
def test_the_ordinary_work_of_some_days_forbids_no_downgrade(
    guest: AptGuest, data: Data, way: Way, later: DataFile, started: int
) -> None:
    data.files = {DB: replace(FILE, schema="1", size=5), "/var/lib/app/upload": DataFile(inode=3, size=50)}
    guest.patch("2")
    guest.play.time.now += 3 * DAY
    data.files, data.started = {DB: later, "/var/lib/app/queue": replace(FILE, inode=4)}, started
    run_script = guest.on_script
    guest.on_script = lambda: (run_script(), data.files.pop("/var/lib/app/queue"))  # the service works again
    assert (way(guest).outcome, guest.version) == ("ok", "1")
    assert [(one.before, one.is_last_copy) for one in guest.report.kept_states] == [("downgrade", False)]


@all_ways
def test_destroyed_data_fails_the_task_and_its_kept_state_is_a_last_copy(guest: AptGuest, data: Data, way: Way) -> None:
    guest.patch("2")
    data.after_downgrade = replace(FILE, size=9)
    result = way(guest)
    (kept,) = (one for one in guest.report.kept_states if one.is_last_copy)
    assert (result.outcome in ("rolled_back", "partial"), kept.before) == (True, "downgrade")
    assert kept.name in result.reason
    assert (guest.report.data_check or guest.report.remedies).destroyed_files == [DB]


def test_a_downgrade_that_has_destroyed_data_is_rolled_back_and_not_repeated(guest: AptGuest, data: Data) -> None:
    guest.patch("2")
    data.after_downgrade = replace(FILE, size=9)
    assert (guest.downgrade("prefer-snapshot").outcome, guest.version) == ("rolled_back", "2")
    assert guest.downgrade("prefer-snapshot").outcome == "refused"


@all_ways
@pytest.mark.parametrize(("size", "folder"), [(100, "nanny-saved-packages"), (9, "nanny-last-copies")])
def test_a_guest_without_a_kept_state_gets_a_copy_that_expires_only_if_the_data_is_whole(
    guest: AptGuest, data: Data, way: Way, size: int, folder: str
) -> None:
    guest.play.api = False
    guest.patch("2")
    data.after_downgrade = replace(FILE, size=size)
    result = way(guest)
    copy = (guest.report.data_check or guest.report.remedies).data_copy
    assert copy.startswith(f"/var/cache/{folder}/")
    assert (result.outcome == "ok", copy in result.reason) == (size == 100, size != 100)


@all_ways
def test_a_guest_without_a_kept_state_or_a_copy_is_not_downgraded(guest: AptGuest, data: Data, way: Way) -> None:
    guest.play.api = data.can_copy = False
    guest.patch("2")
    result = way(guest)
    assert not any(option.startswith("--downgrade=") for options in guest.options for option in options)
    assert (result.outcome in ("unprotected", "unhealthy"), "add a backup storage" in result.reason) == (True, True)
    assert ("/var/lib/app" in result.reason, guest.report.data_check) == (True, None)


def test_a_copy_of_the_folders_is_not_enough_for_a_vendors_release(guest: AptGuest, data: Data) -> None:
    guest.play.api, guest.origin = False, "vendor"
    guest.patch("2")
    assert (guest.downgrade(allow_vendor=True).outcome, "data-copy" in data.commands) == ("unprotected", False)


@requests
def test_data_outside_the_kept_state_needs_a_copy_too(
    guest: AptGuest, data: Data, way: Way, monkeypatch: pytest.MonkeyPatch
) -> None:
    guest.patch("2")
    data.can_copy = False
    monkeypatch.setattr(files, "find", lambda *_arguments: ([DB], True))
    assert (way(guest).outcome, guest.version) == ("unprotected", "2")


def test_a_step_of_a_search_sees_a_loss_that_follows_the_start_of_the_service(guest: AptGuest, data: Data) -> None:
    guest.patch("2")
    began, read = guest.play.time.now, data._read

    def late(context: JobContext) -> Listing:
        if guest.version == "1" and guest.play.time.now >= began + 8:
            data.files[DB] = replace(FILE, size=9)
        return read(context)

    with pytest.MonkeyPatch.context() as patched:
        patched.setattr(data_files, "read", late)
        assert guest.downgrade(**STEP).outcome == "partial"


PLAIN, VENDORS = update("tls=1=2"), update("db=1=2", is_vendors=True)
IMAGE, MIGRATED = update("image:db=1=2"), update("db=1=2", migration="A sign.")
NAMED, SEARCH = Downgrade(packages=["app"]), Downgrade(packages=["app"], **STEP)
OWN_BACKUP = Protection(kind="backup", ours=True)


@pytest.mark.parametrize(
    ("second", "order", "own", "possible", "made"),
    [
        (PLAIN, NAMED, None, "backup copy", "backup"),
        (PLAIN, NAMED, None, "copy", "copy"),
        (PLAIN, NAMED, None, "", ""),
        (PLAIN, SEARCH, None, "snapshot copy", "snapshot"),
        (PLAIN, SEARCH, None, "backup copy", "copy"),
        (PLAIN, SEARCH, None, "backup", "backup"),
        (PLAIN, NAMED, OWN_BACKUP, "backup copy", "copy"),
        (VENDORS, SEARCH, None, "backup copy", "backup"),
        (VENDORS, NAMED, None, "copy", ""),
        (MIGRATED, NAMED, None, "copy", ""),
        (VENDORS, NAMED, OWN_BACKUP, "copy", "copy"),
        (VENDORS, NAMED, Protection(kind="backup"), "copy", ""),
        (VENDORS, NAMED, Protection(kind="snapshot", ours=True), "copy", ""),
        (VENDORS, None, OWN_BACKUP, "copy", ""),  # the backup of a patch lacks the data since then
        (IMAGE, NAMED, OWN_BACKUP, "copy", ""),
    ],
)
def test_a_copy_replaces_the_kept_state_only_if_it_or_the_orders_own_backup_has_the_data_of_every_update(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    second: RecentUpdate,
    order: Downgrade | None,
    own: Protection | None,
    possible: str,
    made: str,
) -> None:
    def make(way: str) -> str:
        if way not in possible.split():
            raise StepFailed(Outcome.UNPROTECTED, "No way.")
        ways.add(way)
        return way

    def keep(_context: JobContext, *, may_back_up: bool = True) -> KeptState:
        return kept("downgrade", make("backup" if may_back_up and "snapshot" not in possible else "snapshot"))

    context, ways = Play(tmp_path, Plan(downgrade=order)).context(), set[str]()
    context.journal.note_in_memory(protection=own)
    monkeypatch.setattr(patch_job, "keep_before_downgrade", keep)
    monkeypatch.setattr(data_copy, "make", lambda *_: make("copy"))
    monkeypatch.setattr(signs, "folders_of", lambda *_: {"/var/lib/app": Folder()})
    monkeypatch.setattr(guard, "has_state", lambda _: False)
    with nullcontext() if made else pytest.raises(StepFailed):
        data_guard.keep(context, [update("app=1=2"), second])
    assert (ways, context.journal.facts.data_check.is_data_unread) == (set(made.split()), True)


@pytest.mark.parametrize("error", [None, OSError("It is full.")])
def test_a_loss_is_reported_for_each_owner_and_keeps_the_copies_from_before_the_downgrade(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, error: OSError | None
) -> None:
    context, found = Play(tmp_path).context(), signs.Comparison(True, destroyed=[DB], owners=["tls", "db"])
    states = [kept("rollback"), kept("downgrade")]
    context.journal.note_in_memory(kept_states=states, data_check=DataCheck(data_copy="/saved/.data-1"))
    monkeypatch.setattr(signs, "after_downgrade", lambda *_: found)
    monkeypatch.setattr(signs, "mark", mark := Mock(side_effect=error))
    assert list(data_guard.compare(context, [PLAIN, VENDORS])) == list(mark.call_args.args[2]) == ["tls", "db"]
    assert [one.is_last_copy for one in context.journal.facts.kept_states] == [False, True]
    assert context.journal.facts.data_check.data_copy == f"{data_copy.LAST_COPIES}/.data-1"


def test_all_data_folders_are_copied(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(signs, "folders_of", lambda *_: {"/var/lib/tls": Folder(), "/srv": Folder()})
    monkeypatch.setattr(data_copy, "query", query := Mock(wraps=data_copy.query))
    data_guard.keep(Play(tmp_path, api=False).context(), [PLAIN])
    assert query.call_args.args[1] == ["/var/lib/tls", "/srv"]


@pytest.mark.parametrize("code", [1, data_copy.TOO_LARGE, None])
def test_a_copy_or_a_move_that_has_not_succeeded_does_not_count(tmp_path: Path, code: int | None) -> None:
    context = (play := Play(tmp_path)).context()
    play.target.one = lambda _argv: ended(code)
    with pytest.raises(StepFailed):
        data_copy.make(context, ["/srv"])
    assert data_copy.preserve(context, "/saved/.data-1") == "/saved/.data-1"


def test_a_copy_has_the_name_of_its_own_job_and_shares_its_prefix_only_within_a_search(tmp_path: Path) -> None:
    def copy(job_id: str, search_id: str) -> str:
        plan = Plan(downgrade=replace(SEARCH, search_id=search_id))
        return data_copy.make(replace(with_job(context, job_id=job_id), plan=plan), ["/srv"])

    context = Play(tmp_path).context()
    copies = [copy("a", "s1"), copy("b", "s1"), copy("c", "s2"), copy("d", ""), copy("e", "")]
    assert (len(set(copies)), len({one.partition("+")[0] for one in copies})) == (5, 4)
