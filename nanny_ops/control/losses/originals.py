"""The objects that can be brought back: what is copied of each, and how it is restored.

Tokens, agents and signing keys are not among them: whoever revokes one must be sure that it stays revoked.
"""

from abc import ABC, abstractmethod
from collections.abc import Collection
from dataclasses import asdict, dataclass, replace
from datetime import datetime
from typing import ClassVar, Self

from nanny_ops.control.accounts.principal import Person, Role
from nanny_ops.control.accounts.store import identity_store, second_factor_store, team_store, user_store
from nanny_ops.control.admin import account
from nanny_ops.control.db.database import Tx
from nanny_ops.control.events.store import event_store
from nanny_ops.control.guests import named_guests
from nanny_ops.control.guests.named_guests import NamedGuests
from nanny_ops.control.holds import release as suspect_release
from nanny_ops.control.losses import store as loss_store
from nanny_ops.control.notifications import store as notification_store
from nanny_ops.control.notifications import target as notification_target
from nanny_ops.control.schedules import conflict, own_window, schedule_service
from nanny_ops.control.schedules.store import schedule_store
from nanny_ops.control.windows import rhythm, window_service
from nanny_ops.control.windows import store as window_store
from nanny_ops.control.windows.occurrence import Occurrences
from nanny_ops.errors import Conflict
from nanny_ops.protocol.logic import schedule_words
from nanny_ops.protocol.schedule import ScheduleRequest
from nanny_ops.protocol.text import duration


@dataclass(frozen=True)
class Original(ABC):
    """An object as it is before an act. It is stored, so a new field needs a default."""

    kind: ClassVar[str]
    #: The role that may see and restore a copy.
    role: ClassVar[Role] = "admin"
    #: What a list says of an object that is gone.
    gone: ClassVar[str] = "Removed."

    id: str
    team_id: str
    name: str

    @classmethod
    @abstractmethod
    def read(cls, tx: Tx, key: str) -> Self | None:
        """Return the object with this ID as it is now."""

    @abstractmethod
    def restore(self, tx: Tx, person: Person, now: datetime) -> None:
        """Make the object as it was. Raises Conflict, Forbidden."""

    def settings(self, tx: Tx, now: datetime) -> dict[str, str]:
        """Return the words for its settings by label, without secrets, to say what a restore changes."""
        del tx, now
        return {}


@dataclass(frozen=True)
class Window(Original):
    """A window with its calendars."""

    kind = "window"
    role = "operator"

    row: window_store.Window
    calendars: list[window_store.Calendar]

    @classmethod
    def read(cls, tx: Tx, key: str) -> Self | None:
        """Return the window."""
        for row in window_store.find(tx, key, team_store.names(tx)):
            if row.id == key:
                return cls(key, row.team_id, row.name, row, window_store.calendars(tx, row, content=True))
        return None

    def restore(self, tx: Tx, person: Person, now: datetime) -> None:
        """Restore it under its ID, to which the encrypted URLs of its calendars are bound."""
        if self.read(tx, self.id):
            request = self.row.definition
            window_service.change(tx, person, self.id, request, now, self.calendars, check=conflict.check_window)
            return
        window_service.WINDOWS.check_name(tx, self.team_id, self.name, "", None)
        window_store.add(tx, self.row)
        window_store.put_calendars(tx, self.id, self.calendars)
        window_service.WINDOWS.log(tx, self.row, "create", "created", now)

    def settings(self, tx: Tx, now: datetime) -> dict[str, str]:
        """Return its time and its blackouts."""
        del tx
        window = self.row.definition
        dates = [f"{one.start} to {one.end}" if one.end else one.start for one in window.blackouts.dates]
        return {
            "time": rhythm.of(window, now).words,
            "time zone": window.time_zone,
            "length": duration.describe(window.duration_seconds) if window.duration_seconds else "",
            "blackouts": ", ".join(dates),
            "holidays": ", ".join(window.blackouts.holidays),
        }


@dataclass(frozen=True)
class Schedule(Original):
    """A schedule with its window."""

    kind = "schedule"
    role = "operator"

    request: ScheduleRequest
    window: Window
    paused_until: datetime | None
    skip_at: datetime | None
    selected: NamedGuests
    excluded: NamedGuests

    @classmethod
    def read(cls, tx: Tx, key: str) -> Self | None:
        """Return the schedule."""
        for row in schedule_store.filter_by(tx, id=key):
            if window := Window.read(tx, row.window_id):
                request = row.definition
                named = [named_guests.of(tx, row.team_id, part) for part in (request.select, request.exclude)]
                return cls(key, row.team_id, row.name, request, window, row.paused_until, row.skip_at, *named)
        return None

    def restore(self, tx: Tx, person: Person, now: datetime) -> None:
        """Restore it under its ID, so that it has its runs again. A window that others use stays as it is."""
        request = replace(
            self.request,
            select=named_guests.follow(tx, self.team_id, "select", self.request.select, self.selected),
            exclude=named_guests.follow(tx, self.team_id, "exclude", self.request.exclude, self.excluded),
        )
        if Window.read(tx, self.window.id) is None:
            self.window.restore(tx, person, now)
        if self.read(tx, self.id) is None:
            drafted, _ = schedule_service.draft(tx, person, "", request, now)
            skip_at = self.skip_at if self.skip_at and self.skip_at > now else None
            drafted = replace(drafted, id=self.id, paused_until=self.paused_until, skip_at=skip_at)
            schedule_service.add(tx, drafted, now, sets_time=True)
            return
        night = Occurrences(self.window.row.definition, self.window.calendars) if self._owns_window(tx) else None
        schedule_service.change(tx, person, self.id, request, now, night=night)

    def settings(self, tx: Tx, now: datetime) -> dict[str, str]:
        """Return its definition, with the window that it would have after a restore."""
        shared = None if self._owns_window(tx) else Window.read(tx, self.window.id)
        return {"name": self.name, **(shared or self.window).settings(tx, now), **schedule_words.settings(self.request)}

    def _owns_window(self, tx: Tx) -> bool:
        users = [row.id for row in schedule_store.filter_by(tx, window_id=self.window.id)]
        return users == [self.id] and own_window.is_own(self.window.row.definition)


