"""The node's test of a known symptom through the steps of a search: fail, work, fail, work."""

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

import pytest

from nanny_ops.machine.procedure import target_network
from nanny_ops.machine.procedure.health.logs import reading
from nanny_ops.machine.procedure.health.logs.counts import Course
from nanny_ops.machine.procedure.network_probe import Checked, NetworkCheck
from nanny_ops.machine.procedure.regressions import replay, retest
from nanny_ops.machine.procedure.regressions.period import PeriodStore
from nanny_ops.machine.procedure.regressions.symptom import key_of, seconds
from nanny_ops.machine.run import ProcessResult
from nanny_ops.protocol.regression import ENDED, FAILS, UNUSED, Regression, Tally
from tests.unit.machine.procedure.regressions.guest import APP, JOB, Guest

LOGGED = {
    "job": ("job", JOB, "", JOB),
    "request": ("request", APP, "", "GET /notes/"),
    "process": ("process", APP, "", APP),
    "error_line": ("error_line", APP, "", "failed send packet"),
}


class Searched(Guest):
    """A guest with a web port, whose logs are counted from the time that the query names."""

    def __init__(self, directory: Path) -> None:
        super().__init__(directory)
        self.since, self.status, self.key = 0, 500, key_of("service", APP)
        self.unread: list[str] = []
        self.own: list[int] = []
        #: The status of ``/notes/`` for the node's own requests, and the URLs of those requests.
        self.notes, self.asked = 200, list[str]()

    def step(self) -> int:
        period, now = self.period(), self.after(60).now()
        store = PeriodStore(self.play.directory, self.play.node.vmid)
        store.write(replace(period, downgrades=[*period.downgrades, (now - 50, now)]))
        return now

    def use(self, *results: bool, gap: int = 30) -> None:
        self.runs += [(self.after(gap).now(), works) for works in results]

    def tested(self) -> tuple[Regression, bool]:
        result = self.after(1).check(tested=[self.key])
        return next(one for one in result.regressions if one.key == self.key), self.key in result.tested

    def read_logs(self, began: int) -> reading.Reading:
        gaps = [(began, self.since - 1), *zip(self.own[::2], self.own[1::2], strict=True)]
        runs, self.runs = self.runs, [run for run in self.runs if not any(a <= run[0] <= b for a, b in gaps)]
        found, self.runs = super().read_logs(began), runs
        status = self.status if self.logged[0] == "request" else 0
        courses = {one.key: Course(status=status, occasions=one.counts.bad) for one in found.since}
        since = []
        for one in found.since:
            between = sum(works for time, works in runs if one.counts.first_bad < time < one.counts.last_bad)
            recovered = sum(works for time, works in runs if 0 < one.counts.last_bad < time)
            since.append(replace(one, counts=replace(one.counts, between=between, recovered=recovered)))
        return replace(found, since=since, unread=self.unread, courses=courses)

    def serve(self, _context: object, checks: list[NetworkCheck]) -> list[Checked]:
        self.asked += [one.url for one in checks if one.url.endswith("/notes/")]
        statuses = [self.notes if one.url.endswith("/notes/") else 200 for one in checks]
        return [Checked("", f"page {one.url} {status} - -") for one, status in zip(checks, statuses, strict=True)]

    def _answer(self, argv: Sequence[str]) -> ProcessResult:
        if list(argv[3:4]) == ["sources"]:
            self.since, self.own = int(argv[6]), [int(time) for time in argv[7].split()]
        if argv[2:] and "list_profile" in argv[2] and self.logged[0] == "request":
            served = f"service {APP} running app {APP}\nport tcp/80 0.0.0.0 nginx {APP}\nend a\n"
            return ProcessResult(argv=(), exit_code=0, stdout=served.encode(), stderr=b"")
        return super()._answer(argv)


