"""The regression check over a week of patches; ``tests/machines/test_regression_check.py`` has a real guest."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from nanny_ops.diagnosis.sources.recent_patches import OBSERVED
from nanny_ops.machine.interface.plan import Plan, RegressionPlan
from nanny_ops.machine.investigation import patch_reading, profile_reading
from nanny_ops.machine.launch.profile_store import ProfileStore
from nanny_ops.machine.procedure.health import baseline_transfer
from nanny_ops.machine.procedure.health.baseline import Baseline
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.regressions import check, states, symptom
from nanny_ops.machine.run import ProcessResult
from nanny_ops.machine.targets.scope_exec import ScopeExec
from nanny_ops.machine.trust import regression_check
from nanny_ops.machine.trust.policy import Policy
from nanny_ops.patch_scripts import shipped
from nanny_ops.protocol.diagnosis import Scope
from nanny_ops.protocol.regression import ENDED, FAILS, UNUSED, Regression
from nanny_ops.protocol.text import clock
from tests.unit.machine.procedure.regressions.guest import APP, DAY, HOUR, JOB, Guest
from tests.unit.machine.procedure.stage import UNIT


def names(regression: Regression) -> list[str]:
    return [one.name for one in regression.suspects]


@pytest.mark.safeguard
def test_a_service_that_dies_by_day_is_named_with_its_update_and_is_not_started(guest: Guest) -> None:
    assert guest.firm() == {}
    guest.after(10 * HOUR).state = "failed"
    found = guest.firm()[APP]
    assert (found.state, found.patch_id, names(found)) == (FAILS, "job-1", ["app"])
    assert not {"start", "restart"} & set(guest.scripts)
    guest.state = "active"
    assert guest.firm()[APP].state == ENDED


@pytest.mark.safeguard
@pytest.mark.parametrize("versions", [{}, {"other": "3"}], ids=["no patch", "later patch"])
@pytest.mark.parametrize("is_accepted", [False, True])
def test_only_a_passing_check_or_the_admin_ends_a_failure(guest: Guest, versions: dict, is_accepted: bool) -> None:
    guest.after(10 * HOUR).state = "failed"
    key = guest.firm()[APP].key
    guest.after(60 * DAY).patch(**versions)
    assert guest.firm()[APP].state == FAILS
    guest.state = "failed" if is_accepted else "active"
    assert [one.state for one in guest.after(DAY).check(accepted=[key] * is_accepted).regressions] == [ENDED]


def test_a_restart_in_passing_is_no_regression(guest: Guest) -> None:
    guest.state, guest.back_at = "failed", guest.now() + 10
    assert guest.firm() == {}


@pytest.mark.parametrize(
    ("state", "file_state", "last_words", "is_lost"),
    [
        ("inactive", "enabled", "Stopped app.service.", False),
        ("failed", "enabled", "Stopped app.service.\napp.service: Consumed 3s CPU time.", False),
        ("failed", "disabled", "", False),
        ("inactive", "enabled", "app.service: Deactivated successfully.", True),
    ],
)
def test_only_a_service_that_has_ended_by_itself_is_a_regression(
    guest: Guest, state: str, file_state: str, last_words: str, is_lost: bool
) -> None:
    guest.state, guest.file_state, guest.last_words = state, file_state, last_words
    assert bool(guest.check().regressions) is is_lost


@pytest.mark.parametrize("versions", [{}, {"other": "3"}])
def test_the_next_patch_does_not_take_an_unnoticed_loss_for_the_good_state(guest: Guest, versions: dict) -> None:
    guest.state = "failed"
    guest.run_job(works=False)
    guest.patch(**versions)
    found = guest.firm()
    assert (found[APP].patch_id, names(found[APP])) == ("job-1", ["app"])
    assert (found[JOB].patch_id, names(found[JOB])) == ("job-1", ["tool"])


def test_a_weekly_job_is_blamed_on_an_earlier_patch_although_its_log_is_gone(guest: Guest) -> None:
    guest.runs.clear()
    guest.after(DAY).patch(other="3")
    assert guest.period().good_days.patch_id == "job-2"
    guest.after(4 * DAY).run_job(works=False)
    assert names(guest.firm()[JOB]) == ["tool"]


def test_after_a_downgrade_a_job_stays_open_until_it_has_run(guest: Guest) -> None:
    guest.run_job(works=False)
    assert guest.firm()[JOB].state == FAILS
    guest.patch("downgrade", tool="1")
    found = guest.firm()[JOB]
    assert (found.state, found.suspects[0].is_installed) == (UNUSED, False)
    guest.run_job(works=False)
    assert guest.firm()[JOB].state == FAILS
    guest.after(9 * DAY).run_job(works=True)
    assert guest.firm()[JOB].state == ENDED


def test_a_probe_of_the_patch_runs_by_day_too(guest: Guest) -> None:
    guest.probes.append(UNIT)
    guest.patch(app="3")
    guest.play.target.works_with = ()
    assert [one.subject for one in guest.check().regressions] == [f"unit {APP}"]


def test_a_patch_that_was_rolled_back_is_not_blamed(guest: Guest) -> None:
    guest.versions, guest.state = dict.fromkeys(guest.versions, "1"), "failed"
    assert guest.firm() == {}


def test_after_the_observation_period_nothing_runs_in_the_guest(guest: Guest) -> None:
    guest.after(9 * DAY).scripts.clear()
    assert guest.firm() == {}
    assert guest.scripts == []


def test_another_guest_with_the_same_number_is_not_compared(guest: Guest) -> None:
    guest.system, guest.state = "b", "failed"
    result = guest.check()
    assert (result.patch_ids, result.regressions, result.unread) == ([], [], [check.REPLACED])


def test_a_stopped_guest_stays_stopped_and_keeps_its_regression(guest: Guest) -> None:
    guest.state = "failed"
    guest.check()
    guest.play.node.running = False
    result = guest.check()
    assert [one.state for one in result.regressions] == [FAILS]
    assert result.unread
    assert not guest.play.node.running


@pytest.mark.parametrize("may_read_logs", [True, False])
def test_another_node_compares_with_the_carried_state(guest: Guest, tmp_path: Path, may_read_logs: bool) -> None:
    guest.run_job(works=False)
    moved = Guest(tmp_path / "other").after(DAY)
    moved.versions, moved.state = guest.versions, "failed"
    assert moved.check(patch_id="job-1").unread == [check.NO_RECORD]
    carried = baseline_transfer.pack(guest.period().good_state)
    result = moved.check(patch_id="job-1", carried=carried, may_read_logs=may_read_logs)
    assert sorted(map(names, result.regressions)) == ([["app"], ["tool"]] if may_read_logs else [["app"]])
    assert bool({"sources", "evidence"} & set(moved.scripts)) is may_read_logs


def test_a_damaged_record_is_reported_until_the_next_patch(guest: Guest, tmp_path: Path) -> None:
    next((tmp_path / "observations").iterdir()).write_text("{")
    assert guest.check().unread
    guest.patch(app="3")
    assert guest.firm() == {}


@pytest.mark.safeguard
def test_a_check_gets_no_right_that_the_policy_withholds(guest: Guest) -> None:
    claimed = RegressionPlan(alone=True, is_allowed=True, may_read_logs=True)
    job = guest.context(Plan(start_stopped=True), dry_run=True, regression_check=claimed).job
    job = replace(job, sha256=shipped.digests()["apt"])
    job = regression_check.bounded(job, Policy(operations=frozenset({"patch"}), modes=frozenset({"dry-run"})))
    assert (job.plan, job.regression_check) == (None, RegressionPlan(alone=True))
    assert guest.check(is_allowed=False).unread == [check.FORBIDDEN]


def test_an_investigation_finds_a_regression_before_any_check_and_stores_nothing(guest: Guest) -> None:
    guest.state = "failed"
    recent = patch_reading.compared(guest.play.target, guest.period(), guest.play.now())
    assert [(one.key in recent.current, names(one)) for one in recent.regressions] == [(True, ["app"])]
    assert guest.period().regressions == []


@pytest.mark.parametrize(("before", "since", "count"), [(0, 2, 1), (0, 1, 0), (1, 9, 0)])
def test_repeated_restarts_of_a_steady_container_are_crashes(guest: Guest, before: int, since: int, count: int) -> None:
    def look(restarts: int) -> Sample:
        row = f"0||a1|/shop|running|9|0|{guest.play.now():%FT%T}|||{restarts}|image|always|false|bridge|0|||"
        return Sample(profile_rows=[], rows=[f"now\t{guest.now()}\tboot", f"container\t{row}"])

    period = replace(guest.period(), good_state=Baseline(order_id="job-1", before=look(before)))
    assert len(states.restarted_containers(period, look(since))) == count


def test_a_quote_has_no_address_of_a_client_and_no_query_string() -> None:
    quote = "12:30:45 Pool::get failed for 203.0.113.9, 2001:db8::7, anna@example.test at /a?name=x on 127.0.0.1"
    found = symptom.bounded(Regression(key="", signal="", subject="", quote=quote))
    assert found.quote == "12:30:45 Pool::get failed for ..., ..., ... at /a?... on 127.0.0.1"


@pytest.mark.parametrize("may_read_logs", [True, False])
def test_the_command_profile_enters_the_guest_only_if_the_policy_allows_all_commands(
    guest: Guest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, may_read_logs: bool
) -> None:
    def pct(argv: list[str], **_options: object) -> ProcessResult:
        return guest.play.target.command(argv[argv.index("sh") :], 0)

    monkeypatch.setattr(clock, "now", guest.play.now)
    guest.state = "failed"
    target, store = ScopeExec(Scope(type="container", vmid=guest.play.node.vmid), "", pct), ProfileStore(tmp_path)
    assert profile_reading.answer("kept", target, store).output.endswith(f"\n{OBSERVED}\n")
    answer = json.loads(profile_reading.answer("patches", target, store, may_read_logs=may_read_logs).output)
    assert [patch["id"] for patch in answer["patches"]] == ["job-1"]
    assert bool(answer["regressions"]) is may_read_logs
