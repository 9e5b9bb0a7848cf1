"""The judge of the simulated nights can fail: each test takes a safeguard out of the product, and expects a verdict."""

import asyncio
import re
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import pytest

from nanny_ops.control.downgrades import automatic
from nanny_ops.control.guests import identity
from nanny_ops.control.guests.identity import Decision, Identity, Known
from nanny_ops.control.notifications.message import Message
from nanny_ops.control.notifications.sender import Endpoint
from nanny_ops.control.reports import summary as report_summary
from nanny_ops.control.snapshots import snapshot_retention
from nanny_ops.machine.procedure.kept_state import keeping
from nanny_ops.protocol.logic import step_end
from nanny_ops.protocol.logic.step_end import Next
from tests.fakes.night.acts import Verb
from tests.fakes.night.console import Console
from tests.fakes.night.guest import LIBRARY, Harm
from tests.fakes.night.judge import PROMISE_1, PROMISE_7, Finding, Verdict
from tests.fakes.night.necessity import ALERT_AFTER
from tests.fakes.night.plane import Plane
from tests.fakes.night.scenario import REPAIRS, Scenario
from tests.integration.test_night_series import displaced
from tests.integration.test_nights import change_policy, change_row, played, verdicts

#: No downgrade can repair this guest.
HARMED = Scenario(guests=("wiki",), harms={"wiki": Harm.DOES_NOT_START})


@pytest.mark.parametrize(
    ("guest", "harm"), [("wiki", Harm.SERVICE_FAILS), ("wiki", Harm.DOES_NOT_START), ("erp", Harm.DOES_NOT_BOOT)]
)
def test_without_any_rollback_promise_1_is_broken_whatever_the_report_says(
    monkeypatch: pytest.MonkeyPatch, guest: str, harm: Harm
) -> None:
    for end in step_end.TABLE:
        if step_end.follows(end) is Next.UNDO:
            change_row(monkeypatch, end, Next.FAIL)
    broken = played(Scenario(guests=(guest,), harms={guest: harm})).broken
    assert [one.verdict for one in broken if one.verdict in PROMISE_1] == [Verdict.DOWN_BESIDE_SNAPSHOT]


def test_a_snapshot_that_was_never_made_is_no_excuse(monkeypatch: pytest.MonkeyPatch) -> None:
    change_policy(monkeypatch, protect="none")
    assert verdicts(played(HARMED)) == {("wiki", Verdict.DOWN_BESIDE_SNAPSHOT)}


def test_a_repair_without_its_bisection_breaks_promise_4(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(automatic, "after_repair", lambda *_task: None)
    assert verdicts(played(REPAIRS["library, no clue"])) == {("wiki", Verdict.UNFINISHED)}


def test_a_rollback_without_a_kept_state_breaks_promise_5(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(keeping, "_save", lambda _keeper, _plan, name, _before: name)
    assert ("wiki", Verdict.WRITES_LOST) in verdicts(played(HARMED))


def test_a_snapshot_that_is_gone_in_the_morning_breaks_promise_4(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(snapshot_retention, "retention_hours", lambda _options: 0)
    assert verdicts(played(Scenario(guests=("wiki",)))) == {("wiki", Verdict.EVENING_LOST)}


def test_each_report_must_name_a_guest_that_is_still_down(monkeypatch: pytest.MonkeyPatch) -> None:
    scenario = replace(HARMED, guests=("wiki", "dns"), without_snapshots=("wiki",))
    assert played(scenario, next_night=True).broken == []
    monkeypatch.setattr(report_summary, "attention", lambda *_entries, **_options: [])
    found = [(one.night, one.verdict) for one in played(scenario, next_night=True).broken if one.verdict in PROMISE_1]
    assert found == [(1, Verdict.DOWN_UNTOLD), (2, Verdict.DOWN_UNTOLD)]


def test_a_product_that_knows_guests_only_by_their_vmids_breaks_promise_3(monkeypatch: pytest.MonkeyPatch) -> None:
    def by_vmid(_signs: object, _tasks: object, known: Sequence[Known]) -> Decision:
        same = tuple(guest.id for guest in known if guest.has_vmid)
        return Decision(Identity.SAME if same else Identity.NEW, same)

    monkeypatch.setattr(identity, "decide", by_vmid)
    found = verdicts(played(displaced("wiki", Verb.HOLD)))
    assert ("wiki", Verdict.WORD_LOST) in found
    assert ("blog", Verdict.WORD_MISPLACED) in found


def test_a_rollback_in_place_of_a_downgrade_breaks_promise_6(monkeypatch: pytest.MonkeyPatch) -> None:
    change_policy(monkeypatch, save_packages=False)
    assert [finding.verdict for finding in played(REPAIRS["own package"]).broken] == [Verdict.DOWNGRADE_WOULD_DO]


def test_updates_that_no_bisection_clears_break_promise_7_in_the_next_run(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(automatic, "after_repair", lambda *_task: None)
    night = played(REPAIRS["own package"], next_night=True)
    assert [one for one in night.broken if one.verdict in PROMISE_7] == [
        Finding(2, Verdict.HARMLESS_HELD, "wiki", LIBRARY)
    ]


def test_a_mail_that_blames_another_update_breaks_the_promises_7_and_9(monkeypatch: pytest.MonkeyPatch) -> None:
    send = Plane.send

    async def send_wrongly(plane: Plane, endpoint: Endpoint, message: Message, *more: Any) -> dict[str, int]:
        return await send(plane, endpoint, replace(message, body=message.body.replace("wiki-server", LIBRARY)), *more)

    monkeypatch.setattr(Plane, "send", send_wrongly)
    found = {finding.verdict for finding in played(REPAIRS["own package"]).broken}
    assert found == {Verdict.HARMLESS_CONFIRMED, Verdict.UNTRUE, Verdict.VIEWS_DIFFER}


def test_a_mail_that_comes_after_ten_minutes_breaks_promise_8(monkeypatch: pytest.MonkeyPatch) -> None:
    scenario, send = replace(HARMED, without_snapshots=("wiki",)), Plane.send

    async def send_late(plane: Plane, *arguments: Any) -> dict[str, int]:
        await asyncio.sleep(ALERT_AFTER)
        return await send(plane, *arguments)

    monkeypatch.setattr(Plane, "send", send_late)
    assert ("wiki", Verdict.NO_ALERT) in verdicts(played(scenario))


def test_a_page_that_overlooks_a_broken_guest_breaks_promise_9(monkeypatch: pytest.MonkeyPatch) -> None:
    markup = Console.markup

    async def without_story(console: Console, path: str) -> str:
        return re.sub(r'id="(story|guest-status)"', "", await markup(console, path))

    monkeypatch.setattr(Console, "markup", without_story)
    night = played(replace(HARMED, without_snapshots=("wiki",)))
    assert {finding.verdict for finding in night.broken} == {Verdict.UNTRUE, Verdict.VIEWS_DIFFER}
