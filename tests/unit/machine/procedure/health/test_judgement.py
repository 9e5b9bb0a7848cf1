"""The watch in virtual time: what is waited for, what rolls back, and what only needs attention."""

from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from nanny_ops.machine.procedure.health.judgement import LIMIT, STEADY, Judgement
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.sample_history import Course
from nanny_ops.machine.procedure.health.web import pages

PATCH = 1_800_000_000
URL = "http://127.0.0.1/"
ERRORS = "errors\tapp.service\t10"


def look(at=0.0, *, pid=2, since=0.0, state="active running", host="0.0.0.0", page="200,text/html", **more) -> Sample:
    """Return a look at a web server, ``at`` seconds after the patch."""
    active, sub = state.split()
    started = datetime.fromtimestamp(PATCH + since, UTC).strftime("%a %Y-%m-%d %H:%M:%S UTC")
    file, restarts, cpu = more.get("file", "enabled"), more.get("restarts", 0), int(1e9 + more.get("cpu", 0) * 1e9)
    unit = ["unit", "app.service", "app.service", "simple", active, sub, "success", file, "loaded", restarts, pid]
    unit += [started, "", 0, "1min 30s", "always", cpu, "", "", "", "", restarts]
    served = {"active": "running", "activating": "starting"}.get(active, active)
    ports = [f"port tcp/80 {host} nginx app.service"] if host and active == "active" else []
    rows = [f"now\t{int(PATCH + at)}\tboot", "\t".join(map(str, unit)), *more.get("rows", ())]
    profile_rows = [f"service app.service {served} nginx app.service", *ports, "end a"]
    return Sample(profile_rows=profile_rows, rows=rows, pages={URL: page} if ports else {})


def watch(guest: Callable[[float], Sample], **before) -> tuple[str, float]:
    judgement, at = Judgement(Course(look(**{"pid": 1, "since": -86_400} | before)), 0), 0.0
    while True:
        judgement.see(guest(at), at)
        if judgement.result:
            return judgement.result, at
        at += judgement.pause


def crashing(every: float, until: float = LIMIT) -> Callable[[float], Sample]:
    def guest(at: float) -> Sample:
        count = int(min(at, until) // every)
        return look(at, pid=2 + count, since=count * every, restarts=count)

    return guest


def test_a_guest_on_which_nothing_was_restarted_does_not_wait() -> None:
    assert watch(lambda at: look(at, pid=1, since=-86_400)) == ("healthy", 0)


def test_a_restarted_service_is_watched_until_it_has_stayed_up() -> None:
    assert watch(look) == ("healthy", STEADY)


CASES = {
    "opens its port late": (lambda at: look(at, host="0.0.0.0" if at > 200 else ""), "healthy"),
    "starts for ten minutes": (lambda at: look(at) if at > 600 else look(at, state="activating start"), "healthy"),
    "retries for a minute": (crashing(5, until=60), "healthy"),
    "migrates behind a 502": (lambda at: look(at, cpu=at, page="200,text/html" if at > 400 else "502,"), "healthy"),
    "now redirects": (lambda at: look(at, page="302,"), "healthy"),
    "crashes every 8 s": (crashing(8), "broken"),
    "crashes every 40 s": (crashing(40), "broken"),
    "has failed": (lambda at: look(at, state="failed failed"), "broken"),
    "answers 502": (lambda at: look(at, page="502,"), "broken"),
    "moved to loopback": (lambda at: look(at, host="127.0.0.1"), "broken"),
    "hangs without its port": (lambda at: look(at, host=""), "broken"),
    "shows an error with status 200": (lambda at: look(at, page="200,text/html,error"), "degraded"),
    "keeps logging errors": (lambda at: look(at, rows=[ERRORS]), "degraded"),
    "logs errors for a minute": (lambda at: look(at, rows=[ERRORS] if at < 80 else []), "healthy"),
    "is disabled": (lambda at: look(at, file="disabled"), "degraded"),
    "never finishes starting": (lambda at: look(at, state="activating start"), "unknown"),
    "works without its port until the limit": (lambda at: look(at, host="", cpu=at), "unknown"),
}


@pytest.mark.parametrize("case", CASES)
def test_watch_classifies_each_service_behavior(case: str) -> None:
    guest, result = CASES[case]
    assert watch(guest)[0] == result


@pytest.mark.safeguard
def test_a_telling_error_does_not_end_the_watch_before_the_crash_loop_shows() -> None:
    def guest(at: float) -> Sample:
        count = int(at // 8)
        logged = datetime.fromtimestamp(PATCH + at, UTC).strftime("%Y-%m-%d %H:%M:%S")
        error = f"telling_journal\tapp.service\tmodule\t{logged}\t{logged}\tNo module named queue"
        return look(at, pid=2 + count, since=count * 8, restarts=count, rows=[error, "journal_begins\tapp.service\t1"])

    assert watch(guest, rows=["signs"])[0] == "broken"


def test_a_crash_loop_from_before_the_patch_is_no_loss() -> None:
    assert watch(crashing(8), restarts=40, since=-5)[0] == "healthy"


def test_errors_count_only_if_they_are_new_and_something_was_restarted() -> None:
    assert watch(lambda at: look(at, rows=[ERRORS]), rows=[ERRORS]) == ("healthy", STEADY)
    assert watch(lambda at: look(at, pid=1, since=-86_400, rows=[ERRORS])) == ("healthy", 0)


def test_a_502_of_a_proxy_for_other_machines_does_not_roll_back() -> None:
    assert watch(lambda at: look(at, page="502,"), rows=["web\tremote"])[0] == "degraded"


def test_a_configuration_test_counts_only_if_it_passed_before() -> None:
    passes, fails = "check\tapp.service\tconfig_test\t", "check\tapp.service\tconfig_test\tunknown directive"
    assert [watch(lambda at: look(at, rows=[fails]), rows=[row])[0] for row in (passes, fails)] == [
        "degraded",
        "healthy",
    ]


def test_only_known_web_servers_and_ports_are_asked() -> None:
    ports = ["80 0.0.0.0 nginx", "9100 0.0.0.0 python3", "443 0.0.0.0 sshd", "5432 127.0.0.1 postgres"]
    seen = Sample(
        profile_rows=[*(f"port tcp/{port} -" for port in ports), "end a"], rows=["site\tshop.test", "site\t_"]
    )
    assert [page.url for page in pages.choose(seen)] == [URL, "http://shop.test/"]


def test_a_crash_loop_is_found_if_the_first_look_falls_between_two_starts() -> None:
    def guest(at: float) -> Sample:
        seen = crashing(8)(at)
        return seen if at else replace(seen, profile_rows=["service app.service failed - -", *seen.profile_rows[1:]])

    assert watch(guest)[0] == "broken"
