"""What windows and schedules share: a name that is unique in the team, rights, audit entries and events."""

import re
import secrets
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Generic, Protocol, TypeVar

from nanny_ops.control.accounts import audit
from nanny_ops.control.accounts.principal import TEAM_HEADER, Person
from nanny_ops.control.db.database import Tx
from nanny_ops.control.events import fleet_events
from nanny_ops.control.orders import parent
from nanny_ops.errors import Conflict, NotFound, ValidationFailed
from nanny_ops.protocol.action import Action, Advice


class Named(Protocol):
    """A window or a schedule."""

    @property
    def id(self) -> str:
        """Return its ID."""

    @property
    def team_id(self) -> str:
        """Return its team."""

    @property
    def name(self) -> str:
        """Return its name."""


T = TypeVar("T", bound=Named)


@dataclass(frozen=True)
class Definitions(Generic[T]):
    """The windows or the schedules; ``find`` returns those of some teams that have an ID or name."""

    noun: str
    listing: Action
    find: Callable[[Tx, str, Collection[str]], list[T]]
    #: A name is a segment of a URL, and these segments are routes.
    reserved: Collection[str] = ()

    def get(self, tx: Tx, teams: Collection[str], key: str) -> T:
        """Return one by its ID or name. Raises NotFound, and ValidationFailed if several teams have the name."""
        found = self.find(tx, key, teams)
        if not found:
            raise NotFound(Advice.of(f"There is no {self.noun} {key[:64]!r}; ", self.listing(), " shows all."))
        if len(found) > 1:
            raise ValidationFailed(
                f"Several of your teams have a {self.noun} {key!r}; use its ID, --team or the header {TEAM_HEADER}.",
                field="team_id",
            )
        return found[0]

    def get_to_change(self, tx: Tx, person: Person, key: str, team: str = "") -> T:
        """Return one for an operator and lock its team. Raises Forbidden, and as :meth:`get` does."""
        found = self.get(tx, [person.team_named(team)] if team else person.teams, key)
        person.require(found.team_id, "operator", "patch")
        lock(tx, found.team_id)
        return self.get(tx, [found.team_id], found.id)

    def check_name(self, tx: Tx, team_id: str, name: str, description: str, old: T | None) -> None:
        """Raise ValidationFailed for an invalid text, and Conflict if one other than ``old`` has the name."""
        if not re.fullmatch(r"\w[^/]*(?<! )", name) or not name.isprintable():
            sentence = "name: begin with a letter or digit, and leave out '/', control characters and a final space."
            raise ValidationFailed(sentence, field="name")
        if "\0" in description:
            raise ValidationFailed("description: remove the NUL character.", field="description")
        if name in self.reserved:
            raise ValidationFailed(f"name: '{name}' is reserved; choose another.", field="name")
        if any(old is None or other.id != old.id for other in self.find(tx, name, [team_id])):
            raise Conflict(f"There is a {self.noun} '{name}' already; change it, or choose another name.")

    def log(self, tx: Tx, item: T, action: str, event: str, now: datetime, **detail: Any) -> None:
        """Write what a user did to the audit log and to the events of the fleet."""
        audit.note(tx, f"{self.noun}.{action}", item.id, now, item.team_id, name=item.name, **detail)
        self.emit(tx, item, event, now, **detail)

    def emit(self, tx: Tx, item: T, event: str, now: datetime, **detail: Any) -> None:
        """Log an event of the fleet."""
        change_event = fleet_events.Change(
            f"{self.noun}.{event}", f"{self.noun}/{item.id}", item.id, item.name, detail=detail
        )
        fleet_events.emit(tx, fleet_events.Place(item.team_id, "", None, ""), [change_event], now)


def lock(tx: Tx, team_id: str) -> None:
    """Lock a team's windows, schedules and rollouts against other control planes until the commit."""
    if not tx.only_reads:
        parent.lock(tx, team_id)


def revision() -> int:
    """Return a new revision; it is random, so that the sum over a team changes with any change."""
    return secrets.randbits(31)


def changed_fields(old: Mapping[str, Any], new: Mapping[str, Any]) -> str:
    """Return the names of the fields that differ."""
    return ", ".join(name for name, value in new.items() if old.get(name) != value)
