"""A job downgrades a broken guest in two rounds, and rolls it back only as the last resort."""

import errno
from dataclasses import replace
from typing import Any
from unittest.mock import Mock

import pytest

from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.packages.note import Notes
from nanny_ops.machine.procedure import reachability
from nanny_ops.machine.procedure.applications import update
from nanny_ops.machine.procedure.downgrade import automatic, data_guard, reporting
from nanny_ops.machine.procedure.downgrade.migration import data_copy, data_files, signs
from nanny_ops.machine.procedure.downgrade.migration.data_files import DataFile, Folder, Listing
from nanny_ops.machine.procedure.health import baseline, sample
from nanny_ops.machine.procedure.health import result as health_result
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.job_facts import Breakdown
from nanny_ops.machine.procedure.journal import Journal
from nanny_ops.machine.procedure.outside_state import files
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.procedure.workflow import PUT_BACK_MARK
from nanny_ops.machine.targets.script_run import RunResult
from nanny_ops.protocol.downgrade import RecentUpdate
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.patch_report import RemainingPackage, SavedEvidence, ServiceChange, Step, Suspect, Watch
from nanny_ops.protocol.remedies import Remedy, Undo
from nanny_ops.protocol.repair import Repair
from tests.unit.machine.procedure.downgrade.apt_guest import FAILED, REFUSED, AptGuest, output
from tests.unit.machine.procedure.downgrade.job_state import entry_of, remedies, store, stored
from tests.unit.machine.procedure.stage import UNIT, ended, hook

pytestmark = pytest.mark.safeguard
NIGHT = {"probes": [UNIT]}
PROTECTED = NIGHT | {"protect": "require-snapshot"}


def steps(guest: AptGuest) -> list[str]:
    """Return the steps between the failed check and the end of the job."""
    names = [step.name for step in guest.report.steps]
    return names[names.index("probe") + 1 : names.index("restore")]


def test_a_broken_guest_without_a_snapshot_is_downgraded_and_checked_again(guest: AptGuest) -> None:
    result = guest.patch("3", **NIGHT)
    assert (result.outcome, result.end) == ("ok", "downgraded")
    assert "Installation before the downgrade:" not in result.reason
    assert guest.version == "1"
    assert [(one.version, one.why) for one in guest.report.suspects] == [("3", "downgraded")]
    assert [(probe.stage, probe.healthy) for probe in guest.report.probes] == [("before", True), ("after", True)]


def test_a_guest_with_a_snapshot_is_downgraded_too_after_its_state_is_kept(guest: AptGuest) -> None:
    result = guest.patch("3", **PROTECTED)
    assert (result.end, guest.report.rolled_back, steps(guest)) == ("downgraded", None, ["keep-state", "downgrade"])
    assert [(one.before, one.method) for one in guest.report.kept_states] == [("downgrade", "snapshot")]
    assert (guest.report.remedies.last, guest.report.remedies.tried) == ("none", ["downgrade_suspects"])


@pytest.mark.parametrize(
    ("terms", "outcome", "reason"),
    [
        ({"save_packages": False}, "rolled_back", "no_downgrade"),
        ({"save_packages": False, "was_rolled_back": True}, "unhealthy", "rolled_back_before"),
        ({"rollback": "never"}, "unhealthy", "switched_off"),
    ],
)
def test_nothing_is_downgraded_against_the_terms(
    guest: AptGuest, terms: dict[str, Any], outcome: str, reason: str
) -> None:
    assert (guest.patch("3", **PROTECTED | terms).outcome, guest.report.remedies.reason) == (outcome, reason)
    assert guest.installations == ["3"]


@pytest.mark.parametrize("origin", ["distribution", "proxmox"])
def test_a_node_is_never_downgraded_unattended(guest: AptGuest, origin: str) -> None:
    guest.play.host, guest.play.api, guest.origin = True, False, origin
    assert guest.patch("3", **NIGHT).outcome == "unhealthy"
    assert guest.installations == ["3"]


