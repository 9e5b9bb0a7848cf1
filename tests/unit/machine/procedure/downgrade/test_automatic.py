"""A job downgrades by itself only where nothing else is left."""

import errno
from typing import Any

import pytest

from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.packages.note import Notes
from nanny_ops.machine.procedure import rollback
from nanny_ops.machine.procedure.applications import update
from nanny_ops.machine.procedure.downgrade import automatic, reporting
from nanny_ops.machine.procedure.health import baseline, sample
from nanny_ops.machine.procedure.health import result as health_result
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.workflow import PUT_BACK_MARK
from nanny_ops.machine.targets.script_run import RunResult
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.patch_report import RemainingPackage, SavedEvidence, ServiceChange, Suspect, Watch
from tests.unit.machine.procedure.downgrade.apt_guest import FAILED, REFUSED, AptGuest, output
from tests.unit.machine.procedure.stage import UNIT, ended, hook

pytestmark = pytest.mark.safeguard
NIGHT = {"probes": [UNIT]}


def test_a_broken_guest_without_a_snapshot_is_downgraded_and_checked_again(guest: AptGuest) -> None:
    result = guest.patch("3", **NIGHT)
    assert (result.outcome, result.end) == ("ok", "downgraded")
    assert "Installation before the downgrade:" not in result.reason
    assert guest.version == "1"
    assert [(one.version, one.why) for one in guest.report.suspects] == [("3", "downgraded")]
    assert [(probe.stage, probe.healthy) for probe in guest.report.probes] == [("before", True), ("after", True)]


@pytest.mark.parametrize(
    "terms",
    [{"auto_downgrade": False}, {"save_packages": False}, {"rollback": "never"}, {"protect": "require-snapshot"}],
)
def test_nothing_is_downgraded_against_the_terms_or_beside_a_rollback(guest: AptGuest, terms: dict[str, Any]) -> None:
    guest.patch("3", **NIGHT | terms)
    assert "downgrade" not in [step.name for step in guest.report.steps]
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


def test_a_guest_whose_rollback_is_refused_is_downgraded(guest: AptGuest) -> None:
    def lose_snapshot() -> None:
        if guest.installations:
            guest.play.node.snapshots.clear()

    guest.play.target.before = lose_snapshot
    result = guest.patch("3", **NIGHT, protect="require-snapshot")
    steps = {step.name: step.outcome for step in guest.report.steps}
    assert (steps["rollback"], steps["downgrade"]) == ("failed", "ok")
    assert (result.outcome, guest.report.end, guest.version) == ("ok", "downgraded", "1")


def test_a_package_on_which_dpkg_has_failed_is_downgraded_and_the_patch_stays_failed(guest: AptGuest) -> None:
    guest.has_failing_postinst = True
    result = guest.patch("3", **NIGHT)
    assert (result.outcome, result.end, guest.version) == ("script_failed", "installation_repaired", "1")
    assert "Installation before the downgrade: dpkg failed." in result.reason


@pytest.fixture
def two(guest: AptGuest) -> AptGuest:
    """The guest with a second source, which is innocent and the first suspect."""
    guest.versions.update({"tls": "2", "tls-lib": "2"})
    guest.facts["suspects"] = [Suspect(name="tls-lib"), Suspect(name="app")]
    return guest


def test_only_the_guilty_one_of_two_suspects_stays_downgraded_and_held(two: AptGuest) -> None:
    two.facts["changed_packages"] = {"app": "3", "tls": "3"}
    assert two.patch("3", **NIGHT).end == "downgraded"
    assert (two.versions, len(two.options)) == ({"app": "1", "tls": "3", "tls-lib": "3"}, 4)
    assert [one.name for one in two.report.suspects] == ["app"]
    assert [one.source for one in two.report.recent_updates] == ["tls"]
    context = two.workflow().context
    assert context.journal.facts.changed_packages == {"tls": "3"}
    left = automatic.amended(context, Notes(left=[RemainingPackage(name=name) for name in ("app", "vim")])).left
    assert [(one.name, one.version, one.why) for one in left] == [("app", "3", "downgraded"), ("vim", "", "")]
    app, tls = (PackageChange(name=name, version="3") for name in ("app", "tls"))
    assert reporting.packages(context, [app, tls]) == [tls]


def test_the_package_on_which_dpkg_has_failed_is_tried_before_the_suspects(two: AptGuest) -> None:
    two.has_failing_postinst = True
    two.patch("3", **NIGHT)
    assert two.installations == ["3", "1"]
    assert [one.source for one in two.report.downgraded] == ["app"]


