"""A pause, of which the reports tell only once it has cost a run."""

from collections.abc import Iterator
from datetime import datetime, timedelta

from nanny_ops.control.db.database import Tx
from nanny_ops.control.installation.problem import AT_ONCE, Problem
from nanny_ops.control.pause import store as pause_store
from nanny_ops.control.pause.switch import HOW_TO_END

#: A pause without an end may be forgotten, so it is announced again after each such period.
REMINDER = timedelta(weeks=1)


def find(tx: Tx, team_id: str, now: datetime) -> Iterator[Problem]:
    """Yield the pause of a team."""
    if (pause := pause_store.of_team(tx, team_id, now)) is None:
        return
    reminders = 0 if pause.until else max(0, (now - pause.created_at) // REMINDER)
    yield Problem(
        code="paused",
        subject=f"{pause.created_at:%Y-%m-%dT%H:%M}/{reminders}",
        tone="warn",
        title="All changes are still paused" if reminders else "All changes are paused",
        cause=pause.text,
        advice=HOW_TO_END,
        path="/console/pause",
        since=pause.created_at,
        announce_after=AT_ONCE if reminders or pause.created_by else None,  # a restore has a message of its own
    )
