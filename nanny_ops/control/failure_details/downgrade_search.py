"""The updates that a search includes, and why it leaves out the others. The offer and the plan both use this."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime

from nanny_ops.control.update_status.package_pattern import first_match
from nanny_ops.protocol import downgrade
from nanny_ops.protocol.downgrade import RecentUpdate
from nanny_ops.protocol.text.plural import first_of

NO_DOWNGRADE, VENDOR, HELD = "cannot be downgraded", "may have migrated data", "has a hold"
#: A sentence lists at most this many updates. The fields of a plan list all of them.
MAX_LISTED = 50


@dataclass(frozen=True)
class Scope:
    """The source packages that a search includes, and a short reason for each one that it leaves out."""

    tried: list[str] = field(default_factory=list)
    left_out: dict[str, str] = field(default_factory=dict)


def scope(
    updates: Sequence[RecentUpdate],
    holds: Sequence[str],
    now: datetime,
    *,
    allow_vendor: bool = False,
    excluded: Mapping[str, str] | None = None,
) -> Scope:
    """Divide the updates of a target, and keep their order. ``excluded`` has the caller's own reasons by source.

    An update with a user's hold is left out, because the hold would keep the search from installing it again.
    """
    by_source: dict[str, list[RecentUpdate]] = {}
    for update in updates:
        by_source.setdefault(update.source, []).append(update)
    left_out = {}
    for source, own in by_source.items():
        if excluded and source in excluded:
            left_out[source] = excluded[source]
        elif refusal := downgrade.refusal(source, own, now, allow_vendor=allow_vendor):
            left_out[source] = VENDOR if refusal.code == "vendor" else NO_DOWNGRADE
        elif any(is_held(one, holds) for one in own):
            left_out[source] = HELD
        elif blockers := [name for one in own for name in one.blocked_by]:
            left_out[source] = f"needed by {blockers[0]}"
    staying = list(left_out)
    while staying:  # apt cannot downgrade a package that an installed update needs
        source = staying.pop()
        for needed in (name for one in by_source[source] for name in one.needs or ()):
            if needed in by_source and needed not in left_out:
                left_out[needed] = f"needed by {source}"
                staying.append(needed)
    return Scope([source for source in by_source if source not in left_out], left_out)


def is_held(update: RecentUpdate, holds: Sequence[str]) -> bool:
    """Return whether one of these patterns matches a package of an update."""
    return any(first_match(package.name, holds) for package in update.packages)


def omission(left_out: Mapping[str, str]) -> str:
    """Return a sentence on the updates that a search leaves out; empty without any."""
    if not left_out:
        return ""
    return f"The search skips {first_of([f'{name} ({why})' for name, why in left_out.items()], MAX_LISTED)}."
