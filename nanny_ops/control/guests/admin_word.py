"""What the admin has said of one guest: its exclusion, holds and windows, and the schedules that name it."""

from collections.abc import Collection
from dataclasses import asdict, dataclass, field, replace
from datetime import datetime
from functools import partial
from typing import Any

from nanny_ops.control.accounts import audit
from nanny_ops.control.db.database import Tx
from nanny_ops.control.guests import stored_exclusion
from nanny_ops.control.guests.store import record_store, word_store
from nanny_ops.control.guests.store.record_store import Record
from nanny_ops.control.guests.store.word_store import Choice, GuestWindow, Hold
from nanny_ops.control.guests.stored_exclusion import StoredExclusion
from nanny_ops.control.support import validators
from nanny_ops.protocol.exclusion import TAG
from nanny_ops.protocol.selection import Select
from nanny_ops.protocol.text.clock import stamp


@dataclass(frozen=True)
class Word:
    """The admin's word on a guest, or a part of it."""

    exclusion: StoredExclusion | None = None
    holds: list[Hold] = field(default_factory=list)
    choices: list[Choice] = field(default_factory=list)
    windows: list[GuestWindow] = field(default_factory=list)

    def __bool__(self) -> bool:
        """Return whether the admin has said anything."""
        return bool(self.exclusion or self.holds or self.choices or self.windows)

    def without(self, other: "Word") -> "Word":
        """Return the part that another word lacks."""
        packages = {hold.package for hold in other.holds}
        return Word(
            None if other.exclusion else self.exclusion,
            [hold for hold in self.holds if hold.package not in packages],
            [choice for choice in self.choices if choice not in other.choices],
            [window for window in self.windows if window.id not in {own.id for own in other.windows}],
        )


class Words:
    """The words on the guests of a team."""

    def __init__(self, tx: Tx, team_id: str, now: datetime) -> None:
        """Read the team's holds, windows and schedules."""
        self._tx = tx
        self._team_id = team_id
        self._now = now
        self._read()

    def on(self, guest: Record) -> Word:
        """Return the word on a guest, with what its tags keep away from it."""
        tags = validators.tags(guest.signs.tags)
        exclusion = stored_exclusion.in_effect(guest.exclusion, self._now)
        if exclusion is None and TAG in tags:
            exclusion = StoredExclusion(
                reason=f"it had the tag {TAG}", expires_at=None, created_by="", created_at=stamp(self._now)
            )
        objects = {("guest", guest.id), *(("group", tag) for tag in tags)}
        holds = [hold for hold in self._holds if (hold.scope, hold.object.lower()) in objects]
        windows = [
            one for one in self._windows if guest.id in one.guest_ids or set(tags) & set(map(str.lower, one.tags))
        ]
        return Word(exclusion, holds, [choice for choice in self._choices if _names(choice, guest, tags)], windows)

    def give(self, word: Word, guest: Record) -> Record:
        """Make a word hold for a guest; return the guest with it."""
        if not word:
            return guest
        for choice in word.choices:
            word_store.rewrite(self._tx, choice, partial(_with_guest, choice, guest))
            self._audit_choice(choice, guest)
        for window in word.windows:
            word_store.add_to_window(self._tx, window, guest.id)
            self._audit("window.change", window.id, guest, name=window.name, fields="guest_ids")
        for hold in word.holds:
            hold_id = word_store.copy_hold(self._tx, hold, guest.id)
            terms = {"package": hold.package, "scope": "guest", "object": guest.id, "reason": hold.reason}
            self._audit("exception.create", hold_id, guest, **terms)
        self._read()
        if word.exclusion is None:
            return guest
        record_store.put_exclusion(self._tx, guest.id, asdict(word.exclusion))
        terms = {"reason": word.exclusion.reason, "expires_at": word.exclusion.expires_at or ""}
        self._audit("guest.exclude", guest.id, guest, name=guest.name, vmid=guest.vmid, **terms)
        return replace(guest, exclusion=asdict(word.exclusion))

    def audit_new_vmid(self, guest: Record) -> None:
        """Log the schedules that follow a guest to its new VMID; ``schedule_numbers`` changes them in several steps."""
        for choice in self._choices:
            if guest.id in choice.guests.guest_ids:
                self._audit_choice(choice, guest)

    def _audit_choice(self, choice: Choice, guest: Record) -> None:
        self._audit("schedule.change", choice.schedule_id, guest, name=choice.schedule_name, fields=choice.part)

    def _audit(self, action: str, resource: str, guest: Record, **detail: Any) -> None:
        audit.note(self._tx, action, resource, self._now, self._team_id, **detail, carried_to=guest.label)

    def _read(self) -> None:
        self._holds = word_store.active_holds(self._tx, self._team_id, self._now)
        self._windows = word_store.guest_windows(self._tx, self._team_id)
        self._choices = word_store.choices(self._tx, self._team_id)


def _names(choice: Choice, guest: Record, tags: Collection[str]) -> bool:
    """Return whether a choice is about this very guest. A pattern of names is a rule, and so is a tag that selects."""
    if _has_number(choice.guests, guest) or _has_name(choice.guests, guest):
        return True
    return choice.part == "exclude" and any(tag.lower() in tags for tag in choice.guests.tags)


def _has_number(guests: Select, guest: Record) -> bool:
    return guest.id in guests.guest_ids or (guest.former_scope is None and guest.vmid in guests.vmids)


def _has_name(guests: Select, guest: Record) -> bool:
    return guest.signs.name.lower() in map(str.lower, guests.names)


def _with_guest(choice: Choice, guest: Record, guests: Select) -> Select:
    """Add a guest to a choice. Any field leaves a guest out, but a selected guest must match each field that is set."""
    if choice.part == "exclude" or guests.vmids or guests.guest_ids:
        guests = replace(guests, guest_ids=[*guests.guest_ids, guest.id])
    if choice.part == "select" and guests.names:
        guests = replace(guests, names=[*guests.names, guest.name])
    return guests
