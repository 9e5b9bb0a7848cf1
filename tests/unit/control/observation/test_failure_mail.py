"""When a failure after a patch is e-mailed, and what the e-mail says."""

from dataclasses import replace
from datetime import timedelta
from typing import Any

import msgspec
import pytest

from nanny_ops.control.db.database import Tx
from nanny_ops.control.downgrades.kind import KIND
from nanny_ops.control.failures import failure_history
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.notifications import event_text, retry
from nanny_ops.control.notifications import store as notification_store
from nanny_ops.control.notifications.texts import late_failure
from nanny_ops.control.observation import checks, news
from nanny_ops.control.orders import parent
from nanny_ops.control.orders.store import order_store
from nanny_ops.protocol.condition import Story
from nanny_ops.protocol.regression import CRASHED, Regression, SuspectedUpdate, Tally
from nanny_ops.protocol.text.clock import stamp
from tests.fakes.simulated_fleet import TEAM
from tests.fakes.troubled_fleet import LOG_LINE
from tests.unit.control.observation.conftest import SHOP, ObservedFleet


def failure(sim: ObservedFleet, name: str, subject: str = "export", signal: str = "job", **fields: Any) -> Regression:
    """Return a failure without a cause, of a program that uses the updated library."""
    found = replace(
        sim.symptom(name),
        key=f"{signal} {subject}",
        signal=signal,
        subject=subject,
        service=subject,
        text=f"The {signal} {subject} fails.",
        quote=LOG_LINE,
        how_ended="",
        suspects=[SuspectedUpdate(name="libssl", source="libssl", version="2", why="library")],
    )
    return replace(found, **fields)


def crash(sim: ObservedFleet, name: str, subject: str = "export", signal: str = "job") -> Regression:
    """Return a crash of the updated program ``tool``."""
    own = SuspectedUpdate(name="tool", source="tool", version="2", why="unit")
    return failure(sim, name, subject, signal, how_ended=CRASHED, suspects=[own])


def titles(sim: ObservedFleet) -> list[str]:
    return [mail["title"] for mail in sim.mails() if mail["type"].endswith(".found")]


def announce(sim: ObservedFleet) -> None:
    sim.database.write_now(lambda tx: news.announce_failures(tx, TEAM, sim.now))


@pytest.fixture
def fleet(sim: ObservedFleet) -> ObservedFleet:
    """All three guests are patched."""
    sim.order("blog", ["apply"])
    sim.order("wiki", ["apply"])
    return sim


def test_a_failure_without_a_cause_is_mailed_with_its_log_line_and_no_package(sim: ObservedFleet) -> None:
    sim.sees("shop", failure(sim, "shop"))
    (mail,) = sim.mails()
    assert (mail["type"], mail["severity"]) == ("failure.found", "warning")
    assert mail["title"] == "shop: job export fails; new failure, cause unknown"
    assert mail["body"].count("the job export fails.") == mail["body"].count(LOG_LINE) == 1
    assert "libssl" not in str(mail)


def test_a_failure_with_a_cause_is_mailed_as_a_regression(sim: ObservedFleet) -> None:
    sim.sees("shop", crash(sim, "shop"))
    (mail,) = sim.mails()
    detail = mail["data"]["detail"]
    assert (mail["type"], detail["level"], detail["packages"]) == ("regression.found", "regression", ["tool 2"])
    assert mail["title"] == "shop: job export fails; regression, likely caused by the update of tool"


def test_later_failures_share_the_mail_of_the_next_day(fleet: ObservedFleet) -> None:
    fleet.sees("shop", failure(fleet, "shop"))
    fleet.sees("blog", failure(fleet, "blog", "backup", quote="disk quota exceeded"))
    fleet.sees("wiki", failure(fleet, "wiki", "index", quote="duplicate key"))
    fleet.wait(23)
    assert len(titles(fleet)) == 1
    for hours in (1, 0.3, 25):
        fleet.wait(hours)
    assert titles(fleet)[1:] == ["blog, wiki: new failures (blog: job backup fails)"]
    blog, wiki = fleet.mails()[1]["body"].split("\n\n")
    assert (wiki.count("duplicate key"), blog.count("disk quota exceeded")) == (1, 1)
    assert "export" not in wiki + blog


