"""The end that a patch job names, and what it does by that name with its rollback and its snapshot."""

import json
from collections.abc import Callable
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.errors import ProxmoxUnreachable
from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.procedure import ending, script_record
from nanny_ops.machine.procedure.applications.update import RECREATE
from nanny_ops.machine.procedure.job_facts import UpdaterRun
from nanny_ops.machine.procedure.journal import Journal
from nanny_ops.machine.procedure.workflow import repair_options
from nanny_ops.machine.targets.script_run import RunResult
from nanny_ops.patch_scripts.assembled import assembled
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch_report import INSTALLATION, ProbeResult, Protection, Suspect, Watch
from nanny_ops.protocol.probe import Probe
from nanny_ops.protocol.text.clock import stamp
from nanny_ops.protocol.updater import UpdaterResult
from tests.fakes.guest_node import GuestNode
from tests.unit.machine.procedure.stage import LIST, Play, ended, hook
from tests.unit.machine.procedure.test_workflow import SNAPSHOT, go, outcomes

pytestmark = pytest.mark.safeguard

FAILED = {"kind": "failed", "name": "app", "line": "no such disk", "decisive": True}
HALF = {"kind": "interrupted", "what": "app (half-configured)", "repaired": False}
PUT_BACK = {"kind": "left", "name": "app", "old_version": "1", "version": "2", "why": "failed"}
OTHER_SYSTEM = b'nanny-note {"kind":"system","id":"fedora","version":"42"}\n[]\n'
OFFLINE = {"kind": "no_network"}
WATCHED = replace(SNAPSHOT, probes=[*SNAPSHOT.probes, Probe(kind="services")])


def says(outcome: Outcome, *notes: dict[str, Any], changes: bytes = b"[]\n") -> Callable[[], RunResult]:
    stdout = "".join(f"nanny-note {json.dumps(note)}\n" for note in notes).encode() + changes
    return lambda: RunResult(outcome, "It said so.", ended(100, stdout))


def after_the_script(play: Play, **state: Any) -> None:
    """Let the script succeed, and then change the state of the guest."""

    def script() -> RunResult:
        play.node.disk["app"] = "2"
        vars(play.node).update(state)
        return RunResult(Outcome.OK, "1 package.", ended(0, LIST))

    play.script = script


@pytest.mark.parametrize(
    ("script", "end"),
    [
        (says(Outcome.SCRIPT_FAILED, OFFLINE), StepEnd.NO_NETWORK),
        (says(Outcome.PARTIAL, OFFLINE), StepEnd.NO_NETWORK),
        (says(Outcome.BLOCKED), StepEnd.PACKAGES_LOCKED),
        (lambda: RunResult(Outcome.SCRIPT_FAILED, "It is Fedora.", ended(3, OTHER_SYSTEM)), StepEnd.FAILED_UNCHANGED),
        (says(Outcome.NOTHING_TO_DO), StepEnd.NOTHING_TO_DO),
        (says(Outcome.UNTESTED), StepEnd.FAILED_UNCHANGED),
        (says(Outcome.DISK_FULL, {"kind": "ended", "how": "disk_full"}), StepEnd.NO_WAY_BACK),
        (lambda: RunResult(Outcome.TARGET_STOPPED, "Container 101 is not running."), StepEnd.NOT_RUNNING),
        (lambda: RunResult(Outcome.TARGET_UNKNOWN, "There is no container 101 on this node."), StepEnd.MOVED),
    ],
)
def test_a_job_that_has_changed_nothing_keeps_no_snapshot(
    tmp_path: Path, script: Callable[[], RunResult], end: StepEnd
) -> None:
    play = Play(tmp_path, SNAPSHOT, script=script)
    result, report = go(play)
    assert report.end == end
    assert result.outcome is script().outcome
    assert play.node.snapshots == {}


@pytest.mark.parametrize(
    "script",
    [
        says(Outcome.SCRIPT_FAILED),
        says(Outcome.SCRIPT_FAILED, {"kind": "changed"}, OFFLINE),
        says(Outcome.PARTIAL, OFFLINE, changes=LIST),
        says(Outcome.PARTIAL, OFFLINE, {"kind": "restarted", "name": "app.service"}),
        says(Outcome.BLOCKED, {"kind": "changed"}),
    ],
    ids=["silent", "repaired first", "installed some", "restarted", "locked midway"],
)
def test_a_script_that_may_have_changed_something_keeps_it(tmp_path: Path, script: Callable[[], RunResult]) -> None:
    play = Play(tmp_path, SNAPSHOT, script=script)
    assert go(play)[1].end == StepEnd.FAILED
    assert len(play.node.snapshots) == 1