@pytest.mark.parametrize("is_host", [False, True])
def test_the_script_may_not_put_back_a_failed_package_on_a_node(guest: AptGuest, is_host: bool) -> None:
    guest.play.host = is_host
    guest.job["script"] += PUT_BACK_MARK
    guest.patch("2", protect="prefer-snapshot", **NIGHT)
    assert ("--put-back" in guest.options[0]) is not is_host


@pytest.mark.parametrize("origin", ["vendor", "proxmox"])
def test_a_vendors_release_is_never_downgraded_unattended(guest: AptGuest, origin: str) -> None:
    guest.origin = origin
    assert guest.patch("3", **NIGHT).outcome == "unhealthy"
    assert guest.installations == ["3"]


def test_an_update_whose_downgrade_does_not_help_is_installed_again(guest: AptGuest) -> None:
    def break_for_good() -> None:
        if guest.installations:
            guest.play.target.works_with = ()

    guest.play.target.before = break_for_good
    assert guest.patch("2", **NIGHT).outcome == "unhealthy"
    assert guest.installations == ["2", "1", "2"]
    assert guest.report.downgraded == []


def test_the_next_supervisor_finishes_a_downgrade_that_was_killed(guest: AptGuest) -> None:
    def kill() -> None:
        if guest.installations == ["3", "1"]:
            guest.play.target.before = lambda: None
            raise SystemExit

    guest.play.target.before = kill
    with pytest.raises(SystemExit):
        guest.patch("3", **NIGHT)
    assert guest.workflow().resume().end == "downgraded"
    assert guest.version == "1"


def test_a_guest_that_no_downgrade_repairs_is_rolled_back_once(two: AptGuest) -> None:
    two.facts["suspects"] = [Suspect(name="app")]
    two.results = {2: RunResult(Outcome.OK, "", ended(0, output())), 3: RunResult(Outcome.OK, "", ended(0, output()))}
    assert two.patch("3", **PROTECTED).outcome == "rolled_back"
    assert steps(two) == ["keep-state", "downgrade", "downgrade-others", "rollback"]
    assert [one.before for one in two.report.kept_states] == ["downgrade", "rollback"]
    assert (two.version, two.report.downgraded, two.report.remedies.reason) == ("1", [], "ineffective")
    assert two.report.suspects == two.facts["suspects"]


def test_a_guest_that_its_update_has_stopped_is_rolled_back_at_once(guest: AptGuest) -> None:
    def stop() -> None:
        if guest.version == "3" and guest.workflow().context.journal.facts.breakdown:
            guest.play.node.running = False

    guest.play.target.before = stop
    assert (guest.patch("3", **PROTECTED).outcome, guest.report.remedies.reason) == ("rolled_back", "not_running")
    assert guest.installations == ["3"]


def test_a_package_on_which_dpkg_has_failed_is_downgraded_and_the_patch_stays_failed(guest: AptGuest) -> None:
    guest.has_failing_postinst = True
    result = guest.patch("3", **NIGHT)
    assert (result.outcome, result.end, guest.version) == ("script_failed", "installation_repaired", "1")
    assert "Installation before the downgrade: dpkg failed." in result.reason


@pytest.fixture
def two(guest: AptGuest) -> AptGuest:
    """The guest with a second source, which is innocent and the only suspect."""
    guest.versions.update({"tls": "2", "tls-lib": "2"})
    guest.facts["suspects"] = [Suspect(name="tls-lib")]
    return guest


def test_the_other_updates_stay_installed_if_the_suspect_is_guilty(two: AptGuest) -> None:
    two.facts |= {"changed_packages": {"app": "3", "tls": "3"}, "suspects": [Suspect(name="app")]}
    assert two.patch("3", **NIGHT).end == "downgraded"
    assert (two.versions, len(two.options)) == ({"app": "1", "tls": "3", "tls-lib": "3"}, 2)
    assert [one.name for one in two.report.suspects] == ["app"]
    assert [one.source for one in two.report.recent_updates] == ["tls"]
    context = two.workflow().context
    assert context.journal.facts.changed_packages == {"tls": "3"}
    left = automatic.amended(context, Notes(left=[RemainingPackage(name=name) for name in ("app", "vim")])).left
    assert [(one.name, one.version, one.why) for one in left] == [("app", "3", "downgraded"), ("vim", "", "")]
    app, tls = (PackageChange(name=name, version="3") for name in ("app", "tls"))
    assert reporting.packages(context, [app, tls]) == [tls]