def test_the_first_mail_waits_for_the_other_checks_of_the_run(sim: ObservedFleet) -> None:
    sim.publish("tool")
    sim.start()
    sim.run(900)
    for name in ("shop", "blog"):
        sim.finds(name, failure(sim, name))
    for hours in (3, 0.01, 0.01):
        sim.wait(hours)
    (mail,) = [mail for mail in sim.mails() if mail["type"] == "failure.found"]
    assert sorted(mail["data"]["detail"]["names"]) == ["blog", "shop"]


def test_a_failure_that_ends_before_its_mail_is_due_is_dropped(fleet: ObservedFleet) -> None:
    fleet.sees("shop", failure(fleet, "shop"))
    fleet.sees("blog", failure(fleet, "blog"))
    fleet.sees("blog", failure(fleet, "blog", state="ended"))
    fleet.wait(25)
    assert len(titles(fleet)) == 1


@pytest.mark.parametrize(
    ("signal", "fields", "what"),
    [
        ("service", {}, "service web is down"),
        ("request", {"subject": "GET /", "count_since": Tally(bad=9)}, "GET / fails"),
        ("check", {}, "custom check web fails"),
        ("probe", {}, "probe web fails"),
    ],
)
def test_an_outage_or_a_failing_check_is_mailed_at_once_beside_an_old_failure(
    sim: ObservedFleet, signal: str, fields: dict[str, Any], what: str
) -> None:
    old = failure(sim, "shop")
    sim.sees("shop", old)
    for _ in range(2):
        sim.sees("shop", old, replace(failure(sim, "shop", "web", signal), **fields))
    _, mail = sim.mails()
    assert (mail["title"], mail["severity"]) == (f"shop: {what}; new failure, cause unknown", "failure")
    assert "export" not in mail["body"]


def test_requests_that_fail_in_part_wait_for_the_daily_mail(fleet: ObservedFleet) -> None:
    fleet.sees("blog", failure(fleet, "blog"))
    fleet.sees("shop", failure(fleet, "shop", "GET /", "request", count_since=Tally(good=5, bad=9)))
    assert len(titles(fleet)) == 1


def test_an_outage_does_not_use_up_the_daily_mail(fleet: ObservedFleet) -> None:
    fleet.sees("shop", failure(fleet, "shop", "web", "service"))
    fleet.sees("blog", failure(fleet, "blog"))
    assert titles(fleet)[1:] == ["blog: job export fails; new failure, cause unknown"]


def test_outages_that_one_round_of_checks_finds_need_at_most_two_mails(fleet: ObservedFleet) -> None:
    for name in fleet.guests:
        fleet.finds(name, failure(fleet, name, "web", "service"))
    for hours in (3, 0.001, 0.001):
        fleet.wait(hours)
    assert [mail["data"]["detail"]["count"] for mail in fleet.mails()] == [1, 2]


def test_the_symptoms_of_one_failure_are_told_once_and_another_failure_follows(sim: ObservedFleet) -> None:
    down = [failure(sim, "shop", "web", signal) for signal in ("error_line", "port", "service")]
    sim.sees("shop", *down, failure(sim, "shop", quote="duplicate key"))
    sim.wait(25)
    (mail,) = sim.mails()
    assert mail["title"] == "shop: service web is down, and 1 more failure; new failure, cause unknown"
    assert [mail["body"].count(part) for part in ("service web fails", LOG_LINE, "export fails", "duplicate key")] == [
        1
    ] * 4


def test_a_failure_that_gets_a_cause_later_is_mailed_as_a_regression(sim: ObservedFleet) -> None:
    sim.sees("shop", failure(sim, "shop"))
    sim.sees("shop", crash(sim, "shop"))
    assert [mail["type"] for mail in sim.mails()] == ["failure.found", "regression.found"]


@pytest.mark.parametrize(("signal", "count"), [("job", 1), ("service", 2)])
def test_a_known_cause_delays_the_mail_on_another_guest_unless_a_service_is_down(
    fleet: ObservedFleet, signal: str, count: int
) -> None:
    fleet.sees("shop", crash(fleet, "shop"))
    fleet.sees("blog", crash(fleet, "blog", "web", signal))
    assert len(titles(fleet)) == count
    fleet.wait(4)
    assert len(titles(fleet)) == 2