def test_a_script_that_its_guest_cuts_off_is_interrupted_and_keeps_it(tmp_path: Path) -> None:
    play = Play(tmp_path, SNAPSHOT, script=says(Outcome.TARGET_LOST, changes=b""))
    assert go(play)[1].end == StepEnd.INTERRUPTED
    assert len(play.node.snapshots) == 1


def test_a_guest_that_moves_under_a_pre_hook_reports_the_snapshot_that_it_took_along(tmp_path: Path) -> None:
    play = Play(tmp_path, replace(SNAPSHOT, hooks=[hook("pre")]))
    play.scripts.before = lambda: setattr(play.node, "where", "pve2")
    play.scripts.codes["1"] = 255
    _, report = go(play)
    assert report.end == StepEnd.MOVED
    assert report.snapshot_name() in play.node.snapshots


def test_a_pre_hook_that_fails_by_itself_is_not_worth_another_try(tmp_path: Path) -> None:
    play = Play(tmp_path, replace(SNAPSHOT, hooks=[hook("pre")]))
    play.scripts.codes["1"] = 1
    assert go(play)[1].end == StepEnd.FAILED_UNCHANGED


def test_a_job_that_was_killed_before_its_script_is(tmp_path: Path) -> None:
    play = Play(tmp_path, SNAPSHOT)
    Journal(play.job_dir, play.now).note(state_before="running")
    assert go(play, resume=True)[1].end == StepEnd.CUT_SHORT


@pytest.mark.parametrize(
    "state",
    [{"where": "pve2"}, {"lock": "migrate"}, {"ha": "migrate"}, {"lock": "backup"}],
    ids=["moved", "moving", "moved by HA", "stopped for its backup"],
)
def test_a_guest_that_is_lost_from_sight_is_neither_unhealthy_nor_rolled_back(
    tmp_path: Path, state: dict[str, str]
) -> None:
    play = Play(tmp_path, WATCHED)
    after_the_script(play, running=False, **state)
    result, report = go(play)
    assert report.end == StepEnd.OUT_OF_SIGHT
    assert result.outcome is Outcome.OK
    assert report.watch is not None
    assert report.watch.result == "unknown"
    assert {probe.healthy for probe in report.probes if probe.stage == "after"} == {None}
    assert outcomes(report)["probe"] == "unknown"
    assert play.node.disk == {"app": "2"}
    assert len(play.node.snapshots) == 1


def test_a_guest_that_has_stopped_by_itself_is_rolled_back(tmp_path: Path) -> None:
    play = Play(tmp_path, WATCHED)
    after_the_script(play, running=False)
    assert go(play)[1].end == StepEnd.ROLLED_BACK


def test_neither_a_backup_nor_a_silent_api_excuses_a_service_that_was_seen_failing(tmp_path: Path) -> None:
    def no_api(_method: str, _path: str) -> None:
        raise ProxmoxUnreachable("No answer.")

    for name, state in {"backup": {"lock": "backup"}, "api": {"before": no_api}}.items():
        play = Play(tmp_path / name, replace(SNAPSHOT, rollback="never"))
        play.target.works_with = ("1",)
        after_the_script(play, **state)
        assert go(play)[1].end == StepEnd.UNHEALTHY


def test_no_later_check_makes_up_for_a_post_hook_that_a_move_has_cut_off(tmp_path: Path) -> None:
    play = Play(tmp_path, replace(SNAPSHOT, hooks=[hook("post")]))
    after_the_script(play, where="pve2")
    play.scripts.codes["1"] = 255
    result, report = go(play)
    assert report.end == StepEnd.FAILED
    assert result.outcome is Outcome.HOOK_FAILED


