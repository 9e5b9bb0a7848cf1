"""The services of lingering users, in virtual time; ``integration/applications/test_podman.py`` has real ones."""

import time
from collections.abc import Callable
from types import SimpleNamespace

import pytest

from nanny_ops.machine.procedure.health import baseline_transfer
from nanny_ops.machine.procedure.health.baseline import Baseline
from nanny_ops.machine.procedure.health.judgement import Judgement
from nanny_ops.machine.procedure.health.sample import Sample, queries
from nanny_ops.machine.procedure.health.sample_history import Course
from nanny_ops.machine.procedure.regressions import states

MANAGER, NOW = "user@1000.service", 1_800_000_000
WEB = f"{MANAGER}/web.service"


def row(name: str, state: str, crashes: int = 0) -> str:
    sub = {"active": "running", "activating": "start"}.get(state, state)
    started = time.strftime("%a %F %T UTC", time.gmtime(NOW if crashes else NOW - 9000))
    fields = [
        name,
        "nginx.service",
        "notify",
        state,
        sub,
        "success",
        "generated",
        "loaded",
        crashes,
        7 + crashes,
        started,
    ]
    return "\t".join(map(str, ["unit", *fields, *[""] * 6, "default.target", "", "", crashes]))


def look(web="active", manager="active", *, tag="lingers", boot="first", crashes=0) -> Sample:
    rows = [
        f"now\t{NOW}\t{boot}",
        f"{tag}\t{MANAGER}",
        web and row(WEB, web, crashes),
        manager and row(MANAGER, manager),
    ]
    return Sample(profile_rows=["end a"], rows=rows)


def slow_boot(at: float) -> Sample:
    steps = [("", ""), ("", "activating"), ("activating", "active"), ("activating", "active"), ("active", "active")]
    return look(*steps[min(int(at // 90), 4)], boot="second")


CASES = {
    "fails": (look(), lambda _: look("failed"), "broken"),
    "keeps crashing": (look(), lambda at: look(crashes=1 + int(at // 4), boot="second"), "broken"),
    "loses its manager": (look(), lambda _: look("", "failed"), "broken"),
    "has a silent manager": (look(), lambda _: look(""), "unknown"),
    "had a silent manager": (look("", tag="user_unread"), lambda _: look(""), "unknown"),
    "is unread for a moment": (look(), lambda at: look("" if at < 20 else "active"), "healthy"),
    "had failed before": (look("failed"), lambda _: look("failed"), "healthy"),
    "is unknown to an older baseline": (look("", tag=""), lambda _: look("failed"), "healthy"),
    "ends with the lingering": (look(), lambda _: look("", "", tag=""), "healthy"),
    "starts slowly after a boot": (look(), slow_boot, "healthy"),
}


@pytest.mark.parametrize(("before", "guest", "result"), CASES.values(), ids=CASES)
def test_the_watch_of_a_users_service(before: Sample, guest: Callable[[float], Sample], result: str) -> None:
    judgement, at = Judgement(Course(before), 0), 0.0
    while not judgement.result:
        judgement.see(guest(at), at)
        at += judgement.pause
    assert judgement.result == result


@pytest.mark.parametrize(("manager", "is_told"), [("activating", True), ("active", False)])
def test_a_manager_that_was_still_starting_gets_a_note(manager: str, is_told: bool) -> None:
    judgement = Judgement(Course(look("", manager)), 0)
    judgement.see(look(), 0)
    assert any("not all of its services" in one.change.text for one in judgement.findings) is is_told


def test_a_users_service_cannot_pass_for_one_of_the_system() -> None:
    assert look(manager="").find("nginx.service") is None


def test_another_node_asks_for_it_and_does_not_start_it() -> None:
    carried = baseline_transfer.unpack(baseline_transfer.pack(Baseline(order_id="a", before=look())), "a")
    assert WEB in queries(carried.before)[1].argv
    assert not baseline_transfer.allows_start(WEB, look("failed"))


@pytest.mark.parametrize(
    ("earlier", "now", "named"),
    [(0, look("failed"), [WEB]), (0, look(crashes=3), [WEB]), (2, look(crashes=5), []), (0, look(""), [])],
)
def test_the_regression_check_names_a_failure_and_new_crashes(earlier: int, now: Sample, named: list[str]) -> None:
    good_state = SimpleNamespace(before=look(crashes=earlier))
    period = SimpleNamespace(good_state=good_state, told=(), patches=[SimpleNamespace(ended=NOW - 5000)])
    lost = [one.unit for one in states.losses(period, now, set(), ())]
    assert lost + [one.regression.service for one in states.restarted_user_units(period, now)] == named
