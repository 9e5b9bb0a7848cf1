"""The watch with ``undo_losses``, in virtual time: what is restarted, what is waited for, and what goes back."""

from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import NamedTuple

import pytest

from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.procedure.health.answer import Answer, Outcome
from nanny_ops.machine.procedure.health.asking import questions
from nanny_ops.machine.procedure.health.judgement import AT_WORK, LIMIT, Judgement
from nanny_ops.machine.procedure.health.sample import Sample, queries
from nanny_ops.machine.procedure.health.sample_history import Course
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.probe import Probe
from tests.unit.machine.procedure.health.test_judgement import CASES, PATCH, look
from tests.unit.machine.procedure.health.test_serving import OLD
from tests.unit.machine.procedure.stage import Play

GONE = "404,text/html"
LOST = {
    "shows an error with status 200",
    "is disabled",
    "never finishes starting",
    "works without its port until the limit",
}


class Watched(NamedTuple):
    result: str
    seconds: float
    restarted: list[str]


def watch(guest: Callable[[float], Sample], before: Sample | None = None, *, restart_mends: bool = False) -> Watched:
    judgement, at, restarted = Judgement(Course(before or look(**OLD)), 0, undoes_losses=True), 0.0, []
    while True:
        judgement.see(look(at, pid=99, since=90) if restarted and restart_mends else guest(at), at, may_start=True)
        if judgement.result:
            return Watched(judgement.result, at, restarted)
        restarted += [*judgement.to_start(), *judgement.to_remedy]
        judgement.course.started.update(judgement.to_start())
        judgement.note_restarts(judgement.to_remedy, at)
        at += judgement.pause


def other_unit(name: str, kind: str = "simple", **more) -> str:
    return look(**OLD | more).rows[1].replace("app.service", name).replace("simple", kind)


@pytest.mark.parametrize("case", CASES)
def test_the_term_changes_the_result_only_for_a_lost_function(case: str) -> None:
    guest, usual = CASES[case]
    assert watch(guest).result == ("broken" if case in LOST else usual)


@pytest.mark.parametrize(("mends", "result"), [(True, "healthy"), (False, "broken")])
def test_a_lost_page_gets_one_restart_first(mends: bool, result: str) -> None:
    watched = watch(lambda at: look(at, page=GONE), restart_mends=mends)
    assert (watched.result, watched.restarted) == (result, ["app.service"])


def test_a_service_whose_configuration_has_long_been_broken_is_not_restarted() -> None:
    rows = ["check\tapp.service\tconfig_test\tunknown directive"]
    watched = watch(lambda at: look(at, page=GONE, rows=rows, **OLD), look(rows=rows, **OLD))
    assert (watched.result, watched.restarted) == ("broken", [])


@pytest.mark.parametrize(("seconds", "result"), [(600, "healthy"), (9000, "degraded")])
def test_a_job_in_progress_is_waited_for_without_a_restart(seconds: int, result: str) -> None:
    backup = other_unit("backup.service", "oneshot", state="activating start")
    watched = watch(lambda at: look(at, page="503,", rows=[backup]) if at < seconds else look(at))
    assert (watched.result, watched.restarted) == (result, [])


@pytest.mark.parametrize("since", [-3600, 800])
def test_a_job_that_ran_beside_the_function_or_began_after_its_loss_prevents_no_rollback(since: int) -> None:
    def job(start: float) -> list[str]:
        return [other_unit("scan.service", "oneshot", state="activating start", since=start)]

    before = look(rows=job(since) if since < 0 else [], **OLD)
    assert watch(lambda at: look(at, page=GONE, rows=job(min(at, since))), before).result == "broken"


@pytest.mark.parametrize(("age", "ending"), [(86_400, ("broken", ["app.service"])), (60, ("degraded", []))])
def test_a_worker_that_has_stopped_is_started_unless_it_may_be_a_job_of_the_boot(age: int, ending: tuple) -> None:
    def worker(at: float, state: str) -> Sample:
        seen = look(at, host="", pid=1, since=-age, state=state)
        return replace(seen, rows=[row.replace("always", "no") for row in seen.rows])

    watched = watch(
        lambda at: replace(worker(at, "inactive dead"), profile_rows=["end a"]), worker(0, "active running")
    )
    assert (watched.result, watched.restarted) == ending


def waiting(seconds: float, work: Callable[[float], str]) -> Callable[[float], Sample]:
    return lambda at: look(at, host="", rows=[work(at)]) if at < seconds else look(at)


@pytest.mark.parametrize("work", [lambda at: other_unit("mariadb.service", cpu=at / 4), lambda _at: "statement\t77"])
def test_a_migration_in_the_database_is_waited_for_but_not_forever(work: Callable[[float], str]) -> None:
    assert watch(waiting(1500, work)).result == "healthy"
    endless = watch(waiting(9000, work))
    assert (endless.result, endless.restarted) == ("broken", [])
    assert AT_WORK < endless.seconds < AT_WORK + 400


def test_the_usual_load_of_a_database_excuses_nothing() -> None:
    def load(at: float) -> str:
        return other_unit("mariadb.service", cpu=(86_400 + at) / 4)

    watched = watch(waiting(9000, load), look(rows=[load(0)], **OLD))
    assert watched.result == "broken"
    assert watched.seconds < LIMIT / 2