@pytest.mark.parametrize(
    ("plan", "notes", "end"),
    [
        (SNAPSHOT, [FAILED, PUT_BACK], StepEnd.INSTALLATION_REPAIRED),
        (SNAPSHOT, [FAILED, PUT_BACK, HALF | {"known": True}], StepEnd.INSTALLATION_REPAIRED),
        (SNAPSHOT, [FAILED, PUT_BACK, HALF], StepEnd.ROLLED_BACK),
        (
            replace(SNAPSHOT, bake_seconds=ending.LITTLE_DISCARDED + 1),
            [FAILED, PUT_BACK, HALF],
            StepEnd.INSTALLATION_STOPPED_LATE,
        ),
        (replace(SNAPSHOT, rollback="never"), [FAILED, PUT_BACK, HALF], StepEnd.INSTALLATION_STOPPED_LATE),
    ],
    ids=["put back", "beside an earlier one", "early", "late", "never"],
)
def test_after_dpkg_has_stopped_only_a_cheap_rollback_is_made(
    tmp_path: Path, plan: Plan, notes: list[dict[str, Any]], end: StepEnd
) -> None:
    result, report = go(Play(tmp_path, plan, script=says(Outcome.SCRIPT_FAILED, *notes)))
    assert report.end == end
    assert result.outcome is (Outcome.ROLLED_BACK if end is StepEnd.ROLLED_BACK else Outcome.SCRIPT_FAILED)
    assert report.suspects == [Suspect(name="app", version="2", why=INSTALLATION)]


@pytest.mark.parametrize(
    ("plan", "script", "options"),
    [
        (SNAPSHOT, "apt.sh", ["--put-back"]),
        (SNAPSHOT, "dnf.sh", []),
        (replace(SNAPSHOT, protect="none"), "apt.sh", []),
    ],
)
def test_a_downgrade_is_allowed_only_with_a_way_back(
    tmp_path: Path, plan: Plan, script: str, options: list[str]
) -> None:
    play = Play(tmp_path, plan)
    go(play)
    context = play.context()
    context.job = replace(context.job, script=assembled(script))
    assert repair_options(context) == options


def test_a_dry_run_whose_guest_is_restarted_has_changed_nothing(tmp_path: Path) -> None:
    play = Play(tmp_path, Plan(), dry_run=True, script=says(Outcome.TARGET_LOST, changes=b""))
    assert go(play)[1].end == StepEnd.NOT_RUNNING


def test_a_health_check_is_named_by_its_probes_and_not_by_its_dry_run(tmp_path: Path) -> None:
    plan = replace(SNAPSHOT, protect="none", verifies="op-0")
    offline = says(Outcome.SCRIPT_FAILED, OFFLINE)
    assert go(Play(tmp_path / "well", plan, dry_run=True, script=offline))[1].end == StepEnd.DONE
    moving = Play(tmp_path / "moving", plan, GuestNode(lock="migrate", disk={"app": "0"}), dry_run=True)
    assert go(moving)[1].end == StepEnd.OUT_OF_SIGHT


@pytest.mark.parametrize(
    ("services", "probe_passes", "end"),
    [
        ("broken", True, StepEnd.UNHEALTHY),
        ("degraded", True, StepEnd.FAILED),
        ("unknown", True, StepEnd.FAILED),
        ("healthy", False, None),
        ("healthy", True, StepEnd.DONE),
    ],
)
def test_only_broken_services_give_a_later_check_the_end_that_rolls_back(
    tmp_path: Path, services: str, probe_passes: bool, end: StepEnd | None
) -> None:
    context = Play(tmp_path, dry_run=True).context()
    context.remember(watch_after=Watch(result=services))
    context.probes.append(ProbeResult(name="tcp 80", stage="after", healthy=probe_passes))
    assert ending.of_health_check(context) is end


def test_a_guest_that_fails_after_a_script_without_changes_is_not_rolled_back(tmp_path: Path) -> None:
    play = Play(tmp_path, SNAPSHOT)
    play.script = lambda: play.node.disk.update(app="down") or says(Outcome.NOTHING_TO_DO)()
    assert go(play)[1].end == StepEnd.NOTHING_TO_DO


@pytest.mark.parametrize(("rollback", "outcome"), [("auto", Outcome.ROLLED_BACK), ("never", Outcome.SCRIPT_FAILED)])
def test_a_repaired_installation_does_not_excuse_a_broken_service(
    tmp_path: Path, rollback: str, outcome: Outcome
) -> None:
    play = Play(tmp_path, replace(SNAPSHOT, rollback=rollback))
    play.script = lambda: play.node.disk.update(app="down") or says(Outcome.SCRIPT_FAILED, FAILED, PUT_BACK)()
    assert go(play)[0].outcome is outcome


