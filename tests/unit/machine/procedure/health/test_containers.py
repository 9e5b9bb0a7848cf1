"""Docker's containers in the watch, in virtual time."""

from collections.abc import Callable
from datetime import UTC, datetime
from urllib.parse import quote_plus

import pytest

from nanny_ops.machine.procedure import target_query
from nanny_ops.machine.procedure.health import sample
from nanny_ops.machine.procedure.health.judgement import STEADY, Judgement
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.sample_history import Course
from nanny_ops.machine.targets.target import MAX_ARGUMENTS

PATCH, DAY = 1_800_000_000, 86_400
OLD = {"id": "old", "pid": 10, "since": -DAY, "image": "one"}
NEW_ENGINE = f"engine\t2\t{PATCH}"


def look(at=0.0, *, engine=f"engine\t1\t{PATCH - DAY}", boot="first", rows=(), gone=False, **changed) -> Sample:
    """Return a look at a database that was recreated at the time of the patch, unless ``changed`` says otherwise."""
    row = {"ticks": 1, "listens": "1538", "id": "new", "name": "/db", "status": "running", "pid": 11, "exit": 0}
    row |= {
        "since": 0,
        "ended": -1,
        "health": "",
        "restarts": 0,
        "image": "two",
        "policy": "always",
        "removes": "false",
    }
    row |= {"network": "bridge", "interval": "", "kind": "", "published": "", "error": '""'} | changed
    for name in ("since", "ended"):
        row[name] = datetime.fromtimestamp(PATCH + row[name], UTC).strftime("%Y-%m-%dT%H:%M:%S")
    container = [] if gone else ["container\t" + "|".join(map(str, row.values()))]
    return Sample(profile_rows=["end a"], rows=[f"now\t{int(PATCH + at)}\t{boot}", engine, *container, *rows])


def watch(guest: Callable[[float], Sample], **before) -> Judgement:
    judgement, at = Judgement(Course(look(**OLD | before)), 0), 0.0
    while not judgement.result:
        judgement.see(guest(at), at)
        at += judgement.pause
    return judgement


def ended(code: int, **more) -> Callable[[float], Sample]:
    return lambda at: look(at, **{"status": "exited", "pid": 0, "exit": code, "listens": ""} | more)