def test_all_updates_are_downgraded_if_the_suspect_is_innocent_and_a_bisection_is_due(two: AptGuest) -> None:
    assert two.patch("3", **PROTECTED).end == "downgraded"
    assert (two.installations, two.versions["tls"], len(two.report.kept_states)) == (["3", "3", "1"], "2", 1)
    assert (two.report.remedies.tried, two.report.remedies.last) == (
        ["downgrade_suspects", "downgrade_others"],
        "bisect",
    )
    assert [one.name for one in two.report.suspects] == ["tls-lib", "tls", "app"]


def test_the_package_on_which_dpkg_has_failed_is_the_first_suspect(two: AptGuest) -> None:
    two.has_failing_postinst = True
    two.patch("3", **NIGHT)
    assert two.installations == ["3", "1"]
    assert [one.source for one in two.report.downgraded] == ["app", "tls"]


@pytest.mark.parametrize(
    ("results", "app", "tls"),
    [
        pytest.param({2: REFUSED}, "1", "2", id="the first round is refused"),
        pytest.param({2: FAILED}, "1", "2", id="it fails"),
        pytest.param({2: RunResult(Outcome.TARGET_LOST, "")}, "1", "2", id="it has no result"),
        pytest.param({2: FAILED, 3: FAILED}, "3", "3", id="both fail"),
        pytest.param({3: REFUSED}, "3", "3", id="the second is refused"),
        pytest.param({3: REFUSED, 4: FAILED}, "3", "2", id="the update does not come back"),
    ],
)
def test_the_report_names_what_is_downgraded_after_a_round_has_failed(
    two: AptGuest, results: dict[int, RunResult], app: str, tls: str
) -> None:
    two.results = results
    assert two.patch("3", **NIGHT).outcome == ("ok" if app == "1" else "unhealthy")
    assert (two.version, two.versions["tls"]) == (app, tls)
    installed = {name for name in ("app", "tls") if two.versions[name] == "3"}
    assert {one.source for one in two.report.recent_updates} == installed
    assert {one.source for one in two.report.downgraded} == {"app", "tls"} - installed


def test_an_update_that_is_saved_only_in_part_is_not_installed_again_nor_called_guilty(two: AptGuest) -> None:
    two.unsavable = {("tls-lib", "3"), ("app", "1")}
    assert two.patch("3", **NIGHT).outcome == "unhealthy"
    assert ([one.source for one in two.report.downgraded], two.versions["tls"]) == (["tls"], "2")
    assert two.report.suspects == two.facts["suspects"]


