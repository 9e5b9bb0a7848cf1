"""A regression as the control plane follows it from check to check."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Self

from nanny_ops.control.patching.store.offered_store import Version
from nanny_ops.protocol.regression import FAILS, Regression, SuspectedUpdate
from nanny_ops.protocol.text.clock import parse_reported

#: The reason of a suspect that only belongs to another service of the target.
NEIGHBOUR = "neighbour"


@dataclass(frozen=True, kw_only=True)
class KnownRegression:
    """One that has ended is kept for a while, so that a symptom which comes and goes is announced once."""

    #: As the node has last reported it.
    symptom: Regression
    #: When a check has first reported it, and when one has last reported it as open.
    found_at: datetime
    last_seen_at: datetime
    #: Whether the node that has the target now does not know it, as after a migration.
    is_out_of_sight: bool = False
    #: Its likely suspects that are known to be no security fixes, and those that a user has released.
    ordinary: list[Version] = field(default_factory=list)
    released: list[Version] = field(default_factory=list)
    is_accepted: bool = False
    #: When it was announced, or another symptom of its cause.
    announced_at: datetime | None = None
    #: The time of the last downgrade after which it has failed again; an announcement before that does not count.
    downgraded_at: datetime | None = None

    @property
    def needs_attention(self) -> bool:
        """Return whether it decides the condition of its target."""
        return self.symptom.is_open and not self.symptom.is_weak and not self.is_accepted

    @property
    def since(self) -> datetime:
        """Return when it began; a guest's clock may be ahead."""
        return min(parse_reported(self.symptom.since) or self.found_at, self.found_at)

    @property
    def suspects(self) -> list[Version]:
        """Return all updates that may have caused it, the likeliest first."""
        return [(one.name, one.version) for one in self.symptom.suspects]

    @property
    def likely(self) -> list[Version]:
        """Return the suspects that share the first place.

        A symptom that stays without a version clears that. One that stops without a version speaks against that.
        """
        suspects = self.symptom.suspects
        removed = [one for one in suspects if not one.is_installed]
        if removed and self.symptom.state != FAILS:
            found = _first_place(removed)
        elif self.symptom.is_open:
            found = [one for one in _first_place(suspects) if one.is_installed]
        else:
            found = []
        return [(one.name, one.version) for one in found if one.version]

    @property
    def held(self) -> list[Version]:
        """Return the versions that the other targets leave for it."""
        if self.symptom.is_weak:
            return []
        return [version for version in self.likely if version not in self.released]

    @property
    def is_proven(self) -> bool:
        """Return whether the symptom has ended without the held versions."""
        return not self.symptom.is_open

    @property
    def held_once(self) -> list[Version]:
        """Return the held versions that each other target leaves for one run only."""
        return [] if self.is_proven else [version for version in self.held if version not in self.ordinary]

    def shares_cause(self, other: "KnownRegression") -> bool:
        """Return whether two regressions have a likely suspect in common, or have none and are of one service."""
        own, others = ({(one.name, one.version) for one in _first_place(it.symptom.suspects)} for it in (self, other))
        if own or others:
            return not own.isdisjoint(others)
        return (self.symptom.service or self.symptom.key) == (other.symptom.service or other.symptom.key)

    def releasing(self, versions: Collection[Version]) -> Self:
        """Return it without a hold of these versions."""
        return replace(self, released=[*self.released, *(one for one in self.held if one in versions)])


def sharing_announcements(found: Sequence[KnownRegression]) -> list[KnownRegression]:
    """Return the regressions of a target, of which a further symptom of an announced cause counts as announced."""
    announced = [one for one in found if one.announced_at]
    shared = []
    for one in found:
        current = [other for other in announced if one.downgraded_at in (None, other.downgraded_at)]
        times = (other.announced_at for other in current if one.needs_attention and one.shares_cause(other))
        shared.append(replace(one, announced_at=one.announced_at or next(times, None)))
    return shared


def _first_place(suspects: list[SuspectedUpdate]) -> list[SuspectedUpdate]:
    return [one for one in suspects if one.why == suspects[0].why and one.why != NEIGHBOUR]