def crashing(every: int, **more) -> Callable[[float], Sample]:
    return lambda at: look(at, pid=11 + int(at // every), since=at // every * every, restarts=int(at // every), **more)


JOB = {"policy": "no", "listens": "", "since": -60}
CASES = {
    "is recreated": (look, {}, "healthy"),
    "crashes every 3 s without a healthcheck": (crashing(3), {}, "broken"),
    "ends well after each task": (crashing(20, rows=["died\tnew\t0"]), {}, "degraded"),
    "crashed before too": (crashing(3), {"restarts": 30, "since": -2}, "healthy"),
    "waited for its restart before": (crashing(3), {"status": "restarting", "restarts": 30}, "healthy"),
    "ends at once with its new image": (ended(1, policy="no"), {"policy": "no"}, "broken"),
    "ends well with its new image": (ended(0, policy="no"), {"policy": "no"}, "broken"),
    "becomes unhealthy": (lambda at: look(at, health="unhealthy"), {"health": "healthy"}, "broken"),
    "was unhealthy before": (lambda at: look(at, health="unhealthy"), {"health": "unhealthy"}, "healthy"),
    "fails a healthcheck that is new": (lambda at: look(at, health="unhealthy"), {}, "degraded"),
    "becomes unhealthy untouched": (lambda at: look(at, **OLD, health="unhealthy"), {"health": "healthy"}, "degraded"),
    "is unhealthy while it migrates": (
        lambda at: look(at, ticks=int(50 * at), health="healthy" if at > 400 else "unhealthy"),
        {"health": "healthy"},
        "healthy",
    ),
    "never passes its healthcheck": (lambda at: look(at, health="starting"), {"health": "healthy"}, "unknown"),
    "is checked once an hour": (lambda at: look(at, health="starting", interval=3600 * 10**9), {}, "healthy"),
    "runs and listens on nothing": (lambda at: look(at, listens=""), {}, "broken"),
    "has moved a published port": (lambda at: look(at, listens="1F90"), {"published": "5432:5432/tcp"}, "broken"),
    "has moved a private port": (lambda at: look(at, listens="1F90"), {}, "degraded"),
    "was stopped on purpose": (ended(137, **OLD), {"status": "exited", "exit": 137}, "healthy"),
    "is a job that ends": (ended(0, **OLD), JOB, "healthy"),
    "is a job that Docker removes": (lambda at: look(at, gone=True), JOB | {"removes": "true"}, "healthy"),
    "is a command of compose run": (ended(1, **OLD), {"kind": "oneoff"}, "healthy"),
    "is stopped for a backup": (lambda at: look(at, id="old") if at > 200 else ended(0, **OLD)(at), {}, "healthy"),
    "is stopped by somebody": (ended(0, **OLD), {}, "degraded"),
    "dies untouched": (ended(1, **OLD, policy="no"), {"policy": "no"}, "broken"),
    "goes with the engine": (lambda at: look(at, engine="", gone=True), {}, "broken"),
    "is not started by the new engine": (ended(128, **OLD, engine=NEW_ENGINE, error='"OCI runtime"'), {}, "broken"),
    "has no restart policy for the new engine": (ended(0, **OLD, engine=NEW_ENGINE), JOB, "degraded"),
    "is behind an engine that hangs": (lambda at: look(at, engine="engine\t2\t", gone=True), {}, "unknown"),
    "could not be started again": (lambda at: look(at, **OLD, rows=["proof\tpermission denied"]), {}, "degraded"),
    "could be started again": (lambda at: look(at, **OLD, rows=["proof\t"]), {}, "healthy"),
    "is replaced by Swarm": (
        lambda at: look(at, name="/web.1.b", kind="swarm", boot="second", gone=at < 60),
        {"name": "/web.1.a", "kind": "swarm"},
        "healthy",
    ),
}


@pytest.mark.parametrize("case", CASES)
def test_watch_classifies_each_container_behavior(case: str) -> None:
    guest, before, result = CASES[case]
    judgement = watch(guest, **before)
    assert judgement.result == result, judgement.reason


def test_only_a_container_that_was_restarted_is_waited_for() -> None:
    assert watch(look).course.last_at == STEADY
    assert watch(lambda at: look(at, **OLD)).course.last_at == 0


def test_a_service_that_a_reboot_has_left_down_is_started_once_but_a_job_is_not() -> None:
    def to_start(*replaced: str, **before) -> list[str]:
        judgement = Judgement(Course(look(**OLD | before), replaced_images=replaced), 0)
        judgement.see(ended(137, **OLD, boot="second", engine=NEW_ENGINE)(0), 0, may_start=True)
        return judgement.to_start()

    assert (to_start(policy="no"), to_start(**JOB)) == (["container:db"], [])
    assert to_start("one", **JOB) == ["container:db"]


def test_a_job_that_has_ended_before_the_reboot_is_no_loss_after_it() -> None:
    done = ended(0, **OLD, ended=5)(10)
    judgement = Judgement(Course(look(**OLD | JOB), done), 0)
    judgement.see(ended(0, **OLD, ended=5, boot="second", engine=f"engine\t2\t{PATCH + 30}")(40), 40)
    assert judgement.result == "healthy"


def test_a_published_port_is_told_with_its_container() -> None:
    before = look(**OLD, published="5433:5432/tcp")
    before.profile_rows.insert(0, "port tcp/5433 0.0.0.0 docker-proxy docker.service")
    judgement = Judgement(Course(before), 0)
    judgement.see(ended(1)(0), 0)
    assert [change.text for change in judgement.changes] == [
        "container:db has ended with exit code 1 (also unavailable: TCP port 5433)"
    ]


def test_a_target_without_docker_is_asked_in_one_call_and_only_once() -> None:
    first, later = sample.queries(None), sample.queries(look(engine="", gone=True), prove=True)
    # The first look does not know the init system yet, so it has the functions for each.
    assert sum(len(word) + 1 for query in first for word in query.argv) <= MAX_ARGUMENTS
    assert max(len(quote_plus(query.argv[2])) for query in first) < 60_000  # a guest agent takes 64 KiB
    assert sum(query.max_output for query in first) <= target_query.MAX_RESULTS
    assert [query.argv[3] for query in later[1:]] == [
        "units",
        "next_start",
        "runtimes",
        "signs",
        "servers",
        "plugins",
        "listeners",
        "network",
    ]
