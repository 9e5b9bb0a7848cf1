"""The questions of the morning after a regression on web1."""

import pytest

from nanny_ops.control.assistant import tool_calls
from nanny_ops.control.assistant.fleet_view import FleetView, Target
from nanny_ops.control.failure_details import target_details
from nanny_ops.protocol.condition import Condition, Story
from tests.unit.control.assistant.site import Site

SYMPTOM = "GET /export fails since the patch"
TROUBLED = target_details.TargetDetails(name="web1", story=Story(symptom=f"{SYMPTOM}."), is_urgent=True)
#: A question, and a part of its answer.
QUESTIONS = f"""
the export on web1 stopped working, was it an update? | {SYMPTOM}
which guests are not in any schedule? | are in no schedule
how do I undo the last update on web1? | 'nanny-ops patch downgrade 101'
downgrade demo-contacts on web1 | 'nanny-ops patch downgrade 101'
what was installed on web2 this week? | No patch order in the last 7 days
did we lose any data in the rollbacks? | was rolled back
how much disk do the snapshots use? | 'nanny-ops snapshot list'
did an update break web1? | {SYMPTOM}
which guests have a regression? | {SYMPTOM}
what happened to web1? | {SYMPTOM}
did the last patch of web1 go well? | {SYMPTOM}
revert the nginx update on web1 | 'nanny-ops patch downgrade 101'
can I go back to the old openssl on web2? | 'nanny-ops patch downgrade 102'
which containers have no schedule? | are in no schedule
is web2 in a schedule? | Patch times of web2. Schedules: none.
which guests were not rolled back? | could not place 'not'
which packages did web2 get yesterday? | No patch order
how big are the snapshots of web2? | 'nanny-ops snapshot list'
""".strip().splitlines()


@pytest.fixture(autouse=True)
def _trouble(monkeypatch: pytest.MonkeyPatch) -> None:
    def details_of(_: FleetView, target: Target) -> target_details.TargetDetails:
        return TROUBLED if target.name == "web1" else target_details.SOUND

    monkeypatch.setattr(FleetView, "details_of", details_of)


@pytest.mark.parametrize("line", QUESTIONS)
async def test_a_question_gets_its_answer_or_the_command(known: Site, line: str) -> None:
    question, wanted = line.split(" | ")
    assert wanted in await known.answer(question)


async def test_a_plain_question_gets_its_answer_after_the_story(known: Site) -> None:
    assert (await known.ask("how much memory does web1 use?")).tools_used == ["failure_story", "guest_metrics"]
    assert (await known.ask("how much memory does web2 use?")).tools_used == ["guest_metrics"]


async def test_the_story_does_not_change_the_targets_of_a_follow_up(known: Site) -> None:
    assert (await known.ask("which of web1 and web2 have no backup?")).memory.subjects == ["web2"]


@pytest.mark.parametrize("question", ["web1 gives errors since saturday, why?", "customers cannot log in on web1"])
async def test_an_investigation_follows_the_story(site: Site, monkeypatch: pytest.MonkeyPatch, question: str) -> None:
    monkeypatch.setattr(tool_calls, "START_WAIT", 0)
    assert SYMPTOM in await site.answer(question)
    assert len(site.placed("investigation")) == 1


async def test_a_failure_that_needs_no_attention_is_told_too(known: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    minor = target_details.TargetDetails(
        name="web1", condition=Condition(state="works", has_failure=True), story=TROUBLED.story
    )
    monkeypatch.setattr(
        FleetView, "details_of", lambda _, target: minor if target.name == "web1" else target_details.SOUND
    )
    assert SYMPTOM in await known.answer("did an update break web1?")
