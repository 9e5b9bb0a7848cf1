"""Which updates are marked when data has changed in a patch that has also run the updater of an application."""

import pytest

from nanny_ops.machine.procedure.downgrade.migration import data_files, signs
from nanny_ops.machine.procedure.downgrade.migration.data_files import DataFile, Folder, Listing
from nanny_ops.machine.procedure.downgrade.record import Record
from nanny_ops.protocol.patch_report import SavedEvidence, Suspect
from tests.unit.machine.procedure.downgrade.apt_guest import AptGuest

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
