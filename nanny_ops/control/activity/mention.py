"""Names in place of the IDs that events and audit entries mention."""

import re
from collections.abc import Iterable
from dataclasses import dataclass

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.store import token_store, user_store
from nanny_ops.control.activity import order_history
from nanny_ops.control.activity.order_history import NamedOrder
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders.store import order_store
from nanny_ops.protocol.text.clock import STAMP

_ID = re.compile(r"([a-z]+-[0-9a-f]{8})(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}|([0-9a-f]{12})[0-9a-f]{20,52}")


@dataclass(frozen=True)
class Mentions:
    """Orders by ID, and the names of agents, users and teams."""

    orders: dict[str, NamedOrder]
    names: dict[str, str]

    def write(self, value: object) -> str:
        """Write a detail: an ID as its name, or else by its first digits."""
        if isinstance(value, dict):
            given = {key: item for key, item in value.items() if item not in ("", None, [], {})}
            return ", ".join(f"{key.replace('_', ' ')} {self.write(item)}" for key, item in given.items())
        if isinstance(value, list):
            return ", ".join(map(self.write, value))
        if isinstance(value, bool):
            return "yes" if value else "no"
        return self.names.get(str(value)) or _ID.sub(lambda match: match[1] or match[2], str(value))

    @staticmethod
    def is_time(value: object) -> bool:
        """Return whether a detail is a time in UTC."""
        return isinstance(value, str) and bool(STAMP.fullmatch(value))


def read(tx: Tx, person: Person, values: Iterable[object]) -> Mentions:
    """Look up those values that are IDs of the person's orders and agents, or of users."""
    ids = {value for value in values if isinstance(value, str) and _ID.fullmatch(value)}
    found = [row for row in order_store.get_many(tx, ids).values() if row.kind in order_history.KINDS]
    orders = order_history.with_names(tx, [row for row in found if row.team_id in person.teams])
    names = {
        key: agent.hostname for key, agent in agent_store.get_many(tx, ids).items() if agent.team_id in person.teams
    }
    names |= {key: user.email for key in ids if key.startswith("user-") and (user := user_store.get(tx, key))}
    names |= token_store.names(tx, [key for key in ids if key.startswith("token-")], person.teams_as("admin"))
    return Mentions({row.order.id: row for row in orders}, {**person.team_names, **names})
