"""Which updates are marked when data has changed, and which data counts as destroyed by their downgrade."""

from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.procedure.downgrade.migration import data_files, signs
from nanny_ops.machine.procedure.downgrade.migration.data_files import DataFile, Folder, Listing
from nanny_ops.machine.procedure.downgrade.record import Record
from nanny_ops.protocol.downgrade import Downgrade
from nanny_ops.protocol.patch_report import SavedEvidence, Suspect
from tests.unit.machine.procedure.downgrade.apt_guest import AptGuest
from tests.unit.machine.procedure.downgrade.job_state import entry_of, store, stored, with_job
from tests.unit.machine.procedure.stage import Play

pytestmark = pytest.mark.safeguard


@pytest.mark.parametrize(
    ("path", "programs", "suspects", "marked"),
    [
        ("/opt/notes", [], ["app:notes", "tls-lib"], []),
        ("/opt/notes", ["notes", "python3"], ["app:notes"], []),
        ("/opt/notes", ["python3"], ["tls-lib", "app:notes"], ["tls"]),  # a library may convert the data
        ("/opt/notes", ["mysqld"], ["app:notes"], ["app", "tls"]),  # another program keeps its data there
        ("/opt/notes", ["tlsd"], ["app:notes"], ["tls"]),
        ("/opt/shop", [], ["app:notes"], ["app", "tls"]),
        ("/opt/notes", [], [], ["app", "tls"]),
    ],
)
def test_only_the_own_folder_of_the_main_suspect_is_no_sign_against_packages(
    guest: AptGuest,
    monkeypatch: pytest.MonkeyPatch,
    path: str,
    programs: list[str],
    suspects: list[str],
    marked: list[str],
) -> None:
    def listing(schema: str) -> Listing:
        return {path: Folder(programs=programs, files={f"{path}/db": DataFile(inode=1, size=4096, schema=schema)})}

    guest.versions["tls-lib"] = "1"
    guest.patch("2")
    context = guest.workflow().context
    context.remember(suspects=[Suspect(name=name, version="2", why="named") for name in suspects])
    monkeypatch.setattr(data_files, "read", lambda _context: listing("1"))
    signs.note_before(context)
    monkeypatch.setattr(data_files, "read", lambda _context: listing("2"))
    signs.record(context, context.job.job_id, b"")
    updates = [entry.update for entry in Record.of(context).read()]
    assert sorted(one.source for one in updates if one.migration) == marked
    assert list(signs.folders_of(context, updates)) == [path]  # it is compared after a downgrade in any case


def test_a_migration_is_found_in_any_line_of_any_log() -> None:
    quiet = SavedEvidence(subject="web.service", kind="log", text="Started\nNo migrations to apply, not migrating")
    page = SavedEvidence(subject="/", kind="page", text="We are migrating")
    loud = SavedEvidence(subject="db.service", kind="log", text=f"{quiet.text}\nUpgrading the schema")
    assert signs.logged([page, quiet]) == ""
    assert signs.logged([page, quiet, loud]) == 'The log of db.service says: "Upgrading the schema"'


def test_a_conversion_is_found_in_a_later_folder(guest: AptGuest, monkeypatch: pytest.MonkeyPatch) -> None:
    def listing(schema: str) -> Listing:
        schemas = {"/var/lib/app": "1", "/var/lib/tls": schema}
        return {
            path: Folder(files={f"{path}/db": DataFile(inode=1, size=9, schema=its)}) for path, its in schemas.items()
        }

    guest.versions["tls-lib"] = "1"
    guest.patch("2")
    context = guest.workflow().context
    monkeypatch.setattr(data_files, "read", lambda _context: listing("1"))
    signs.note_before(context)
    monkeypatch.setattr(data_files, "read", lambda _context: listing("2"))
    signs.record(context, context.job.job_id, b"")
    assert [entry.update.source for entry in Record.of(context).read() if entry.update.migration] == ["tls"]


def data(size: int = 100, schema: str = "1", path: str = "/var/lib/app") -> Listing:
    """Return a folder with one idle file, after the unchanged folder of another program."""
    folders = {"/var/lib/other": (100, "1"), path: (size, schema)}
    return {
        one: Folder(files={f"{one}/db": DataFile(inode=1, size=its[0], schema=its[1])}) for one, its in folders.items()
    }


WHOLE, CONVERTED, VANISHED = data(), data(schema="2"), data(path="/var/lib/other")