def test_a_check_without_a_result_after_a_downgrade_leads_to_no_rollback_and_clears_nothing(
    two: AptGuest, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(health_result, "watch", lambda *_: Watch(result="unknown") if two.version == "1" else None)
    assert (two.patch("3", **PROTECTED).end, two.report.remedies.reason) == ("failed", "in_doubt")
    assert (two.version, two.report.rolled_back, two.report.suspects) == ("1", None, two.facts["suspects"])


def test_the_next_supervisor_repeats_no_round_that_has_ended(two: AptGuest) -> None:
    def kill() -> None:
        if len(two.options) == 3:
            two.play.target.before = lambda: None
            raise SystemExit

    two.play.target.before = kill
    with pytest.raises(SystemExit):
        two.patch("3", **NIGHT)
    two.workflow().context.journal.note(suspects=[])  # as a check that passes does
    for _ in range(2):
        assert two.workflow().resume().end == "downgraded"
    assert ["--downgrade=app=3=1=app1" in options for options in two.options[1:]] == [False, True, True]


def test_a_cancelled_job_installs_the_update_again_and_tries_no_further_remedy(
    two: AptGuest, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(JobContext, "cancelled", property(lambda _: len(two.options) >= 2))
    two.patch("3", **PROTECTED)
    assert (set(two.versions.values()), len(two.options)) == ({"3"}, 3)


def test_a_downgrade_restarts_what_is_lost_but_no_running_database_and_keeps_the_admins_exceptions(
    guest: AptGuest, monkeypatch: pytest.MonkeyPatch
) -> None:
    guest.job["argv"] = ["--restart-services", "--restart-except=mail*", "--autoremove", "--repair"]
    evidence = {"web.service": "status", "redis.service": "status", "cron.service": "journal"}
    guest.facts["evidence"] = [SavedEvidence(subject=name, kind=kind) for name, kind in evidence.items()]
    changes = [
        ServiceChange(kind="service", name="mariadb.service", lost=True),
        ServiceChange(kind="service", name="new.service"),
        ServiceChange(kind="port", name="tcp/80", lost=True),
    ]
    monkeypatch.setattr(health_result, "changes", lambda *_: changes)
    guest.patch("3", **NIGHT)
    assert [option for option in guest.options[1] if not option.startswith("--save")] == [
        "--restart-except=mail*",
        "--restart-services",
        "--downgrade-step=",
        "--downgrade=app=3=1=app1",
        "--restart-also=mariadb.service,web.service",
    ]


def test_the_check_after_a_downgrade_compares_with_the_state_before_the_patch_but_reads_only_new_logs(
    guest: AptGuest,
) -> None:
    before = {"profile_rows": ["end a"], "rows": ["now\t100", "program\tweb\tRUNNING\t7"]}
    guest.facts["baseline"] = {"order_id": "op-1", "before": before}
    guest.answers["units"] = "now\t200\nprogram\tweb\tFATAL\t0\nend\n"
    guest.patch("3", **NIGHT)
    assert baseline.of_job(guest.workflow().context).before.rows == ["now\t200", "program\tweb\tRUNNING\t7"]


def test_a_guest_that_fails_only_its_hook_is_not_downgraded(guest: AptGuest) -> None:
    guest.results[2] = FAILED
    assert guest.patch("2", **NIGHT, hooks=[hook("post")]).outcome == "hook_failed"
    assert guest.installations == ["2"]


@pytest.mark.parametrize(("has_failed", "version"), [(False, "1"), (True, "3")])
def test_a_guest_is_not_downgraded_if_one_of_its_images_has_failed_too(
    guest: AptGuest, monkeypatch: pytest.MonkeyPatch, has_failed: bool, version: str
) -> None:
    monkeypatch.setattr(update, "failure", lambda _: (Outcome.UNHEALTHY, "It exits.") if has_failed else None)
    guest.patch("3", **NIGHT)
    assert guest.version == version


def test_a_replacement_goes_back_as_a_whole_but_only_its_upgrade_is_held(two: AptGuest) -> None:
    two.facts["suspects"] = [Suspect(name="app")]
    two.versions.update({"tls-old": "1", "app-new": ""})
    two.patch("3", **NIGHT)
    assert two.versions == {"app": "1", "app-new": "", "tls": "3", "tls-lib": "3", "tls-old": ""}
    assert [one.name for one in two.report.left] == [one.name for one in two.report.suspects] == ["app"]


@pytest.mark.parametrize(
    ("outcome", "changes", "counts"),
    [
        (Outcome.OK, [], True),
        (Outcome.SCRIPT_FAILED, [{"name": "app", "version": "1"}], True),
        (Outcome.SCRIPT_FAILED, [], False),
    ],
)
def test_the_state_of_the_patch_is_reported_only_if_the_downgrade_has_failed_without_a_change(
    guest: AptGuest, outcome: Outcome, changes: list[Any], counts: bool
) -> None:
    guest.results[2] = RunResult(outcome, "", ended(0, output([], changes)))
    guest.patch("3", **NIGHT)
    assert automatic.amended(guest.workflow().context, Notes(services=["web"])).services == ([] if counts else ["web"])


def test_the_ends_of_the_logs_are_read_without_starting_anything(
    guest: AptGuest, monkeypatch: pytest.MonkeyPatch
) -> None:
    asked, queries = [], sample.queries
    monkeypatch.setattr(sample, "queries", lambda before, **how: asked.append(how) or queries(before, **how))
    guest.facts["profile_before"] = ["end a"]
    guest.patch("3", **NIGHT)
    assert asked == [{"read_only": True}]


def test_a_guest_is_not_downgraded_if_the_journal_cannot_record_it(
    guest: AptGuest, monkeypatch: pytest.MonkeyPatch
) -> None:
    note = Journal.note

    def refuse(journal: Journal, **facts: Any) -> None:
        if facts.get("downgraded"):
            raise OSError(errno.ENOSPC, "No space left on device")
        note(journal, **facts)

    monkeypatch.setattr(Journal, "note", refuse)
    assert (guest.patch("3", **NIGHT).outcome, guest.installations) == ("unhealthy", ["3"])
    assert [one.source for one in guest.report.recent_updates] == ["app"]


def test_the_suspects_stay_if_no_downgrade_was_possible(two: AptGuest) -> None:
    two.why_not_saved = "no_room"
    assert "there was not enough disk space" in two.patch("3", **NIGHT).reason
    assert (two.installations, two.report.suspects) == (["3"], two.facts["suspects"])


@pytest.mark.parametrize(("listing", "installations"), [({}, ["3", "1"]), (None, ["3"])])
def test_a_guest_whose_state_cannot_be_kept_is_downgraded_only_if_it_is_known_to_have_no_data(
    guest: AptGuest, monkeypatch: pytest.MonkeyPatch, listing: Listing | None, installations: list[str]
) -> None:
    guest.play.api = False
    monkeypatch.setattr(data_files, "read", lambda _context: listing)
    guest.patch("3", **NIGHT)
    assert guest.installations == installations


@pytest.mark.parametrize("unread_at", [None, 0, 1, 2])
def test_a_downgrade_says_if_any_list_of_the_data_files_is_missing(
    guest: AptGuest, monkeypatch: pytest.MonkeyPatch, unread_at: int | None
) -> None:
    listing = {"/var/lib/app": Folder(files={"/var/lib/app/db": DataFile(inode=1, size=100)})}
    monkeypatch.setattr(data_files, "read", lambda _context: None if len(guest.installations) == unread_at else listing)
    assert guest.patch("3", **PROTECTED).end == "downgraded"
    assert Repair(remedies=guest.report.remedies).doubts_data is (unread_at is not None)


@pytest.mark.parametrize("terms", [NIGHT, PROTECTED], ids=["without a snapshot", "with a snapshot"])
@pytest.mark.parametrize("obstacle", ["", "no list", "too large"])
def test_data_outside_the_kept_state_is_not_downgraded_over_without_a_copy(
    guest: AptGuest, monkeypatch: pytest.MonkeyPatch, obstacle: str, terms: dict[str, Any]
) -> None:
    def copy(*_arguments: object) -> str:
        if obstacle == "too large":
            raise StepFailed(Outcome.UNPROTECTED, "Too large.")
        return "/copy"

    listing = {"/srv/app": Folder(files={"/srv/app/db": DataFile(inode=1, size=100)})}
    monkeypatch.setattr(data_files, "read", lambda _context: None if obstacle == "no list" else listing)
    monkeypatch.setattr(data_copy, "make", copy)
    monkeypatch.setattr(files, "find", lambda *_arguments: (["/srv/app/db"], True))
    result = guest.patch("3", **terms)
    assert (guest.installations, guest.report.remedies.data_copy) == (
        (["3"], "") if obstacle else (["3", "1"], "/copy")
    )
    assert ("lacks the data on bind mounts" in result.reason) is bool(obstacle)


@pytest.mark.parametrize(("has_baseline", "is_kept"), [(True, True), (False, False)])
def test_a_further_patch_leaves_the_data_list_of_a_patch_that_may_still_be_checked(
    guest: AptGuest, monkeypatch: pytest.MonkeyPatch, has_baseline: bool, is_kept: bool
) -> None:
    monkeypatch.setattr(data_files, "read", lambda _context: {})
    context = guest.play.context()
    signs.note_before(context)
    signs.record(context, context.job.job_id, b"")
    if has_baseline:
        stored = baseline.Baseline(order_id=context.job.job_id, before=sample.Sample(profile_rows=[]))
        baseline.BaselineStore.of(context).write(context.job.vmid, stored)
    signs.note_before(replace(context, job=replace(context.job, job_id="manual")))
    update = RecentUpdate(source="app", patch_id=context.job.job_id)
    assert signs.after_downgrade(context, [update]).is_complete is is_kept


@pytest.mark.parametrize(("size", "outcome"), [(100, "ok"), (0, "unhealthy")])
def test_a_downgrade_that_destroys_data_in_a_later_folder_is_no_repair(
    guest: AptGuest, monkeypatch: pytest.MonkeyPatch, size: int, outcome: str
) -> None:
    def read(_context: JobContext) -> Listing:
        sizes = {"/var/lib/app": 100, "/srv/app": size if len(guest.installations) > 1 else 100}
        return {path: Folder(files={f"{path}/db": DataFile(inode=1, size=its)}) for path, its in sizes.items()}

    monkeypatch.setattr(data_files, "read", read)
    assert guest.patch("3", **NIGHT).outcome == outcome
    assert ("/srv/app/db lost data" in guest.report.remedies.migration) is (size == 0)


WEB, MAIL = (ServiceChange(kind="service", name=name, lost=True) for name in ("web.service", "mail.service"))
CRON = ServiceChange(kind="service", name="cron.service")
BOTH_LOST = Breakdown(lost=[MAIL, WEB], evidence=[], suspects=[])


@pytest.mark.parametrize(
    ("result", "changes", "is_in_doubt"),
    [("unknown", None, True), ("unknown", [CRON, WEB], True), ("unknown", [CRON], False), ("healthy", None, False)],
)
def test_a_check_is_in_doubt_only_if_it_could_not_judge_something_that_had_failed(
    guest: AptGuest, result: str, changes: list[ServiceChange] | None, is_in_doubt: bool
) -> None:
    context = guest.play.context()
    context.journal.note_in_memory(breakdown=BOTH_LOST, watch_after=Watch(result=result), changes_after=changes)
    assert automatic.is_in_doubt(context) is is_in_doubt


@pytest.mark.parametrize(
    ("facts", "undo", "is_installed"),
    [
        pytest.param({}, None, True, id="useless"),
        pytest.param({"changes_after": None}, None, True, id="not compared"),
        pytest.param({"changes_after": [MAIL]}, None, False, id="one service is back"),
        pytest.param({"downgraded": []}, None, False, id="nothing is downgraded"),
        pytest.param({"remedies": remedies(has_migrated=True)}, None, False, id="data is damaged"),
        pytest.param({}, Undo(patch_id="op-0"), True, id="a later task"),
        pytest.param({}, Undo(patch_id="op-0", for_clients=True), False, id="only clients can tell"),
    ],
)
def test_a_downgrade_is_taken_back_only_if_it_has_neither_helped_nor_damaged_data(
    guest: AptGuest, monkeypatch: pytest.MonkeyPatch, facts: dict[str, Any], undo: Undo | None, is_installed: bool
) -> None:
    context = replace(guest.play.context(), plan=Plan(undo=undo))
    useless = {"remedies": remedies(), "breakdown": BOTH_LOST, "changes_after": [MAIL, WEB]}
    context.journal.note_in_memory(**useless | {"downgraded": [entry_of("app").update]} | facts)
    monkeypatch.setattr(automatic, "_reinstall", reinstall := Mock(return_value=""))
    automatic.reinstall_if_useless(context)
    assert reinstall.called is is_installed


def test_the_script_does_not_run_for_downgraded_updates_whose_packages_were_removed(guest: AptGuest) -> None:
    context, entry = guest.play.context(), entry_of("vim", is_downgraded=True)
    store(context, entry)
    context.journal.note_in_memory(remedies=remedies(), downgraded=[entry.update])
    automatic.reinstall_if_useless(context)
    assert (context.journal.ended(automatic.REINSTALL).outcome, guest.options) == ("failed", [])


def test_the_data_of_both_rounds_is_kept_and_the_updates_of_another_patch_are_not_downgraded(
    guest: AptGuest, monkeypatch: pytest.MonkeyPatch
) -> None:
    context = guest.play.context()
    store(context, entry_of("tls"), entry_of("app", "op-0"), entry_of("tls", "op-0"))
    context.journal.note_in_memory(remedies=remedies(suspects=["app"], others=["tls"]))
    monkeypatch.setattr(data_guard, "keep", keep := Mock(return_value=""))
    automatic.attempt(context, Remedy.DOWNGRADE_SUSPECTS)
    assert (keep.call_args.args[1], guest.options) == ([entry_of("tls").update], [])


@pytest.mark.parametrize(
    ("outcomes", "has_passed"),
    [("ok", True), ("failed", False), ("unknown", False), ("failed ok", True), ("failed failed", False), ("", False)],
)
def test_a_check_has_passed_only_if_one_of_the_rounds_has_ended_well(
    guest: AptGuest, outcomes: str, has_passed: bool
) -> None:
    context = guest.play.context()
    context.journal.note_in_memory(remedies=remedies(*automatic.ROUNDS))
    for name, outcome in zip(automatic.ROUNDS.values(), outcomes.split(), strict=False):
        context.journal.end(Step(name=name, outcome=outcome))
    assert automatic.has_passed_check(context) is has_passed


@pytest.mark.parametrize(("patch_id", "sources"), [("op-0", ["app", "tls"]), ("op-2", []), ("op-3", [])])
def test_a_later_task_adopts_only_the_downgraded_updates_of_its_own_patch(
    guest: AptGuest, patch_id: str, sources: list[str]
) -> None:
    context = replace(guest.play.context(), plan=Plan(undo=Undo(patch_id=patch_id)))
    downgraded = [entry_of(*key, is_downgraded=True) for key in (("vim", "op-1"), ("app", "op-0"), ("tls", "op-0"))]
    store(context, entry_of("ssh", "op-0"), entry_of("git", "op-2"), *downgraded)
    assert automatic.adopt(context) is bool(sources)
    assert [one.source for one in context.journal.facts.downgraded] == sources


@pytest.mark.parametrize(("rolled_back", "marked"), [(True, [False, False, True]), (False, [True] * 3)])
def test_only_a_successful_rollback_clears_the_marks_and_only_those_of_its_own_job(
    guest: AptGuest, rolled_back: bool, marked: list[bool]
) -> None:
    context = guest.play.context()
    entries = [entry_of(*key, is_downgraded=True) for key in (("app", "op-1"), ("tls", "op-1"), ("app", "op-0"))]
    store(context, *entries)
    context.journal.note_in_memory(rolled_back=rolled_back, downgraded=[one.update for one in entries[:2]])
    automatic.after_rollback(context)
    assert [bool(one.downgraded) for one in stored(context)] == marked


def test_a_guest_that_has_moved_during_the_check_of_its_downgrade_is_left_to_the_rollout(
    guest: AptGuest, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(health_result, "watch", lambda *_: Watch(result="unknown") if guest.version == "1" else None)
    monkeypatch.setattr(reachability, "why_lost", lambda _: "It has moved." if guest.version == "1" else "")
    assert (guest.patch("3", **NIGHT).end, guest.installations) == ("broken_and_moved", ["3", "1"])
