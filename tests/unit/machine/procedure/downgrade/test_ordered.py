"""The node's own record has the last word on a downgrade."""

from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.procedure.downgrade import data_guard, ordered, reporting, saving
from nanny_ops.machine.procedure.downgrade.migration import signs
from nanny_ops.machine.procedure.downgrade.record import FOLDER, Entry
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.run import ProcessResult
from nanny_ops.machine.targets.script_run import RunResult
from nanny_ops.protocol.downgrade import Downgrade
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch import PackageChange
from tests.unit.machine.procedure.downgrade.apt_guest import FAILED, REFUSED, AptGuest, output
from tests.unit.machine.procedure.downgrade.job_state import entry_of, store, with_job
from tests.unit.machine.procedure.stage import ended

pytestmark = pytest.mark.safeguard
DAY = 86_400


def test_a_package_that_was_updated_twice_goes_back_one_step_only(guest: AptGuest) -> None:
    guest.patch("2")
    guest.patch("3")
    assert guest.downgrade().outcome == "ok"
    assert guest.report.recent_updates == []
    assert guest.downgrade().outcome == "refused"
    assert guest.version == "2"


@pytest.mark.parametrize(("seconds", "version"), [(14 * DAY - 60, "1"), (14 * DAY + 60, "2")])
def test_an_update_goes_back_for_14_days_by_the_clock_of_the_node(guest: AptGuest, seconds: int, version: str) -> None:
    guest.patch("2")
    guest.play.time.now += seconds
    guest.downgrade()
    assert guest.version == version


def test_a_version_that_the_record_lacks_is_refused_before_any_snapshot(guest: AptGuest) -> None:
    guest.patch("2")
    guest.patch("3", save_packages=False)
    assert guest.downgrade("require-snapshot").outcome == "refused"
    assert "protect" not in [step.name for step in guest.report.steps]


def test_an_order_that_names_its_patch_takes_no_later_update_back(guest: AptGuest) -> None:
    guest.patch("2")
    guest.patch("3")
    assert guest.downgrade(patch_ids=["op-1"]).outcome == "refused"
    assert guest.downgrade(patch_ids=["op-2"]).outcome == "ok"


def test_after_the_rollback_of_a_patch_the_update_before_it_can_go_back(guest: AptGuest) -> None:
    guest.patch("2")
    guest.patch("3")
    guest.play.node.disk["app"] = "2"
    guest.downgrade()
    assert guest.version == "1"


def test_an_update_that_is_installed_again_can_go_back_again(guest: AptGuest) -> None:
    for _ in range(2):
        guest.patch("2")
        assert len(guest.report.recent_updates) == 1
        assert guest.downgrade().outcome == "ok"


@pytest.mark.parametrize(
    ("allow_vendor", "protect", "outcome"),
    [(False, "require-snapshot", "refused"), (True, "none", "ok"), (True, "require-snapshot", "ok")],
)
def test_a_vendors_release_needs_the_option_and_gets_a_kept_state(
    guest: AptGuest, allow_vendor: bool, protect: str, outcome: str
) -> None:
    guest.origin = "vendor"
    guest.patch("2")
    assert guest.downgrade(protect, allow_vendor=allow_vendor).outcome == outcome
    assert len(guest.report.kept_states) == (outcome == "ok")
    assert guest.version == ("1" if outcome == "ok" else "2")


@pytest.mark.parametrize(
    ("vmid", "origin", "allow_vendor", "outcome"),
    [
        (None, "proxmox", False, "ok"),
        (None, "vendor", False, "refused"),
        (None, "vendor", True, "ok"),
        (101, "proxmox", False, "refused"),
        (101, "proxmox", True, "unprotected"),
    ],
)
def test_proxmox_is_no_vendor_on_a_node_and_a_node_needs_no_snapshot(
    guest: AptGuest, vmid: int | None, origin: str, allow_vendor: bool, outcome: str
) -> None:
    guest.play.api, guest.job["vmid"], guest.origin = False, vmid, origin
    guest.patch("2")
    assert guest.downgrade(allow_vendor=allow_vendor).outcome == outcome
    assert guest.version == ("1" if outcome == "ok" else "2")


def test_an_update_that_is_not_saved_is_reported_and_refused(guest: AptGuest) -> None:
    guest.why_not_saved = "no_room"
    assert guest.patch("2").outcome == "ok"
    assert [(one.code, one.subject) for one in guest.report.cautions] == [("not_saved", "app")]
    assert guest.downgrade().outcome == "refused"