@pytest.mark.parametrize(
    ("undo_losses", "stays", "end"),
    [(True, True, StepEnd.LOSS_STAYS), (True, False, StepEnd.ROLLED_BACK), (False, True, StepEnd.ROLLBACK_FAILED)],
)
def test_a_loss_that_outlasts_the_rollback_clears_the_updates(
    tmp_path: Path, undo_losses: bool, stays: bool, end: StepEnd
) -> None:
    play = Play(tmp_path, Plan(protect="require-snapshot", probes=[Probe(kind="services")], undo_losses=undo_losses))

    def serve() -> None:
        is_lost = play.scripts_run if stays else play.node.disk["app"] == "2"
        play.target.serving = "end a\n" if is_lost else "service app.service running app app.service\nend a\n"

    play.target.before = serve
    assert play.workflow().run().end is end
    assert play.node.disk["app"] == "1"


def serving(seen: Sample, *items: str) -> Sample:
    return replace(seen, profile_rows=[*items, *seen.profile_rows])


@pytest.mark.parametrize(
    ("proxy", "result"),
    [
        (["upstream\t12000"], "broken"),
        (["backend\t12000"], "broken"),
        (["upstream\t9000"], "healthy"),
        (["upstream\t12000", "upstream\t9000"], "healthy"),
        ([], "healthy"),
    ],
)
def test_a_local_port_may_move_unless_its_proxy_stays_behind(proxy: list[str], result: str) -> None:
    port = "port tcp/{} 127.0.0.1 api app.service"
    before = serving(look(**OLD), port.format(12000))
    assert watch(lambda at: serving(look(at, rows=proxy), port.format(9000)), before).result == result


def with_timer(at: float, period: int, failing: range = range(0), takes: int = 1) -> Sample:
    """Return a look at a job that began 10 seconds before the patch; the runs that begin in ``failing`` fail."""

    def stamp(seconds: float) -> str:
        return datetime.fromtimestamp(PATCH + seconds, UTC).strftime("%Y-%m-%d %H:%M:%S")

    began = int((at + 10) // period * period - 10)
    if at < began + takes:
        return look(at, rows=[other_unit("job.service", "oneshot", state="activating start", since=began)], **OLD)
    job = other_unit(
        "job.service", "oneshot", state="failed failed" if began in failing else "inactive dead", since=began
    )
    job = job.replace("UTC\t", f"UTC\tFri {stamp(began + takes)} UTC")
    seen = look(at, rows=[job, f"next_run\tjob.service\t{stamp(began + period)}"], **OLD)
    return serving(seen, "service job.service failed - -") if began in failing else seen


@pytest.mark.parametrize(
    ("period", "failing", "takes", "result", "longest"),
    [
        (60, range(9000), 1, "broken", 200),
        (15, range(15, 9000), 1, "broken", 200),
        (20, range(9000), 9, "broken", 250),
        (60, range(60), 1, "healthy", 150),
        (60, range(0), 1, "healthy", 60),
        (86_400, range(0), 1, "healthy", 0),
    ],
)
def test_only_a_frequent_job_is_waited_for(period: int, failing: range, takes: int, result: str, longest: int) -> None:
    watched = watch(lambda at: with_timer(at, period, failing, takes), with_timer(0, period))
    assert watched.result == result
    assert watched.seconds <= longest


@pytest.mark.parametrize(
    ("is_in_use", "was_enabled", "result"),
    [(True, False, "broken"), (False, False, "degraded"), (True, True, "degraded")],
)
def test_a_failed_arrival_goes_back_only_as_a_new_rival_for_a_port(
    is_in_use: bool, was_enabled: bool, result: str
) -> None:
    rows = [other_unit("stub.service", state="failed failed"), *(["port_in_use\tstub.service"] if is_in_use else [])]
    before = look(rows=[other_unit("stub.service", state="inactive dead")] if was_enabled else [], **OLD)
    watched = watch(lambda at: serving(look(at, rows=rows, **OLD), "service stub.service failed - -"), before)
    assert watched.result == result


def test_a_cache_is_asked_on_any_port_but_the_bus_of_its_cluster() -> None:
    ports = ["7000 0.0.0.0 redis-server", "17000 0.0.0.0 redis-server", "11300 0.0.0.0 memcached"]
    seen = serving(look(), *(f"port tcp/{port} cache.service" for port in ports))
    assert {one.name for one in questions.choose(seen)} == {"Redis on port 7000", "memcached on port 11300"}


@pytest.mark.parametrize(("started", "result"), [(-21, "healthy"), (-900, "degraded")])
def test_a_success_that_is_logged_only_at_each_start_is_not_missed(started: int, result: str) -> None:
    line = f"repeats\tapp.service\tline\tgood\t7\t3\t{PATCH - 140}\t{PATCH - 20}\t60\t"
    assert watch(look, look(pid=1, since=started, rows=[line])).result == result


@pytest.mark.parametrize(("period", "is_named"), [(60, True), (86_400, False)])
def test_a_later_look_names_a_frequent_job_since_systemd_lists_no_idle_unit(period: int, is_named: bool) -> None:
    assert any("job.service" in query.argv for query in queries(with_timer(0, period))) is is_named


def test_a_success_that_earlier_questions_may_have_caused_is_not_missed() -> None:
    line = f"repeats\tapp.service\tline\tgood\t7\t3\t{PATCH - 140}\t{PATCH - 20}\t60\t"
    answers = {"FTP on port 21": Answer(protocol="FTP", unit="app.service", steps={"greets": Outcome()})}
    before = replace(look(rows=[line], **OLD), answers=answers)
    assert watch(lambda at: replace(look(at), answers=answers), before).result == "healthy"


@pytest.mark.parametrize(("pid", "result"), [(74, "healthy"), (75, "broken")])
def test_a_socket_that_is_named_after_its_process_goes_with_it(pid: int, result: str) -> None:
    before = serving(look(pid=pid, since=-900), "socket /run/master.sock.74.tmp listening nginx app.service")
    assert watch(look, before).result == result
