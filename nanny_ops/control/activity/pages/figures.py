"""The large figures of the overview, and the word for how each machine is now."""

from collections.abc import Sequence
from typing import NamedTuple

from nanny_ops.control.activity.attention import GUESTS, GuestCounts
from nanny_ops.control.activity.overview import Overview
from nanny_ops.control.fleet import guest_search
from nanny_ops.control.fleet.guest_search import Updates
from nanny_ops.control.guest_state.store import Machine
from nanny_ops.protocol.text.plural import counted, first_of

_CONDITIONS = {
    "security": ("security updates", "warn"),
    "pending": ("updates pending", "plain"),
    "up_to_date": ("up to date", "ok"),
}


class Figure(NamedTuple):
    """A number, which may be a part of a ``total``."""

    label: str
    value: int
    note: str
    tone: str
    url: str
    total: int | None = None


def of(fleet: Overview, guests: GuestCounts) -> list[Figure]:
    """Return the figures; that of the repairs only while there are any, seen or not."""
    found = []
    if fleet.broken:
        names = first_of([state.machine.name for state in fleet.broken], 2)
        found.append(Figure("Need repair", len(fleet.broken), names, "bad", fleet.broken[0].machine.path))
    on_hold = [name for name, keys in fleet.held.updates.items() if keys != fleet.held.pinned.get(name)]
    held = first_of(on_hold, 2) if on_hold else "No holds"
    return [
        *found,
        _current(guests),
        Figure("Held updates", len(on_hold), held, "plain", "/console/holds"),
    ]


def _current(guests: GuestCounts) -> Figure:
    updates = guests.updates
    total = updates.total() - updates["left_alone"] - updates[""]
    others: dict[Updates, str] = {
        "security": "with security updates",
        "pending": "with other updates",
        "unknown": "unknown",
    }
    note = ", ".join(f"{updates[key]:,} {words}" for key, words in others.items() if updates[key])
    note = note or counted(total, "guest")
    if updates["left_alone"]:
        note += f"; not counted: {updates['left_alone']:,} excluded or unsupported"
    return Figure("Guests up to date", updates["up_to_date"], note, "plain", f"{GUESTS}?sort=updates", total)


def conditions(fleet: Overview, machines: Sequence[Machine]) -> dict[str, tuple[str, str]]:
    """Return words and tone for each of some machines, by its id."""
    ids = {machine.id for machine in machines}
    entries = {entry.guest.id: entry for entry in fleet.guests if entry.guest.id in ids}
    unwell = {one.machine.id: one.condition for one in (*fleet.states, *fleet.seen) if one.condition.needs_attention}

    def condition(key: str) -> tuple[str, str]:
        entry = entries.get(key)
        update_status = entry.update_status if entry else fleet.hosts.get(key)
        updates = guest_search.updates_of(update_status) if update_status else "unknown"
        if key in unwell:
            return unwell[key].words, "bad"
        if entry and entry.status == "stopped":
            return "stopped", "plain"
        if update_status and updates in {"security", "pending"}:
            if key in fleet.unpatched:
                return "not scheduled", "plain"
            if 0 < sum(key in some for some in fleet.held.updates.values()) >= update_status.waits.count:
                return "updates held", "busy"
        if update_status and updates == "left_alone":
            return "excluded" if update_status.kept_by == "admin" else "unsupported", "plain"
        return _CONDITIONS.get(updates, ("unknown", "unknown"))

    return {machine.id: condition(machine.id) for machine in machines}
