"""Add conditions and stories to rows of hosts and guests; the logic of the fleet knows nothing of failed patches."""

from collections.abc import Iterable
from dataclasses import replace
from typing import TypeVar

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Tx
from nanny_ops.control.failure_details import story
from nanny_ops.protocol.views.host import HostRow
from nanny_ops.protocol.views.updates import UpkeepRow

Row = TypeVar("Row", HostRow, UpkeepRow)


def with_conditions(tx: Tx, person: Person, rows: Iterable[Row]) -> list[Row]:
    """Return the rows with both fields."""
    stories, found = story.by_id(tx, person.teams), []
    for row in rows:
        target = stories.get(row.guest_id or row.agent_id or "", story.SOUND)
        found.append(replace(row, condition=target.condition, story=target.story))
    return found