def test_a_new_guest_with_the_same_vmid_has_no_recent_updates(guest: AptGuest) -> None:
    guest.patch("2")
    guest.files.clear()
    guest.patch("2")
    assert guest.report.recent_updates[0].packages[0].not_saved == "gone"
    guest.system = "b"
    guest.patch("2")
    assert guest.report.recent_updates == []


def test_a_damaged_record_allows_nothing(guest: AptGuest, tmp_path: Path) -> None:
    guest.patch("2")
    file = tmp_path / FOLDER / "101"
    assert file.stat().st_mode & 0o777 == 0o600
    file.write_bytes(file.read_bytes()[:-9])
    assert guest.downgrade().outcome == "refused"


def test_a_record_that_cannot_be_written_fails_no_patch(guest: AptGuest, tmp_path: Path) -> None:
    (tmp_path / FOLDER).touch()
    assert guest.patch("2").outcome == "ok"
    assert guest.report.recent_updates is None


@pytest.mark.parametrize(("seconds", "limit"), [(3600, []), (600, ["--save-seconds=60"])])
def test_saving_gets_a_tenth_of_a_short_time_limit(guest: AptGuest, seconds: int, limit: list[str]) -> None:
    guest.patch("2")
    context = guest.workflow().context
    assert saving.options(replace(context, job=replace(context.job, timeout_seconds=seconds)))[1:] == limit


def test_only_the_named_source_goes_back_with_all_its_packages_and_their_recorded_checksums(guest: AptGuest) -> None:
    guest.versions.update({"tls": "1", "tls-lib": "0"})
    guest.patch("2")
    assert guest.downgrade(packages=["tls", "vim"]).outcome == "refused"
    assert guest.downgrade(packages=["tls-lib"]).reason.startswith("Downgraded to tls 1.")
    assert guest.options[1:] == [["--downgrade=tls=2=1=tls1", "--downgrade=tls-lib=2=0=tls-lib0"]]
    assert guest.downgrade().outcome == "ok"


def test_the_record_of_one_guest_allows_nothing_for_another_or_for_the_host(guest: AptGuest) -> None:
    guest.patch("2")
    guest.play.api = False
    for vmid, outcome in ((102, "refused"), (None, "refused"), (101, "ok")):
        guest.job["vmid"] = vmid
        assert guest.downgrade().outcome == outcome


def test_an_order_is_refused_if_one_of_its_updates_is_of_another_patch(guest: AptGuest) -> None:
    guest.patch("2")
    guest.versions["tls"] = "1"
    guest.patch("2")
    for patch_ids, outcome in ((["op-1"], "refused"), (["op-2"], "refused"), (["op-1", "op-2"], "ok")):
        assert guest.downgrade(packages=["app", "tls"], patch_ids=patch_ids).outcome == outcome


def test_a_script_without_the_option_is_not_run(guest: AptGuest) -> None:
    guest.patch("2")
    guest.job["script"] = b"#!/bin/sh\n"
    assert (guest.downgrade().outcome, guest.version) == ("refused", "2")


@pytest.mark.parametrize(
    ("answer", "outcome"),
    [
        (ended(0, b"app installed 1\napp-lib installed 1\n"), "refused"),
        (ended(0, b"app unpacked 1\napp-lib installed 1\n"), "ok"),
        (ended(0, b"app config-files 2\n"), "refused"),
        (ended(2, b"app installed 2\n"), "agent_error"),
        (ended(0, b"app installed 2\n" + b" " * 200_000), "agent_error"),
    ],
)
def test_a_downgrade_begins_only_if_dpkg_shows_the_update_or_unfinished_work(
    guest: AptGuest, answer: ProcessResult, outcome: str
) -> None:
    guest.versions["app-lib"] = "1"
    guest.patch("2")
    guest.dpkg_answer = answer
    assert guest.downgrade().outcome == outcome
    assert guest.downgrade(packages=["vim"]).outcome == "refused"


@pytest.mark.parametrize(
    ("result", "outcome", "reason", "sources"),
    [
        (REFUSED, "refused", "It is held.", []),
        (RunResult(Outcome.TARGET_LOST, "It is gone."), "target_lost", "It is gone.", []),
        (
            replace(FAILED, done=ended(100, output([], [{"name": "tls", "version": "1"}]))),
            "script_failed",
            "dpkg",
            ["tls"],
        ),
        (RunResult(Outcome.OK, "", ended(0, output())), "ok", "Downgraded", ["app", "tls"]),
    ],
)
def test_a_result_names_only_the_updates_that_have_gone_back(
    guest: AptGuest, result: RunResult, outcome: str, reason: str, sources: list[str]
) -> None:
    guest.versions["tls"], guest.results[2] = "1", result
    guest.patch("2")
    found = guest.downgrade(packages=["app", "tls"])
    assert (found.outcome, [one.source for one in guest.report.downgraded]) == (outcome, sources)
    assert reason in found.reason


