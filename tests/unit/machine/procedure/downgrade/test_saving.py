"""What the script is told to save, and how far its notes are believed."""

from dataclasses import replace

import pytest

from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.procedure.downgrade import saving
from nanny_ops.machine.procedure.downgrade.record import Entry, Record
from tests.unit.machine.procedure.downgrade.apt_guest import AptGuest, Row, output
from tests.unit.protocol.test_downgrade import update

pytestmark = pytest.mark.safeguard
CHANGE = {"name": "app", "old_version": "1", "version": "2"}
SAVED = CHANGE | {"kind": "saved", "source": "app", "sha256": "forged"}
FILE = {"kind": "saved_file", "name": "app", "old_version": "1", "installed": "2"}
STATE = {"kind": "reboot", "required": False}


@pytest.mark.parametrize(
    ("plan", "job", "saves"),
    [
        (Plan(save_packages=True), {"timeout_seconds": 3000}, True),
        (Plan(save_packages=True), {"script": b"#!/bin/sh\n"}, False),
        (Plan(), {}, False),
        (Plan(), {"dry_run": True}, True),
        (Plan(), {"dry_run": True, "client": object()}, False),
        (Plan(verifies="op-1"), {"dry_run": True}, False),
    ],
)
def test_only_a_saving_patch_or_a_check_for_updates_gets_the_option(
    guest: AptGuest, plan: Plan, job: Row, saves: bool
) -> None:
    guest.play.plan, guest.job = plan, guest.job | job
    assert saving.options(guest.workflow().context) == (["--save-packages"] if saves else [])


def test_saving_gets_a_tenth_of_a_tight_storage(guest: AptGuest) -> None:
    guest.play.node.avail = 10 << 30
    guest.patch("2")
    assert f"--save-packages={1 << 20}" in guest.options[0]


@pytest.mark.parametrize(
    ("installed", "count"), [({}, 1), ({"version": "3"}, 0), ({"old_version": "0"}, 0), ({"name": "tls"}, 0)]
)
def test_a_saved_package_counts_only_if_apt_has_made_just_that_change(
    guest: AptGuest, installed: Row, count: int
) -> None:
    assert len(saving.of_run(guest.workflow().context, output([SAVED], [CHANGE | installed]))) == count


@pytest.mark.parametrize("odd", [{"sha256": "0,vim=2=="}, {"name": "-o"}, {"old_version": "../1"}, {"version": "2=1"}])
def test_a_note_with_a_word_that_would_change_the_arguments_is_ignored(guest: AptGuest, odd: Row) -> None:
    change = {key: odd.get(key, value) for key, value in CHANGE.items()}
    assert saving.of_run(guest.workflow().context, output([SAVED | odd], [change])) == []


@pytest.mark.parametrize("origin", ["distribution", "backport", "other_release", "unknown"])
def test_a_new_version_of_any_origin_but_the_distribution_is_a_vendors_release(guest: AptGuest, origin: str) -> None:
    (entry,) = saving.of_run(guest.workflow().context, output([SAVED | {"origin": origin}], [CHANGE]))
    assert entry.update.is_vendor_release is (origin != "distribution")


def test_an_update_dates_from_the_start_of_its_job_and_begins_with_an_upgrade(guest: AptGuest) -> None:
    context, added = guest.workflow().context, {"name": "added", "old_version": ""}
    context.journal.note(began="2026-11-01T02:00:00Z")
    (entry,) = saving.of_run(context, output([SAVED | added, SAVED], [CHANGE | added, CHANGE]))
    assert [one.name for one in entry.update.packages] == ["app", "added"]
    assert entry.update.installed_at == "2026-11-01T02:00:00Z"


def test_the_notes_of_a_job_that_does_not_save_leave_the_record_as_it_is(guest: AptGuest) -> None:
    guest.patch("2")
    context = replace(guest.workflow().context, plan=Plan())
    saving.remember(context, output([SAVED], [CHANGE]))
    assert [entry.checksums for entry in Record.of(context).read()] == [{"app": "app1"}]


@pytest.mark.parametrize(
    ("stdout", "job", "not_saved"),
    [
        pytest.param(output([FILE]), {}, [""], id="its file is there"),
        pytest.param(output([FILE | {"old_version": "0"}]), {}, ["gone"], id="only that of another version"),
        pytest.param(output([FILE | {"name": "tls"}]), {}, ["gone"], id="only that of another package"),
        pytest.param(output([FILE | {"installed": "3"}]), {}, [], id="updated by hand"),
        pytest.param(output([STATE, CHANGE | {"kind": "left"}]), {}, [], id="left out"),
        pytest.param(output([STATE], [CHANGE]), {"dry_run": True}, [], id="pending again"),
        pytest.param(output([STATE], [CHANGE]), {}, ["gone"], id="installed again"),
        pytest.param(output([{"kind": "inventory"}]), {}, ["gone"], id="only an inventory"),
        pytest.param(output(), {}, None, id="no state"),
        pytest.param(output([FILE]), {"script": b"#!/bin/sh\n"}, None, id="another script"),
    ],
)
def test_a_recorded_update_is_listed_by_the_versions_and_files_that_the_guest_has(
    guest: AptGuest, stdout: bytes, job: Row, not_saved: list[str] | None
) -> None:
    guest.patch("2")
    guest.job |= job
    found = saving.recent_updates(guest.workflow().context, stdout)
    assert (found and [one.packages[0].not_saved for one in found]) == not_saved


def test_an_update_without_files_or_a_known_system_is_listed_as_it_is_until_it_expires(guest: AptGuest) -> None:
    context, recent = guest.workflow().context, update("app=1=2=no_room", "added==2")
    Record.of(context).add([Entry(update=recent)], context.now())
    stdout = output([STATE, {"kind": "profile", "stage": "before", "rows": ["end a"]}])
    guest.play.time.now = recent.expires_at().timestamp() - 1
    assert saving.recent_updates(context, stdout) == [recent]
    guest.play.time.now += 1
    assert saving.recent_updates(context, stdout) == []