@dataclass(frozen=True)
class Notification(Original):
    """A notification target with its encrypted URL, and without its messages."""

    kind = "notification"

    row: notification_store.Target

    @classmethod
    def read(cls, tx: Tx, key: str) -> Self | None:
        """Return the target without the state of its sending."""
        row = notification_store.get(tx, key)
        if row is None:
            return None
        new = notification_store.Target(key, row.team_id, row.name, row.type, row.address, row.sealed, row.rules)
        new = replace(
            new, events=row.events, enabled=row.enabled, created_at=row.created_at, awaits_report=row.awaits_report
        )
        return cls(key, row.team_id, row.name, new)

    def restore(self, tx: Tx, person: Person, now: datetime) -> None:
        """Restore it; the events in between are not sent."""
        del person, now
        tx.lock(f"notification targets {self.team_id}")
        if present := notification_store.get(tx, self.id):
            last_seq = present.last_seq if present.enabled else event_store.last_seq(tx)
            values = {name: asdict(self.row)[name] for name in ("type", "address", "sealed", "rules", "events")}
            notification_store.change(tx, present, **values, enabled=self.row.enabled, last_seq=last_seq)
        elif any(other.name == self.name for other in notification_store.of_teams(tx, [self.team_id])):
            raise Conflict(f"There is another notification '{self.name}' now; remove it first.")
        else:
            notification_store.add(tx, replace(self.row, last_seq=event_store.last_seq(tx)))

    def settings(self, tx: Tx, now: datetime) -> dict[str, str]:
        """Return who gets which messages."""
        del now
        mail = notification_target.account_of(tx, self.row)
        return {
            "to": mail.recipients if mail else self.row.address,
            "rules": ", ".join("report" if rule == "digest" else rule for rule in self.row.rules),
            "events": ", ".join(self.row.events) or "all",
            "enabled": "yes" if self.row.enabled else "no",
        }


@dataclass(frozen=True)
class TeamKey(Original):
    """The SSH key of a team, whose private half stays encrypted."""

    kind = "team key"

    public: str
    sealed: bytes

    @classmethod
    def read(cls, tx: Tx, key: str) -> Self | None:
        """Return the key of the team with this ID."""
        found = team_store.key(tx, key)
        return None if found is None else cls(key, key, team_store.names(tx)[key], found.public, found.sealed)

    def restore(self, tx: Tx, person: Person, now: datetime) -> None:
        """Restore the key."""
        del person, now
        team_store.change(tx, self.id, ssh_public_key=self.public, ssh_private_key=self.sealed)

    def settings(self, tx: Tx, now: datetime) -> dict[str, str]:
        """Return the end of the public key, which is its longest word."""
        del tx, now
        return {"public key": f"...{max(self.public.split(), key=len)[-8:]}"}


@dataclass(frozen=True)
class Account(Original):
    """An account with its roles and its ways to sign in."""

    kind = "account"

    row: user_store.User
    roles: dict[str, str]
    identities: dict[str, str]
    second_factor: second_factor_store.SecondFactor | None

    @classmethod
    def read(cls, tx: Tx, key: str) -> Self | None:
        """Return the account."""
        if (row := user_store.get(tx, key)) is None:
            return None
        roles, factor = dict(team_store.roles_of(tx, key)), second_factor_store.get(tx, key)
        team_id = min(roles, default=team_store.DEFAULT)
        return cls(key, team_id, row.email, row, roles, loss_store.identities_of(tx, key), factor)

    def is_only_in(self, teams: Collection[str]) -> bool:
        """Return whether all its rights were in these teams, so that their admin manages it."""
        return not self.row.is_admin and bool(self.roles) and self.roles.keys() <= set(teams)

    def restore(self, tx: Tx, person: Person, now: datetime) -> None:
        """Restore a removed account; its earlier sessions stay ended."""
        account.require_current_rights(tx, person)
        if user_store.get(tx, self.id) or user_store.by_email(tx, self.name):
            raise Conflict(f"There is an account for {self.name}; only a removed one is restored.")
        user_store.add(tx, replace(self.row, sessions_since=now, updated_at=now))
        for team_id in self.roles.keys() & team_store.names(tx).keys():
            team_store.join(tx, self.id, team_id, self.roles[team_id])
        for issuer, subject in self.identities.items():
            identity_store.link(tx, self.id, issuer, subject)
        if self.second_factor:
            second_factor_store.add(tx, self.second_factor)


@dataclass(frozen=True)
class Suspect(Original):
    """A held suspect, as the changes that its release makes."""

    kind = "suspect"
    gone = "Released."
    role = "operator"

    changes: list[suspect_release.Change]

    @classmethod
    def read(cls, tx: Tx, key: str) -> None:
        """Return nothing, since the restore of a suspect replaces nothing."""
        del tx, key

    def restore(self, tx: Tx, person: Person, now: datetime) -> None:
        """Hold it again."""
        del person, now
        suspect_release.take_back(tx, self.team_id, self.changes)


KINDS: dict[str, type[Original]] = {
    one.kind: one for one in (Window, Schedule, Notification, TeamKey, Account, Suspect)
}