def begin_search(sim: ObservedFleet) -> order_store.StoredOrder:
    order = KIND.build(TEAM, {"name": "shop", "place": SHOP, "search": True}, "admin", sim.now)
    sim.database.write_now(lambda tx: order_store.add(tx, order))
    return order


def end_search(sim: ObservedFleet, order: order_store.StoredOrder) -> None:
    sim.database.write_now(lambda tx: order_store.change(tx, order.id, status="cancelled", finished_at=sim.now))


def test_a_running_search_defers_the_mail_and_the_checks_of_its_guest(fleet: ObservedFleet) -> None:
    fleet.sees("blog", failure(fleet, "blog"))
    fleet.sees("shop", failure(fleet, "shop"))
    fleet.now += timedelta(minutes=1)
    search = begin_search(fleet)
    fleet.now += timedelta(hours=25)
    announce(fleet)
    due = fleet.database.read_now(lambda tx: checks.find_due_regression_checks(tx, fleet.now))
    assert (len(titles(fleet)), bool(due), SHOP in [one.place for one in due]) == (1, True, False)
    end_search(fleet, search)
    announce(fleet)
    assert titles(fleet)[1:] == ["shop: job export fails; new failure, cause unknown"]


def test_a_failure_during_a_search_is_mailed_only_if_it_occurs_again_afterwards(sim: ObservedFleet) -> None:
    search = begin_search(sim)
    sim.now += timedelta(minutes=1)
    during = failure(sim, "shop", last_at=stamp(sim.now))
    sim.now += timedelta(minutes=1)
    end_search(sim, search)
    sim.sees("shop", during)
    assert titles(sim) == []
    sim.sees("shop", replace(during, last_at=stamp(sim.now)))
    assert len(titles(sim)) == 1


@pytest.mark.parametrize(
    ("outcome", "symptom", "packages", "expected"),
    [
        ("ok", "ended", ["tool"], "search ended; the failure no longer occurs"),
        ("unhealthy", "stays", [], "search ended with the result unhealthy; the failure continues"),
        ("unknown", "unknown", [], "search ended with the result unknown"),
        ("partial", "unknown", ["tool"], "search ended with the result partial"),
        ("cancelled", "unknown", [], "search ended with the result cancelled"),
    ],
)
def test_the_mail_on_a_search_without_a_record_has_its_result_in_the_subject(
    sim: ObservedFleet, outcome: str, symptom: str, packages: list[str], expected: str
) -> None:
    order = begin_search(sim)
    detail = {"outcome": outcome, "reason": "The result.", "symptom": symptom, "packages": packages}
    sim.database.write_now(lambda tx: parent.emit(tx, TEAM, order.id, "downgrade.ended", detail, sim.now, name="shop"))
    record = {"kind": "downgrade.ended", "id": order.id, "name": "shop", "detail": detail}
    assert sim.database.read_now(lambda tx: event_text.describe(tx, TEAM, record)).title == f"shop: {expected}"
    mails = [(mail["title"], " ".join(mail["body"].split())) for mail in sim.mails()]
    body = "Status: The result." + (" Downgraded: tool" if packages else "")
    assert mails == ([] if outcome == "cancelled" else [(f"shop: {expected}", body)])


def test_an_outage_is_mailed_although_a_job_with_the_same_cause_was_mailed_before(sim: ObservedFleet) -> None:
    sim.sees("shop", crash(sim, "shop"))
    sim.sees("shop", crash(sim, "shop"), crash(sim, "shop", "web", "service"))
    assert titles(sim)[1:] == ["shop: service web is down; regression, likely caused by the update of tool"]


def test_new_failures_are_not_combined_with_other_queued_mails(fleet: ObservedFleet) -> None:
    fleet.sees("blog", crash(fleet, "blog"))
    fleet.sees("shop", failure(fleet, "shop", "own", "check"))
    assert len(fleet.mails()) == 2
    ((target_id, *_),) = fleet.database.read_now(notification_store.with_work)
    _, due = fleet.database.write_now(lambda tx: retry.claim(tx, target_id, fleet.now))
    assert [one.message["type"] for one in due] == ["regression.found"]


