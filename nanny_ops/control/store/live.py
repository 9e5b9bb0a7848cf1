"""Which teams have new entries in the event logs or the audit log."""

from typing import NamedTuple

from sqlalchemy import func, select

from nanny_ops.control.store.database import Tx
from nanny_ops.control.store.patch_tables import order_events
from nanny_ops.control.store.tables import audit, events

#: Each log, and which of its entries change a state; the others are progress, such as output.
_LOGS = (
    (events, events.c.seq.is_not(None)),
    (order_events, order_events.c.type == "status"),
    (audit, audit.c.action.not_in(("log.read", "login", "login_failed"))),
)
_ENDS = select(*(select(func.coalesce(func.max(log.c.seq), 0)).scalar_subquery() for log, _ in _LOGS))


class Changes(NamedTuple):
    """The ends of the logs, and for each team with new entries whether a state has changed; no team is ``""``."""

    position: tuple[int, ...]
    teams: dict[str, bool]


def after(tx: Tx, position: tuple[int, ...]) -> Changes:
    """Return what has changed after a position; nothing for an empty one."""
    found = Changes(tuple(tx.connection.execute(_ENDS).one()), {})
    for (log, is_state), begin, end in zip(_LOGS, position, found.position, strict=False):
        if end > begin:
            query = select(log.c.team_id, is_state).where(log.c.seq.between(begin + 1, end)).distinct()
            for team, changed in tx.connection.execute(query):
                found.teams[team] = found.teams.get(team, False) or bool(changed)
    return found