def test_a_cancelled_check_rolls_nothing_back_and_stays_cancelled(tmp_path: Path) -> None:
    def script() -> RunResult:
        (play.job_dir / "cancel").touch()
        play.node.ha = "migrate"
        return says(Outcome.SCRIPT_FAILED, FAILED, HALF)()

    play = Play(tmp_path, replace(SNAPSHOT, bake_seconds=60), script=script)
    result, report = go(play)
    assert result.outcome is Outcome.CANCELLED
    assert not report.rolled_back
    assert not play.context().journal.facts.out_of_sight


def test_a_serving_guest_is_rolled_back_for_dpkg_only_if_its_script_has_failed(tmp_path: Path) -> None:
    assert go(Play(tmp_path, SNAPSHOT, script=says(Outcome.TIMED_OUT, FAILED, HALF)))[1].end == StepEnd.FAILED


def test_a_guest_that_ran_only_for_its_patch_loses_nothing_by_a_late_rollback(tmp_path: Path) -> None:
    plan = replace(SNAPSHOT, start_stopped=True, bake_seconds=ending.LITTLE_DISCARDED + 1)
    play = Play(tmp_path, plan, GuestNode(running=False), script=says(Outcome.SCRIPT_FAILED, FAILED, HALF))
    assert go(play)[1].end == StepEnd.ROLLED_BACK


@pytest.mark.parametrize(("age", "is_cheap"), [(ending.LITTLE_DISCARDED, True), (-3600, False), (None, False)])
def test_a_rollback_of_unknown_cost_is_not_cheap(tmp_path: Path, age: int | None, is_cheap: bool) -> None:
    context = Play(tmp_path, SNAPSHOT).context()
    made_at = "" if age is None else stamp(context.now() - timedelta(seconds=age))
    context.remember(protection=Protection(kind="snapshot", name="nanny-1", made_at=made_at))
    end = ending.of_stop(context, says(Outcome.SCRIPT_FAILED, FAILED, HALF)())
    assert end is (StepEnd.INSTALLATION_STOPPED if is_cheap else StepEnd.INSTALLATION_STOPPED_LATE)


@pytest.mark.parametrize(("running", "end"), [(True, StepEnd.DONE), (False, StepEnd.OUT_OF_SIGHT)])
def test_a_move_voids_only_a_watch_that_has_not_passed(tmp_path: Path, running: bool, end: StepEnd) -> None:
    play = Play(tmp_path, replace(SNAPSHOT, probes=[Probe(kind="services")]))
    after_the_script(play, running=running, ha="migrate")
    assert go(play)[1].end == end


@pytest.mark.parametrize("doubt", ["", "packages", "updater", "services", "failure", "images", "hook", "reboot"])
def test_idle_updaters_make_a_snapshot_needless_only_without_any_doubt(tmp_path: Path, doubt: str) -> None:
    context = Play(tmp_path, Plan(hooks=[hook("post" if doubt == "hook" else "pre")])).context()
    script_record.save(context, says(Outcome.OK if doubt == "packages" else Outcome.NOTHING_TO_DO)())
    context.remember(
        updater_runs=[UpdaterRun(result=UpdaterResult(name="wiki", has_run=True), is_idle=doubt != "updater")],
        watch_after=Watch(result="unknown" if doubt == "services" else "healthy"),
        reboot_follows=doubt == "reboot",
    )
    if doubt == "images":
        context.journal.begin(RECREATE)
    checked = RunResult(Outcome.UNHEALTHY if doubt == "failure" else Outcome.OK, "")
    assert ending.of_idle_updaters(context, checked) is (None if doubt else StepEnd.NOTHING_TO_DO)


def test_a_failed_script_without_a_result_is_no_stopped_installation(tmp_path: Path) -> None:
    failed = replace(says(Outcome.SCRIPT_FAILED)(), done=None)
    assert ending.of_stop(Play(tmp_path, SNAPSHOT).context(), failed) is None


@pytest.mark.parametrize(("changes", "end"), [(b"[]\n", StepEnd.PACKAGES_LOCKED), (b"", None), (b"[{", None)])
def test_a_script_without_a_readable_package_list_may_have_changed_something(
    changes: bytes, end: StepEnd | None
) -> None:
    assert ending.said_by_script(says(Outcome.BLOCKED, changes=changes)()) is end