def test_a_downgrade_that_was_rolled_back_reports_no_change_of_the_updates(guest: AptGuest) -> None:
    guest.patch("2")
    guest.facts["rolled_back"] = True
    guest.downgrade()
    assert (guest.report.downgraded, guest.report.recent_updates) == ([], None)


def test_an_older_version_is_not_listed_as_an_upgrade_or_a_fix(guest: AptGuest) -> None:
    guest.patch("2")
    guest.downgrade()
    changes = [
        PackageChange(name="app", version="1", action="upgrade", security=True),
        PackageChange(name="new", version="", action="remove"),
    ]
    listed = reporting.packages(guest.workflow().context, changes)
    assert [(one.action, one.security) for one in listed] == [("downgrade", None), ("remove", None)]


def test_a_host_gets_its_record_with_its_first_update(guest: AptGuest, tmp_path: Path) -> None:
    guest.play.host, guest.play.api = True, False
    guest.patch("1")
    assert not (tmp_path / FOLDER).exists()
    assert guest.patch("2").reason.startswith("1 package.")
    assert [path.name for path in (tmp_path / FOLDER).iterdir()] == ["host"]


@pytest.mark.parametrize(
    ("second", "terms", "is_refused"),
    [
        (entry_of("tls"), {}, False),
        (entry_of("tls", migration="A sign."), {}, True),
        (entry_of("tls", migration="A sign."), {"patch_ids": ["op-0", "op-1"]}, True),
        (entry_of("tls", migration="A sign."), {"allow_vendor": True}, False),
        (entry_of("tls", "op-0", migration="A sign."), {"patch_ids": ["op-1"]}, False),
        (entry_of("tls", migration="A sign.", is_downgraded=True), {}, False),
        (entry_of("vim", migration="A sign."), {}, False),
    ],
)
def test_a_step_is_refused_at_once_for_a_migration_by_any_update_that_it_would_downgrade(
    guest: AptGuest, monkeypatch: pytest.MonkeyPatch, second: Entry, terms: dict[str, Any], is_refused: bool
) -> None:
    context = guest.workflow().context
    store(context, entry_of("app"), second)
    monkeypatch.setattr(ordered, "_choose", lambda *_: ([], [], None))
    with pytest.raises(StepFailed) if is_refused else nullcontext():
        ordered.check(context, Downgrade(packages=["app", "tls"], is_search_step=True, **terms))


@pytest.mark.parametrize(
    ("vmid", "sources", "calls"), [(101, ["app", "tls"], ["look", "keep"]), (101, [], []), (None, ["app"], [])]
)
def test_a_guest_is_looked_at_again_before_the_data_of_all_chosen_updates_is_kept(
    guest: AptGuest, monkeypatch: pytest.MonkeyPatch, vmid: int | None, sources: list[str], calls: list[str]
) -> None:
    context, updates = with_job(guest.play.context(), vmid=vmid), [entry_of(one).update for one in sources]
    context.journal.note_in_memory(chosen_updates=updates)
    work = Mock(**{"keep.return_value": ""})
    monkeypatch.setattr(signs, "before_downgrade", work.look)
    monkeypatch.setattr(data_guard, "keep", work.keep)
    ordered.keep_data(context)
    assert [call[0] for call in work.mock_calls] == calls
    assert all(call.args[1] == updates for call in work.keep.call_args_list)


@pytest.mark.parametrize(("migration", "version"), [("", "2"), ("A sign.", "2"), ("", "3")])
def test_an_update_that_has_changed_since_the_first_check_is_refused_just_before_the_script(
    guest: AptGuest, migration: str, version: str
) -> None:
    order = Downgrade(packages=["app", "tls"])
    context = replace(guest.workflow().context, plan=Plan(downgrade=order))
    context.journal.note_in_memory(chosen_updates=[entry_of(one).update for one in order.packages])
    entries = [entry_of("app"), entry_of("tls", migration=migration)]
    store(context, *(replace(one, checksums={one.update.source: "0" * 64}) for one in entries))
    guest.versions.update(app="2", tls=version)
    with pytest.raises(StepFailed) if migration or version != "2" else nullcontext():
        assert len(ordered.begin(context, order)) == 2
