"""What a search for the faulty update, or a running downgrade, changes in the failure details of its target."""

from dataclasses import replace

from nanny_ops.control.failures.failure_history import FailedTest, FailureHistory
from nanny_ops.control.failures.searches import RunningSearch
from nanny_ops.protocol import held_text
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.condition import Story
from nanny_ops.protocol.text import local_times


def while_running(story: Story | None, search: RunningSearch, own: FailureHistory, held: list[str]) -> Story:
    """Return details without their causes and actions, which describe a trial state. ``held`` has the other holds."""
    story = story or Story()
    temporary = held_text.describe(one for one in own.held if one in search.versions)
    headline = "search for the faulty update is running"
    action = Advice.of("to follow the search, run ", Action.WATCH_TASK(search.id))
    if search.waits_for == "lost_command":
        headline = "search for the faulty update gets no result from --run, whose terminal has probably gone"
        action = Advice.of(
            "to install all updates again now, run ",
            Action.CANCEL_TASK(search.id),
            "; then repeat the search with --run",
        )
    elif search.waits_for == "person":
        headline = "search for the faulty update is waiting for your answer"
        action = Advice.of(
            "answer the question on the console page of the search, or in the terminal that started the search"
        )
    record = story.as_record().only("failure", "log", "data_loss", "kept_state", "recovery")
    record = record.replacing(
        headline,
        status="a search is running, and downgrades updates temporarily to test them",
        held=[temporary and f"{temporary}, temporarily until the search ends", *held],
        planned="the search installs all updates again, except a faulty update and the updates that need it",
        action=action,
    )
    return replace(story.with_record(record), way_back="", is_brief=False, search_id=search.id)


def while_downgrading(story: Story, order_id: str) -> Story:
    """Return details without their verdict, which only the last check of the downgrade can give."""
    record = story.as_record().only("failure", "log", "cause", "held", "data_loss", "kept_state", "recovery")
    record = record.replacing(
        "downgrade is running",
        repair="a downgrade is running, and its result is not known yet",
        action=Advice.of("to follow the downgrade, run ", Action.WATCH_TASK(order_id)),
    )
    return replace(story.with_record(record), way_back="", is_brief=False)


def with_failed_test(story: Story | None, test: FailedTest) -> Story:
    """Return details with the last result of the admin's own test. No check repeats that test, so it is no status."""
    fact = f"your test failed with all updates installed, in the search that ended {local_times.moment(test.at)}"
    if story is not None:
        return story.adding(note=fact)
    return Story(search_id=test.search_id).replacing(
        "your last test failed",
        status=fact,
        failure=test.detail,
        note="nanny-ops does not repeat that test, and its own checks found no failure",
        action=Advice.of("for the result of the search, run ", Action.SHOW_TASK(test.search_id)),
    )
