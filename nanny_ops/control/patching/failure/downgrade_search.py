"""The updates that a search by downgrades tries. Its offer and its plan both ask here."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import datetime

from nanny_ops.control.patching.package_pattern import first_match
from nanny_ops.control.support.name_list import join_names
from nanny_ops.protocol import downgrade
from nanny_ops.protocol.downgrade import RecentUpdate

#: The updates that one search tries; each costs a snapshot, and two restarts of the services that use it.
MAX_TRIES = 8
NO_DOWNGRADE = "cannot be downgraded"


@dataclass(frozen=True)
class Scope:
    """The sources that a search tries in turn, and for each other one a few words on the reason."""

    tried: list[str] = field(default_factory=list)
    left_out: dict[str, str] = field(default_factory=dict)


def scope(updates: Sequence[RecentUpdate], holds: Sequence[str], now: datetime) -> Scope:
    """Divide updates, the likeliest first. A user's hold would keep a tried update from coming back."""
    found = Scope()
    for source in dict.fromkeys(one.source for one in updates):
        own = [one for one in updates if one.source == source]
        if refusal := downgrade.refusal(source, own, now):
            found.left_out[source] = "may have migrated data" if refusal.code == "vendor" else NO_DOWNGRADE
        elif any(is_held(one, holds) for one in own):
            found.left_out[source] = "has a hold"
        elif len(found.tried) == MAX_TRIES:
            found.left_out[source] = "needs a further search"
        else:
            found.tried.append(source)
    return found


def is_held(update: RecentUpdate, holds: Sequence[str]) -> bool:
    """Return whether one of these patterns matches a package of an update."""
    return any(first_match(package.name, holds) for package in update.packages)


def omission(left_out: dict[str, str]) -> str:
    """Return a sentence on the updates that a search leaves out; empty without any."""
    if not left_out:
        return ""
    return f"The search leaves out {join_names(f'{name} ({why})' for name, why in left_out.items())}."