@pytest.mark.parametrize(
    ("results", "app", "tls"),
    [
        pytest.param({2: REFUSED}, "1", "3", id="the downgrade is refused"),
        pytest.param({2: FAILED}, "3", "3", id="it fails"),
        pytest.param({2: RunResult(Outcome.TARGET_LOST, "")}, "3", "3", id="it has no result"),
        pytest.param({3: REFUSED}, "3", "2", id="the update does not come back"),
    ],
)
def test_the_next_suspect_is_tried_only_if_the_first_is_as_the_patch_has_left_it(
    two: AptGuest, results: dict[int, RunResult], app: str, tls: str
) -> None:
    two.results = results
    assert two.patch("3", **NIGHT).outcome == ("ok" if app == "1" else "unhealthy")
    assert (two.version, two.versions["tls"]) == (app, tls)
    assert {one.source for one in two.report.recent_updates} == {
        name for name in ("app", "tls") if two.versions[name] == "3"
    }


def test_an_update_that_is_saved_only_in_part_is_not_installed_again_nor_called_guilty(two: AptGuest) -> None:
    two.unsavable = {("tls-lib", "3")}
    assert "could not be installed again" in two.patch("3", **NIGHT).reason
    assert ([one.source for one in two.report.downgraded], len(two.options)) == (["tls"], 2)
    assert two.report.suspects == two.facts["suspects"]


@pytest.mark.parametrize(("seen", "suspects"), [("healthy", ["app"]), ("unknown", ["tls-lib", "app"])])
def test_other_suspects_are_cleared_only_by_a_watch_that_has_seen_the_guest(
    two: AptGuest, monkeypatch: pytest.MonkeyPatch, seen: str, suspects: list[str]
) -> None:
    monkeypatch.setattr(health_result, "watch", lambda *_: Watch(result=seen) if two.version == "1" else None)
    two.patch("3", **NIGHT)
    assert [one.name for one in two.report.suspects] == suspects


def test_the_next_supervisor_repeats_no_try_that_has_ended(two: AptGuest) -> None:
    def kill() -> None:
        if len(two.options) == 4:
            two.play.target.before = lambda: None
            raise SystemExit

    two.play.target.before = kill
    with pytest.raises(SystemExit):
        two.patch("3", **NIGHT)
    two.workflow().context.journal.note(suspects=[])  # as a check that passes does
    for _ in range(2):
        assert two.workflow().resume().end == "downgraded"
    assert [options[-1] for options in two.options[3:]] == ["--downgrade=app=3=1=app1"] * 2


def test_a_cancelled_job_installs_the_update_again_and_tries_no_further_suspect(
    two: AptGuest, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(JobContext, "cancelled", property(lambda _: len(two.options) >= 3))
    two.patch("3", **NIGHT)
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
        "--restart-services",
        "--restart-except=mail*",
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


@pytest.mark.parametrize(
    ("facts", "is_running", "has_api", "is_unchanged"),
    [
        ({}, True, True, True),
        ({}, False, True, False),
        ({}, True, False, False),
        ({"rolled_back": True}, True, True, False),
        ({"rollback_task": "UPID"}, True, True, False),
    ],
)
def test_a_failed_rollback_allows_a_downgrade_only_if_the_guest_runs_with_untouched_disks(
    guest: AptGuest, facts: dict[str, Any], is_running: bool, has_api: bool, is_unchanged: bool
) -> None:
    guest.play.node.running, guest.play.api = is_running, has_api
    context = guest.workflow().context
    context.journal.note(**facts)
    assert rollback.has_changed_nothing(context) is is_unchanged


@pytest.mark.parametrize(("has_failed", "version"), [(False, "1"), (True, "3")])
def test_a_guest_is_not_downgraded_if_one_of_its_images_has_failed_too(
    guest: AptGuest, monkeypatch: pytest.MonkeyPatch, has_failed: bool, version: str
) -> None:
    monkeypatch.setattr(update, "failure", lambda _: (Outcome.UNHEALTHY, "It exits.") if has_failed else None)
    guest.patch("3", **NIGHT)
    assert guest.version == version


def test_a_replacement_goes_back_and_forth_as_a_whole_but_only_its_upgrade_is_held(two: AptGuest) -> None:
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
    def refuse(*_: Any, **__: Any) -> None:
        raise OSError(errno.ENOSPC, "No space left on device")

    guest.patch("3", probes=[UNIT])
    context = guest.workflow().context
    for method in ("begin", "note"):
        monkeypatch.setattr(context.journal, method, refuse)
    assert (automatic.mends(context, (guest.play.job_dir / "stdout").read_bytes()), guest.version) == (False, "3")


def test_the_suspects_stay_if_no_downgrade_was_possible(two: AptGuest) -> None:
    two.why_not_saved = "no_room"
    two.patch("3")
    context = two.workflow().context
    assert not automatic.mends(context, (two.play.job_dir / "stdout").read_bytes())
    assert context.journal.facts.suspects == two.facts["suspects"]


def test_changed_data_outside_the_snapshot_leaves_only_the_downgrade() -> None:
    terms = Plan(auto_downgrade=True, save_packages=True)
    assert way_back.of(terms, has_snapshot=True) == [Way.ROLLBACK, Way.DOWNGRADE]
    assert way_back.of(terms, has_snapshot=True, has_outside_changes=True) == [Way.DOWNGRADE]