@pytest.fixture
def searched(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Searched:
    made = Searched(tmp_path)
    monkeypatch.setattr(reading, "read", lambda answer: made.read_logs(int(answer.output)))
    monkeypatch.setattr(target_network, "check", made.serve)
    return made


def fail(guest: Searched, signal: str, *uses: bool) -> None:
    """Patch the guest, let a check find the failure, and run the first test."""
    guest.logged = LOGGED.get(signal, guest.logged)
    guest.use(*[True] * (20 if signal in ("job", "request") else 0))
    guest.patch(app="2", tool="2")
    if signal in LOGGED:
        guest.key = key_of(signal, guest.logged[3], guest.logged[1])
        guest.use(*(uses or [False] * 12))
    else:
        guest.state = "failed"
    guest.check()
    assert guest.tested()[0].state == FAILS


@pytest.mark.parametrize("signal", ["job", "request"])
def test_a_job_or_request_has_a_result_only_from_a_use_after_each_step(searched: Searched, signal: str) -> None:
    fail(searched, signal)
    for works in (True, False, True, True):
        step = searched.step()
        assert searched.tested()[0].state == UNUSED
        searched.use(works)
        found, is_observed = searched.tested()
        assert (found.state, is_observed) == (ENDED if works else FAILS, True)
        assert seconds(found.worked_at if works else found.last_at) > step


@pytest.mark.parametrize("signal", ["process", "error_line"])
def test_a_crash_or_error_line_ends_by_silence_and_reopens_at_its_next_failure(searched: Searched, signal: str) -> None:
    fail(searched, signal)
    for works in (True, False, True):
        step = searched.step()
        searched.use(False, gap=5)  # the restart causes it
        found, is_observed = searched.tested()
        assert (found.state, is_observed, seconds(found.last_at) < step) == (UNUSED, True, True)
        searched.use(*[] if works else [False])
        assert searched.after(900 if works else 0).tested()[0].state == (ENDED if works else FAILS)


@pytest.mark.parametrize(("state", "unread"), [("failed", []), ("active", ["A log could not be read: journal."])])
def test_silence_is_not_observed_if_the_service_is_down_or_a_log_is_unread(
    searched: Searched, state: str, unread: list[str]
) -> None:
    fail(searched, "error_line")
    searched.step()
    searched.state, searched.unread = state, unread
    found, is_observed = searched.after(3600).tested()
    assert (found.state, is_observed) == (UNUSED, False)


def test_a_service_is_judged_by_a_look_after_each_step_without_a_long_wait(searched: Searched) -> None:
    fail(searched, "service")
    for works in (True, False, True):
        step = searched.step()
        searched.state = "active" if works else "failed"
        found, is_observed = searched.tested()
        assert (found.state, is_observed) == (ENDED if works else FAILS, True)
        assert searched.now() - step <= retest.STEADY


def test_a_service_that_the_admin_has_stopped_is_no_success(searched: Searched) -> None:
    fail(searched, "service")
    searched.step()
    searched.state, searched.last_words = "inactive", "Stopped app.service."
    assert not searched.tested()[1]


def test_a_gateway_error_while_the_application_starts_is_no_failure(searched: Searched) -> None:
    fail(searched, "request")
    searched.step()
    searched.status = 502
    searched.use(False)
    assert searched.tested()[0].state == UNUSED
    searched.use(True)
    assert searched.tested()[0].state == ENDED


def test_a_request_that_fails_only_sometimes_needs_many_successes(searched: Searched) -> None:
    searched.notes = 500
    fail(searched, "request", *[True, False] * 12)
    searched.step()
    searched.use(True, True)
    assert searched.tested()[0].state == UNUSED
    searched.use(*[True] * 10)
    assert (searched.tested()[0].state, searched.asked) == (ENDED, [])


def test_a_request_that_the_node_can_reproduce_needs_no_client(searched: Searched) -> None:
    searched.notes = 500
    fail(searched, "request")
    for works in (True, False, True):
        searched.step()
        searched.notes = 200 if works else 500
        assert searched.tested()[0].state == (ENDED if works else FAILS)
    assert set(searched.asked) == {"http://127.0.0.1/notes/"}


@pytest.mark.parametrize("status", [200, 403, 404])
def test_a_request_that_the_node_cannot_reproduce_waits_for_a_client(searched: Searched, status: int) -> None:
    searched.notes = status
    fail(searched, "request")
    searched.step()
    searched.notes = 200
    assert searched.tested()[0].state == UNUSED


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("subject", "successes", "path"),
    [
        ("GET /", 1, ""),
        ("GET /notes/index.php", 1, "notes/index.php"),
        ("GET /notes/", 0, None),
        ("POST /notes/", 1, None),
        ("GET /notes/*", 1, None),
        ("GET /notes/...", 1, None),
        ("GET /../etc", 1, None),
        ("GET //other.example/", 1, None),
        ("GET /notes?id", 1, None),
        ("GET /user/logout", 1, None),
        ("GET /wp-cron.php", 1, None),
        ("GET /relay/on", 1, None),
    ],
)
def test_only_a_plain_get_that_has_worked_before_is_repeated(subject: str, successes: int, path: str | None) -> None:
    symptom = Regression(key="", signal="request", subject=subject, count_before=Tally(good=successes))
    assert replay.path_of(symptom) == path


def test_the_announced_number_of_successes_ends_a_request_that_has_also_worked_during_a_search(
    searched: Searched,
) -> None:
    def checked() -> tuple[str, int]:
        found = next(one for one in searched.after(1).check().regressions if one.key == searched.key)
        return found.state, found.missing_successes

    fail(searched, "request")
    for uses in ([True] * 4, [False] * 3):
        searched.step()
        searched.use(*uses)
    searched.check()
    searched.step()
    assert checked() == (UNUSED, 9)
    searched.use(*[True] * 8)
    assert checked() == (UNUSED, 1)
    searched.use(True)
    assert checked() == (ENDED, 0)
