"""The thresholds for counted events, and the limits of the query that counts them."""

from urllib.parse import urlencode

import pytest

from nanny_ops.machine.procedure import target_query
from nanny_ops.machine.procedure.health.logs import reading, symptoms
from nanny_ops.machine.procedure.health.logs.counts import Counts, Events, Signal
from nanny_ops.machine.procedure.health.logs.reading import Reading
from nanny_ops.machine.procedure.target_query import QueryResult


def events(signal: Signal, results: str) -> list[Events]:
    """Return one event a second: ``+`` is a success, ``-`` a failure, and ``!`` one that is certain."""
    marks = results.replace("!", "-")
    counts = Counts(
        good=marks.count("+"),
        bad=marks.count("-"),
        certain=results.count("!"),
        streak=len(marks.rpartition("+")[2]),
        between=marks.strip("+").count("+"),
        recovered=len(marks.rpartition("-")[2]) if "-" in marks else 0,
        first_bad=marks.find("-") + 1,
        streak_began=marks.rfind("+") + 2,
        last_bad=marks.rfind("-") + 1,
        last_good=marks.rfind("+") + 1,
    )
    return [Events(signal, "app.service", "", "app", counts)] if results else []


@pytest.mark.parametrize(
    ("signal", "before", "since", "state"),
    [
        ("job", "+", "!", "fails"),
        ("job", "+", "!+", "works"),
        ("job", "", "!", "unused"),
        ("job", "+++++!", "!!!!!", "unused"),
        ("job", "+++!++++++", "!", "unused"),
        ("job", "+++!++++++", "!!!!", "fails"),
        ("job", "+" * 300, "!", "unused"),
        ("job", "+++", "++!", "unused"),
        ("job", "+++", "++!!!", "fails"),
        ("request", "+++++", "--", "unused"),
        ("request", "+++++", "---", "fails"),
        ("request", "+++++", "!!!!!+", "works"),
        ("request", "+++++", "+---", "unused"),
        ("request", "+++++", "+!" * 5 + "+", "fails"),
        ("request", "+++++", "+-" * 9, "unused"),
        ("request", "++!++" * 9, "+!" * 9, "unused"),
        ("request", "+++++", "+!" * 5 + "+++", "unused"),
        ("request", "+++++", "+!" * 5 + "+" * 15, "works"),
        ("process", "", "!", "fails"),
        ("process", "", "-", "unused"),
        ("process", "", "--", "fails"),
        ("process", "!", "!!", "unused"),
        ("process", "-", "!", "fails"),
        ("process", "!", "!" * 10, "fails"),
        ("error_line", "", "--", "unused"),
        ("error_line", "", "---", "fails"),
        ("error_line", "-", "---", "unused"),
    ],
)
def test_only_failures_beyond_the_usual_are_a_symptom(signal: Signal, before: str, since: str, state: str) -> None:
    (found,) = symptoms.symptoms(Reading(since=events(signal, since), time=100), events(signal, before))
    assert found.state == state


def test_the_first_run_after_a_later_patch_is_enough() -> None:
    (found,) = symptoms.symptoms(Reading(since=events("job", "++!"), time=100), later_patches=[2])
    assert (found.state, found.since) == ("fails", 3)
    assert found.text == "The job app has failed in the only run since the patch."
    assert found.before_text == "Before the patch, both logged runs succeeded."


def test_a_crash_ends_after_two_quiet_days() -> None:
    (found,) = symptoms.symptoms(Reading(since=events("process", "!"), time=symptoms.QUIET + 2))
    assert found.state == "works"


def test_a_crash_is_not_new_if_too_little_of_the_days_before_was_read() -> None:
    (found,) = symptoms.symptoms(Reading(since=events("process", "!"), sampled={"app.service": (100, 900)}, time=9))
    assert found.state == "unused"


@pytest.mark.parametrize(("code", "output"), [(0, "now\t5\n"), (2, "now\t5\nend\n"), (None, "It is stopped.")])
def test_an_incomplete_answer_is_no_empty_log(code: int | None, output: str) -> None:
    found = reading.read(QueryResult(code=code, output=output))
    assert (found.time, len(found.unread)) == (0, 1)


def test_the_longest_query_fits_into_one_call_of_a_guest_agent() -> None:
    time, paths = 1_800_000_000, {f"/var/log/app/{number}.log": 1 for number in range(500)}
    query = reading.query(time, time, own_checks=[(time, time)] * 500, followed=paths, old_sizes=paths)
    assert len(urlencode({"command": [target_query.SCRIPT, *query.argv]}, doseq=True)) < 64 * 1024 - 500
