"""The messages that tell the admin for which guest a word holds now. Each is the event ``guest.notice``."""

from nanny_ops.control.db.database import Tx
from nanny_ops.control.events import fleet_events
from nanny_ops.control.events.fleet_events import Change
from nanny_ops.control.guests import naming
from nanny_ops.control.guests.admin_word import Word
from nanny_ops.control.guests.identity import Identity
from nanny_ops.control.guests.store import record_store
from nanny_ops.control.guests.store.record_store import Record

KIND = "guest.notice"
#: What follows the guest's name in the subject of a message, by the event's ``verdict``.
TITLES: dict[str, str] = {
    Identity.SAME: "its patch settings have followed it",
    Identity.SET_BACK: "restored, with its patch settings",
    Identity.COPY: "a copy, with the patch settings of its original",
    Identity.UNCLEAR: "is this a known guest?",
    Identity.NEW: "does not get the patch settings of another guest",
    "gone": "gone; its patch settings are kept",
}


def kept(tx: Tx, identity: Identity, guest: Record, before: Record, word: Word) -> Change:
    """Say that the word on a known guest holds for a guest with another place, name or tags."""
    new, old = _label(tx, guest), _label(tx, before)
    if identity is Identity.UNCLEAR:
        opening = f"It is unclear whether {new} is the guest that was known as {old}, so it gets the same settings"
    elif identity is Identity.COPY:
        opening = f"{new} is a copy of {old}, and gets the same settings"
    elif guest.label != before.label:
        opening = f"{old} is now {new}, and keeps its settings"
    else:
        opening = f"{new} was restored, rolled back or moved, and keeps its settings"
    advice = f"If that is not wanted: {'; '.join(_to_end(word, _in_command(tx, guest)))}"
    return _change(identity, guest, before, f"{opening}: {_describe(word)}. {advice}")


def not_inherited(tx: Tx, guest: Record, other: Record, word: Word) -> Change:
    """Say that the word on a guest does not hold for one that has its VMID or its name."""
    reason = (
        f"{_label(tx, guest)} is not the guest that was known as {_label(tx, other)}, and does not get its settings: "
        f"{_describe(word)}. If they should apply: {'; '.join(_to_repeat(word, _in_command(tx, guest)))}"
    )
    return _change(Identity.NEW, guest, other, reason)


def gone(tx: Tx, guest: Record, word: Word) -> Change:
    """Say that a guest with a word no longer exists, since its return may go unnoticed."""
    reason = (
        f"{_label(tx, guest)} no longer exists. Its settings are kept for its return: {_describe(word)}. "
        "A replacement does not get them, and neither does a restore with both a new name and a new MAC address."
    )
    return _change("gone", guest, guest, reason)


def _label(tx: Tx, guest: Record) -> str:
    """Return the label of a guest, with its node if its VMID is in use elsewhere too."""
    scopes = {other.scope for other in record_store.with_vmid(tx, guest.team_id, guest.vmid)}
    return f"{guest.label} on {guest.node}" if scopes - {guest.former_scope or guest.scope} else guest.label


def _in_command(tx: Tx, guest: Record) -> str:
    return naming.in_command(tx, guest.team_id, guest.scope, guest.target)


def _change(verdict: str, guest: Record, other: Record, reason: str) -> Change:
    return fleet_events.for_guest(KIND, guest, verdict=str(verdict), other_id=other.id, reason=reason)


def _describe(word: Word) -> str:
    parts = ["excluded from all patches"] if word.exclusion else []
    if word.holds:
        parts.append(f"{', '.join(_packages(word))} on hold")
    for choice in word.choices:
        verb = "excluded from" if choice.part == "exclude" else "named by"
        parts.append(f"{verb} the schedule {choice.schedule_name}")
    parts += [f"interrupted only in the window {window.name}" for window in word.windows]
    return "; ".join(parts)


def _to_end(word: Word, guest: str) -> list[str]:
    steps = [f"nanny-ops guest include {guest}"] if word.exclusion else []
    steps += [f"nanny-ops hold remove '{package}' --guest {guest}" for package in _packages(word)]
    return steps + _in_schedules(word)


def _to_repeat(word: Word, guest: str) -> list[str]:
    steps = [f"nanny-ops guest exclude {guest}"] if word.exclusion else []
    steps += [f"nanny-ops hold add '{package}' --guest {guest} --reason TEXT" for package in _packages(word)]
    return steps + _in_schedules(word)


def _in_schedules(word: Word) -> list[str]:
    steps = [f"change the guests of the schedule {choice.schedule_name}" for choice in word.choices]
    return steps + [f"change the guests of the window {window.name}" for window in word.windows]


def _packages(word: Word) -> list[str]:
    return sorted({hold.package for hold in word.holds})