class Job:
    """A patch of app and tls; ``listing`` is what its guest has now."""

    def __init__(self, folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.context = Play(folder, Plan(save_packages=True)).context()
        self.listing: Listing | None = WHOLE
        self.updates = [entry_of("tls").update, entry_of("app").update]
        monkeypatch.setattr(data_files, "read", lambda _context: self.listing)
        store(self.context, entry_of("tls"), entry_of("app"))

    @property
    def marked(self) -> list[str]:
        return [f"{one.update.source} {one.update.patch_id}" for one in stored(self.context) if one.update.migration]


@pytest.fixture
def job(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Job:
    return Job(tmp_path, monkeypatch)


@pytest.mark.parametrize("has_failed", [True, False])
@pytest.mark.parametrize(
    ("after", "marked"),
    [(WHOLE, []), (CONVERTED, ["app op-1"]), (VANISHED, ["app op-1"]), ({}, ["app op-1"]), (None, [])],
    ids=["whole", "converted", "vanished", "all vanished", "unread"],
)
def test_a_folder_that_a_patch_has_converted_or_removed_marks_only_the_update_of_that_patch(
    job: Job, has_failed: bool, after: Listing | None, marked: list[str]
) -> None:
    store(job.context, *stored(job.context), entry_of("app", "op-0"))
    signs.note_before(job.context)
    job.listing = after
    if has_failed:
        signs.record(job.context, "op-1", b"")
    else:
        signs.after_patch(job.context, b"")
    assert job.marked == marked


@pytest.mark.parametrize(
    ("after", "is_complete", "owners"),
    [(WHOLE, True, []), (data(9), True, ["app"]), (VANISHED, True, ["app"]), ({}, True, ["app"]), (None, False, [])],
    ids=["whole", "smaller", "vanished", "all vanished", "unread"],
)
def test_a_folder_that_a_downgrade_has_emptied_or_removed_counts_as_destroyed(
    job: Job, after: Listing | None, is_complete: bool, owners: list[str]
) -> None:
    signs.note_before(job.context)
    signs.before_downgrade(job.context)
    job.listing = after
    found = signs.after_downgrade(job.context, job.updates)
    assert (found.is_complete, found.owners) == (is_complete, owners)
    assert found.destroyed == ["/var/lib/app/db"] * len(owners)


@pytest.mark.parametrize("first", [None, VANISHED], ids=["no list", "no such folder"])
def test_a_loss_is_found_also_in_a_folder_that_was_not_listed_before_the_patch(job: Job, first: Listing | None) -> None:
    for job.listing, look in ((first, signs.note_before), (WHOLE, signs.before_downgrade)):
        look(job.context)
    job.listing = data(9)
    found = signs.after_downgrade(job.context, job.updates)
    assert (found.is_complete, found.owners) == (first is not None, ["app"])


@pytest.mark.parametrize(("oldest", "owners"), [(data(9), []), (None, ["app"])])
def test_a_downgrade_of_several_patches_compares_with_the_first_list_that_exists(
    job: Job, oldest: Listing | None, owners: list[str]
) -> None:
    earlier = entry_of("vim", "op-0", installed_at="2027-01-01T02:00Z")
    store(job.context, earlier)
    for job.listing, job_id in ((oldest, "op-0"), (WHOLE, "op-1")):
        signs.note_before(with_job(job.context, job_id=job_id))
    signs.before_downgrade(job.context)
    job.listing = data(9)
    found = signs.after_downgrade(job.context, [*job.updates, earlier.update])
    assert (found.is_complete, found.owners) == (True, owners)


@pytest.mark.parametrize("vmid", [10, 102])
def test_the_patch_of_another_guest_neither_replaces_nor_removes_the_lists(job: Job, vmid: int) -> None:
    signs.note_before(job.context)
    job.listing = CONVERTED
    signs.note_before(with_job(job.context, vmid=vmid))
    signs.before_downgrade(job.context)
    assert (job.marked, signs.after_downgrade(job.context, job.updates).is_complete) == (["app op-1"], True)


def test_a_conversion_is_found_after_a_look_that_has_failed(job: Job) -> None:
    for job.listing in (WHOLE, None, CONVERTED):
        signs.before_downgrade(job.context)
    assert job.marked == ["app op-1"]


def test_a_conversion_is_found_again_if_its_sign_could_not_be_recorded(
    job: Job, monkeypatch: pytest.MonkeyPatch
) -> None:
    signs.note_before(job.context)
    job.listing = CONVERTED
    with monkeypatch.context() as full:
        full.setattr(signs, "mark", Mock(side_effect=OSError("It is full.")))
        signs.before_downgrade(job.context)
    signs.before_downgrade(job.context)
    assert job.marked == ["app op-1"]


def test_a_sign_stays_when_a_later_look_finds_nothing(job: Job) -> None:
    for job.listing in (WHOLE, CONVERTED, CONVERTED):
        signs.before_downgrade(job.context)
    assert job.marked == ["app op-1"]


def test_a_conversion_is_no_sign_against_an_update_that_is_downgraded(job: Job) -> None:
    store(job.context, entry_of("app", is_downgraded=True), entry_of("app", "op-0"))
    for job.listing in (WHOLE, CONVERTED):
        signs.before_downgrade(job.context)
    assert job.marked == []


def step(search_id: str, packages: str = "", restore: str = "") -> Downgrade:
    return Downgrade(packages=packages.split(), restore=restore.split(), is_search_step=True, search_id=search_id)


@pytest.mark.parametrize(
    ("steps", "is_marked"),
    [
        pytest.param([step("s1", restore="app")], True, id="reinstalled"),
        pytest.param([step("s1", restore="app"), step("s1", restore="tls")], True, id="by an earlier step"),
        pytest.param([step("s1", restore="app"), step("s1", "app")], False, id="downgraded again"),
        pytest.param([step("s1", restore="tls")], False, id="another update"),
        pytest.param([step("s0", restore="app")], False, id="by another search"),
        pytest.param([step("s0", restore="app"), step("s1", restore="tls")], False, id="by an earlier search"),
    ],
)
def test_a_removed_file_is_a_sign_only_against_an_update_that_this_search_has_reinstalled(
    job: Job, steps: list[Downgrade], is_marked: bool
) -> None:
    signs.note_before(job.context)
    for one in steps:
        signs.note_step(job.context, one)
    job.listing = VANISHED
    signs.before_downgrade(replace(job.context, plan=Plan(downgrade=step("s1", "app"))))
    assert job.marked == ["app op-1"] * is_marked


@pytest.mark.parametrize(
    ("fields", "facts", "is_marked"),
    [
        ({}, {}, True),
        ({}, {"out_of_sight": "It has moved."}, True),
        ({"job_id": "op-2"}, {}, False),
        ({"dry_run": True}, {}, False),
        ({}, {"rolled_back": True}, False),
        ({}, {"downgrade_runs": 1}, False),
    ],
)
def test_a_reported_migration_marks_only_an_update_that_this_patch_has_installed_and_kept(
    job: Job, fields: dict[str, Any], facts: dict[str, Any], is_marked: bool
) -> None:
    job.context.journal.note_in_memory(**facts)
    signs.after_patch(with_job(job.context, **fields), b"Setting up app (2) ...\nMigrating the database\n")
    assert job.marked == ["app op-1"] * is_marked


@pytest.mark.parametrize(
    ("suspects", "stdout", "marked"),
    [
        (["app", "tls"], b"", ["app op-1"]),
        (["vim"], b"", ["tls op-1", "app op-1"]),
        ([], b"", ["tls op-1", "app op-1"]),
        (["app"], b"Setting up tls (2) ...\nMigrating the database\n", ["tls op-1", "app op-1"]),
    ],
)
def test_a_logged_migration_marks_the_main_suspect_or_else_all_updates_of_the_patch(
    job: Job, suspects: list[str], stdout: bytes, marked: list[str]
) -> None:
    store(job.context, entry_of("vim", "op-0"))
    log = SavedEvidence(subject="web.service", kind="log", text="Upgrading the schema")
    job.context.journal.note_in_memory(evidence=[log], suspects=[Suspect(name=name) for name in suspects])
    signs.record(job.context, "op-1", stdout)
    assert job.marked == marked


@pytest.mark.parametrize(
    ("lines", "packages"),
    [
        ("Setting up app (2)|Setting up db (2)|Migrating the database", ["db"]),
        ("Setting up app (2)|Converting tables|Setting up db (2)|Migrating the database", ["app", "db"]),
        ("Setting up app (2)|Processing triggers for man-db|Migrating the database", []),
        ("Setting up app (2)|Migrating the settings", []),
        ("Setting up app (2)|Not migrating the database", []),
        ("Migrating the database", []),
    ],
)
def test_a_line_of_an_installation_counts_only_for_its_own_package_and_only_about_data(
    lines: str, packages: list[str]
) -> None:
    assert list(signs.printed(lines.replace("|", "\n").encode())) == packages


@pytest.mark.parametrize(
    ("path", "programs", "evidence", "is_protected"),
    [
        ("/var/lib/app", [], "log", True),
        ("/srv/shop", [], "log", True),
        ("/var/lib/shop", [], "log", False),
        ("/var/lib/shop", [], "status", True),
        ("/var/lib/shop", ["cron", "appd"], "log", True),
    ],
)
def test_a_folder_belongs_to_a_downgrade_by_its_name_its_place_or_a_program_that_has_crashed_since(
    job: Job, path: str, programs: list[str], evidence: str, is_protected: bool
) -> None:
    subjects = {"mail.service": "status", "shop.service": evidence}
    job.context.journal.note_in_memory(evidence=[SavedEvidence(subject=one, kind=its) for one, its in subjects.items()])
    job.listing = {path: replace(data(path=path)[path], programs=programs)}
    signs.note_before(job.context)
    job.listing = data(path=path)
    signs.before_downgrade(job.context)
    assert list(signs.folders_of(job.context, job.updates)) == [path] * is_protected