def store(sim: ObservedFleet, statuses: dict[int, dict[str, Any]]) -> None:
    """Store failure histories in their JSON form, by VMID."""

    def write(tx: Tx) -> None:
        for vmid, history in statuses.items():
            status = PatchStatus("c", f"lxc:{vmid}", TEAM)
            patch_status_store.put(tx, replace(status, body={failure_history.FAILURE_HISTORY_KEY: history}))

    sim.database.write_now(write)


def stored(sim: ObservedFleet, name: str, symptom: Regression, **fields: Any) -> dict[str, Any]:
    known = {"symptom": symptom, "found_at": sim.now, "last_seen_at": sim.now, **fields}
    return {"name": name, "order_id": "", "regressions": [msgspec.to_builtins(known)]}


def test_a_failure_that_an_earlier_release_has_announced_is_not_mailed_again(sim: ObservedFleet) -> None:
    marks = {"announced_at": sim.now, "announced_for": "rollout-1", "run_id": "rollout-1"}
    symptoms = [failure(sim, "shop", signal="error_line"), failure(sim, "shop", signal="service"), crash(sim, "shop")]
    store(sim, {200 + number: stored(sim, "old", one, **marks) for number, one in enumerate(symptoms)})
    store(sim, {300: stored(sim, "untold", symptoms[0], found_at=sim.now - timedelta(days=1))})
    announce(sim)
    assert titles(sim) == ["untold: new errors in the log of export; new failure, cause unknown"]


@pytest.mark.parametrize(("hours_ago", "is_mailed"), [(30, False), (2, True)])
def test_error_lines_are_mailed_only_if_they_continue(sim: ObservedFleet, hours_ago: int, is_mailed: bool) -> None:
    last_at, found_at = stamp(sim.now - timedelta(hours=hours_ago)), sim.now - timedelta(days=1)
    lines = failure(sim, "shop", "client intended send", "error_line", service="nginx.service", last_at=last_at)
    store(sim, {300: stored(sim, "web1", lines, found_at=found_at)})
    announce(sim)
    assert titles(sim) == ["web1: new errors in the log of nginx.service; new failure, cause unknown"] * is_mailed


def test_the_mail_on_500_guests_is_short_and_describes_the_one_different_failure(sim: ObservedFleet) -> None:
    common = failure(sim, "shop", text="x " * 500, quote="y " * 500)
    histories = {1000 + number: stored(sim, f"web{number}", common) for number in range(499)}
    store(sim, histories | {2000: stored(sim, "db", failure(sim, "shop", "dump"))})
    announce(sim)
    (mail,) = sim.mails()
    assert mail["title"] == "web0, db, web1 and 497 more: new failures (web0: job export fails)"
    assert "the job dump fails." in mail["body"]
    assert "and 470 more" in mail["body"].splitlines()[-1]
    assert len(mail["body"]) < 12_000
    assert sim.database.read_now(lambda tx: news.find_teams_with_new_failures(tx, sim.now + timedelta(days=2))) == []


def test_text_from_a_guest_stays_one_short_line(sim: ObservedFleet) -> None:
    odd = "a\r\nBcc: x\x1b[2J https://user:secret@example.test/ " + "z" * 150
    sim.sees("shop", failure(sim, "shop", odd, "check", quote=odd * 4))
    (mail,) = sim.mails()
    assert mail["title"].isprintable()
    assert len(mail["title"]) < 120
    assert all(line.isprintable() and not line.startswith("Bcc") for line in mail["body"].split("\n"))
    assert "secret" not in mail["title"] + mail["body"]


def test_a_stored_suspicion_of_an_earlier_release_can_be_rendered() -> None:
    story = msgspec.to_builtins(Story(summary="It has a new error.", next_step="Run the search."))
    detail = {"count": 1, "names": ["shop"], "packages": [], "story": story, "level": "suspicion"}
    text = late_failure.of_regression(detail, "/console")
    (part,) = text.parts
    assert text.title == "shop: possible regression"
    assert [*part.record.values("status"), *part.record.values("action")] == ["It has a new error.", "Run the search."]
