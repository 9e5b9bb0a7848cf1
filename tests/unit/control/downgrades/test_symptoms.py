"""The control plane's reading of a reported failure through the steps of a search: fail, work, fail, work."""

from datetime import datetime, timedelta
from typing import Any

import pytest

from nanny_ops.control.downgrades import symptoms
from nanny_ops.control.failures.known_regression import KnownRegression
from nanny_ops.protocol.downgrade_run import DowngradeRequest
from nanny_ops.protocol.regression import Regression
from nanny_ops.protocol.text.clock import EPOCH, stamp
from tests.unit.control.downgrades.stored_guest import Guest
from tests.unit.protocol.test_downgrade import NOW


def at(seconds: int) -> datetime:
    return NOW + timedelta(seconds=seconds)


class Search:
    """The orders of a search that began at second 0, for a failure since second -600."""

    def __init__(self, guest: Guest, signal: str, **report: Any) -> None:
        self.guest, self.signal, self.report = guest, signal, report or {"tested": ["cart"]}
        self.placed: list[str] = []
        self.changed_at = EPOCH

    def step(self, second: int) -> None:
        self._add({}, "apply", second)
        self.changed_at = at(second)

    def check(self, second: int, state: str, failed: int, worked: int | None = None, count: int = 21) -> str:
        row = {"key": "cart", "signal": self.signal, "subject": "cart", "state": state, "count_since": {"bad": count}}
        row |= {
            "since": stamp(at(-600)),
            "last_at": stamp(at(failed)),
            "worked_at": stamp(at(worked)) if worked else "",
        }
        self.last = self._add({"regression_check": {"regressions": [row], **self.report}}, "dry-run", second)
        return symptoms.read(None, self.guest.machine, self.last, ["cart"], self.changed_at)["cart"]

    def _add(self, report: dict[str, Any], mode: str, second: int) -> Any:
        self.placed.append(key := f"order-{len(self.placed)}")
        request = DowngradeRequest(agent_id="pve1", vmid=100, search=True)
        self.guest.orders.add("search", kind="downgrade", request=request, result={"orders": self.placed})
        return self.guest.orders.add(key, report, request={"mode": mode}, parent_id="search", created_at=at(second))


@pytest.fixture(autouse=True)
def _no_damage(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(symptoms, "needs_repair", lambda _machine: False)


@pytest.mark.parametrize("signal", ["job", "request"])
def test_a_job_or_request_needs_a_failure_or_a_success_after_each_step(guest: Guest, signal: str) -> None:
    search = Search(guest, signal)
    assert search.check(0, "fails", -500) == "stays"
    search.step(100)
    assert [search.check(110, "fails", -500), search.check(140, "ended", -500, 130)] == ["unknown", "ended"]
    search.step(200)
    assert [search.check(210, "ended", -500, 130), search.check(240, "fails", 230, 130)] == ["unknown", "stays"]
    search.step(300)
    assert [search.check(310, "fails", 230, 130), search.check(340, "ended", 230, 330)] == ["unknown", "ended"]


def test_a_state_is_decided_by_a_look_that_could_observe_it(guest: Guest) -> None:
    search = Search(guest, "service")
    assert search.check(0, "fails", 0) == "stays"
    search.step(100)
    assert [search.check(110, "fails", 0), search.check(120, "ended", 0)] == ["unknown", "ended"]
    search.step(200)
    assert search.check(210, "fails", 210) == "stays"
    search.step(300)
    assert search.check(310, "ended", 210) == "ended"
    search.report = {"tested": []}
    assert search.check(320, "ended", 210) == "unknown"


@pytest.mark.parametrize("signal", ["process", "error_line"])
def test_the_required_silence_is_the_same_at_each_step(guest: Guest, signal: str) -> None:
    search = Search(guest, signal)
    assert search.check(0, "fails", 0) == "stays"  # every 30 seconds, which needs a silence of 170
    search.step(100)
    assert [search.check(260, "ended", 0), search.check(270, "unused", 0)] == ["unknown", "ended"]
    search.step(3000)
    assert [search.check(3010, "ended", 0), search.check(3040, "fails", 3030, count=22)] == ["unknown", "stays"]
    search.step(6000)
    assert [search.check(second, "unused", 3030, count=22) for second in (6160, 6170)] == ["unknown", "ended"]


def test_an_overdue_error_line_must_show_again_and_that_wait_lengthens_the_silence(guest: Guest) -> None:
    search = Search(guest, "error_line")
    assert [search.check(second, "fails", -590) for second in (0, 60)] == ["unknown", "unknown"]
    assert search.check(120, "fails", 100, count=99) == "stays"
    search.step(200)
    assert [search.check(second, "unused", 100, count=99) for second in (510, 520)] == ["unknown", "ended"]


def test_a_rare_crash_is_no_test(guest: Guest) -> None:
    search = Search(guest, "process")
    assert search.check(0, "fails", 0, count=2) == "unknown"
    assert "so rare" in symptoms.unread_probe(None, search.last, ["cart"])


def test_a_failure_before_the_step_does_not_count_although_the_clock_of_the_guest_is_ahead(guest: Guest) -> None:
    search = Search(guest, "job", tested=["cart"], clock_ahead=300)
    search.step(100)
    assert [search.check(110, "fails", 350), search.check(140, "fails", 430)] == ["unknown", "stays"]


def test_a_search_is_for_the_leading_failure_and_not_for_old_or_unrelated_failures(
    guest: Guest, monkeypatch: pytest.MonkeyPatch
) -> None:
    def known(subject: str, signal: str, service: str, second: int) -> KnownRegression:
        symptom = Regression(key=subject, signal=signal, subject=subject, service=service, since=stamp(at(second)))
        return KnownRegression(symptom=symptom, found_at=at(second), last_seen_at=NOW)

    found = [
        known("GET /old", "request", "web", -90_000),
        known("backup", "job", "backup", -100),
        known("fatal error", "error_line", "web", 0),
        known("POST /cart", "request", "web", 0),
        known("GET /cart", "request", "web", 0),
    ]
    monkeypatch.setattr(symptoms, "open_regressions_at", lambda *_: found)
    request = DowngradeRequest(agent_id="pve1", vmid=100, search=True)
    assert symptoms.keys(None, guest.machine, request) == ["GET /cart", "POST /cart", "fatal error"]
