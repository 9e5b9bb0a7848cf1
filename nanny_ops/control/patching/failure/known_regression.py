"""A symptom as the control plane follows it from check to check. ``diagnosis.blame`` judges it."""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Self

from nanny_ops.control.patching.store.offered_store import Version
from nanny_ops.diagnosis.blame import Blame, judge
from nanny_ops.protocol.regression import FAILS, Regression, SuspectedUpdate
from nanny_ops.protocol.text.clock import parse_reported

ERROR_LINE = "error_line"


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
    #: The rollout, batch or single patch after which it began, and the one whose message on error lines it has had.
    run_id: str = ""
    announced_for: str = ""
    #: Whether a scheduled check has found it, which those of the run's other targets follow.
    is_from_schedule: bool = False
    #: Whether it belongs to the damage of a patch, which has its own story, holds and message.
    is_of_damage: bool = False

    @property
    def blame(self) -> Blame:
        """Return whether the patch is to blame, and which update."""
        return judge(self.symptom)

    @property
    def is_regression(self) -> bool:
        """Return whether the patch is to blame for it."""
        return self.blame.level == "regression"

    @property
    def is_note(self) -> bool:
        """Return whether nothing speaks against an update."""
        return self.blame.level == "note"

    @property
    def is_current(self) -> bool:
        """Return whether it is open, not accepted, and a matter of its own."""
        return self.symptom.is_open and not self.is_accepted and not self.is_of_damage

    @property
    def needs_attention(self) -> bool:
        """Return whether it has a story. A suspicion has one only while it fails with a suspect installed."""
        if not self.is_current:
            return False
        return self.is_regression or (self.symptom.state == FAILS and bool(self.suspects))

    @property
    def since(self) -> datetime:
        """Return when it began; a guest's clock may be ahead."""
        return min(parse_reported(self.symptom.since) or self.found_at, self.found_at)

    @property
    def suspects(self) -> list[Version]:
        """Return all updates that may have caused it, the likeliest first."""
        return versions_of(self.blame.suspects)

    @property
    def likely(self) -> list[Version]:
        """Return the packages of the one update that evidence sets apart."""
        return versions_of(self.blame.likely)

    @property
    def held(self) -> list[Version]:
        """Return the versions that the other targets leave for it."""
        if self.is_of_damage:
            return []
        return [version for version in versions_of(self.blame.held) if version[1] and version not in self.released]

    @property
    def held_once(self) -> list[Version]:
        """Return the held versions that, without proof, each other target leaves for one run only."""
        lasting = set(self.ordinary).intersection(self.likely)
        return [version for version in self.held if version not in lasting]

    def is_covered_by(self, other: "KnownRegression") -> bool:
        """Return whether a message on another symptom says as much about the cause as one on this symptom would."""
        if other.is_note or (self.is_regression and not other.is_regression):
            return False
        told = judge(replace(other.symptom, state=FAILS))  # also if that has ended since
        if self.likely:
            return not set(self.likely).isdisjoint(versions_of(told.likely))
        if self.suspects:
            return not set(self.suspects).isdisjoint(versions_of(told.likely or told.suspects[:1]))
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
        times = (other.announced_at for other in current if one.needs_attention and one.is_covered_by(other))
        shared.append(replace(one, announced_at=one.announced_at or next(times, None)))
    return shared


def versions_of(updates: Iterable[SuspectedUpdate]) -> list[Version]:
    """Return the name and version of each update."""
    return [(one.name, one.version) for one in updates]
