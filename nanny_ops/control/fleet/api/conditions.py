"""Add conditions and failure details to rows of hosts and guests; the fleet's logic knows no failed patches."""

from collections.abc import Iterable
from dataclasses import replace
from typing import TypeVar

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Tx
from nanny_ops.control.failure_details import target_details
from nanny_ops.protocol.views.host import HostRow
from nanny_ops.protocol.views.updates import UpkeepRow

Row = TypeVar("Row", HostRow, UpkeepRow)


def with_conditions(tx: Tx, person: Person, rows: Iterable[Row]) -> list[Row]:
    """Return the rows with both fields."""
    all_details, found = target_details.by_id(tx, person.teams), []
    for row in rows:
        target = all_details.get(row.guest_id or row.agent_id or "", target_details.SOUND)
        found.append(replace(row, condition=target.condition, story=target.story))
    return found
