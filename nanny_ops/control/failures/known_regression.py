"""A symptom as the control plane follows it from check to check. Only a symptom with a cause is a regression."""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import cached_property
from typing import Self

from nanny_ops.control.update_status.store.offered_store import Version
from nanny_ops.diagnosis import failure_cause
from nanny_ops.diagnosis.failure_cause import Cause
from nanny_ops.protocol.regression import FAILS, UNUSED, Regression, SuspectedUpdate
from nanny_ops.protocol.text.clock import parse_reported

ERROR_LINE, CRASH, SERVICE = "error_line", "process", "service"


@dataclass(frozen=True, kw_only=True)
class KnownRegression:
    """A symptom that has ended is kept for a while, so that an intermittent failure is announced once."""

    #: As the node has last reported it.
    symptom: Regression
    #: When a check has first reported it, and when one has last reported it as open.
    found_at: datetime
    last_seen_at: datetime
    #: Whether the node that has the target now does not know it, as after a migration.
    is_out_of_sight: bool = False
    #: The end of the target's last patch as of the last check; None if that is unknown.
    patched_at: datetime | None = None
    #: The number of packages that the symptom's patch has changed; None if that is unknown.
    update_count: int | None = None
    #: The packages whose downgrade has ended the symptom.
    confirmed: list[SuspectedUpdate] = field(default_factory=list)
    #: Set by a migration: the versions that were held for it, because its error names one of their files.
    named_earlier: list[Version] = field(default_factory=list)
    #: The versions of its cause that are known to be no security fixes, and those that a user has released.
    ordinary: list[Version] = field(default_factory=list)
    released: list[Version] = field(default_factory=list)
    is_accepted: bool = False
    #: When it was announced, or another symptom of the same failure.
    announced_at: datetime | None = None
    #: The time of the last downgrade after which it has failed again; an announcement before that does not count.
    downgraded_at: datetime | None = None
    #: Whether a scheduled check has found it, which those of the run's other targets follow.
    is_from_schedule: bool = False
    #: Whether it belongs to the damage of a patch, which has its own failure details, holds and message.
    is_of_damage: bool = False

    @cached_property
    def cause(self) -> Cause | None:
        """Return the confirmed update, or else the update with direct evidence unless it also fails without that."""
        if self.confirmed:
            return Cause(self.confirmed, "confirmed")
        earlier = [one for one in self.symptom.suspects if (one.name, one.version) in self.named_earlier]
        found = failure_cause.direct(self.symptom) or (Cause(earlier, "earlier") if earlier else None)
        if found is None or all(one.is_cleared for one in found.updates):
            return None
        is_in_use = any(one.is_installed or one.still_runs for one in found.updates)
        return found if is_in_use or self.symptom.state != FAILS else None

    @property
    def is_regression(self) -> bool:
        """Return whether an update is known to be the cause."""
        return self.cause is not None

    @property
    def is_urgent(self) -> bool:
        """Return whether a service is down, or a probe or a script of the admin fails."""
        return failure_cause.is_outage(self.symptom) or failure_cause.is_admins_check(self.symptom)

    @property
    def is_current(self) -> bool:
        """Return whether it is open, not accepted, and a matter of its own."""
        return self.symptom.is_open and not self.is_accepted and not self.is_of_damage

    @property
    def is_silent(self) -> bool:
        """Return whether it is an error line without a cause that has not occurred again since a downgrade."""
        return self.symptom.signal == ERROR_LINE and self.symptom.state == UNUSED and not self.is_regression

    @property
    def needs_attention(self) -> bool:
        """Return whether it is a current regression, outage or failure of an admin's check."""
        return self.is_current and (self.is_urgent or self.is_regression)

    @property
    def is_news(self) -> bool:
        """Return whether it is current, is known to occur still, and no message has reported it."""
        is_due = self.symptom.state == FAILS and not self.may_be_passing
        return self.is_current and self.announced_at is None and is_due

    @property
    def may_be_passing(self) -> bool:
        """Return whether it is only an error line that has not occurred again since the check that found it.

        A visitor's mistake causes such lines in a service that works.
        """
        symptom = self.symptom
        if symptom.signal != ERROR_LINE or self.is_regression or symptom.fails_every_request:
            return False
        return min(parse_reported(symptom.last_at) or self.last_seen_at, self.last_seen_at) <= self.found_at

    @property
    def subject(self) -> str:
        """Return what fails; the subject of an error line is only a few of its words."""
        symptom = self.symptom
        return (symptom.service or "a service") if symptom.signal == ERROR_LINE else symptom.example or symptom.subject

    @property
    def since(self) -> datetime:
        """Return when it began; a guest's clock may be ahead."""
        return min(parse_reported(self.symptom.since) or self.found_at, self.found_at)

    @property
    def order(self) -> tuple[bool | float, ...]:
        """Return a sort key: the most serious symptom first, and of equally serious symptoms the newest."""
        signal = self.symptom.signal
        seriousness = (self.is_current, self.is_regression, self.is_urgent, signal != ERROR_LINE)
        return *(not one for one in seriousness), -self.found_at.timestamp(), signal != SERVICE

    @property
    def suspects(self) -> list[Version]:
        """Return the updates that its service uses. A search may try these first; they are no cause."""
        return versions_of_updates(self.symptom.suspects)

    @property
    def likely(self) -> list[Version]:
        """Return the packages of its cause; empty without a cause."""
        return versions_of_updates(cause.updates) if (cause := self.cause) else []

    @property
    def held(self) -> list[Version]:
        """Return the versions that the other targets skip because of it."""
        if self.is_of_damage or (cause := self.cause) is None:
            return []
        updates = cause.updates
        if not self.confirmed and not self.symptom.is_open:  # an end with the update installed ends the hold
            updates = [one for one in updates if not (one.is_installed or one.is_superseded)]
        return [version for version in versions_of_updates(updates) if version[1] and version not in self.released]

    @property
    def held_once(self) -> list[Version]:
        """Return the unconfirmed held versions that may be security fixes; each other target skips them once."""
        return [] if self.confirmed else [version for version in self.held if version not in self.ordinary]

    def is_covered_by(self, other: "KnownRegression") -> bool:
        """Return whether a message on another symptom reports the same failure, and is at least as serious.

        The symptoms of one service are one failure if one check has found them, or while the service is down.
        """
        if self.is_regression:
            return not set(self.likely).isdisjoint(other.likely) and (other.is_urgent or not self.is_urgent)
        own, its = self.symptom, other.symptom
        if own.signal == ERROR_LINE and own.quote and own.quote == its.quote:
            return True
        if (own.service or own.key) != (its.service or its.key):
            return False
        if self.found_at == other.found_at:
            return other.is_regression or other.is_urgent or not self.is_urgent
        return its.signal == SERVICE and its.is_open and not failure_cause.is_admins_check(own)

    def releasing(self, versions: Collection[Version]) -> Self:
        """Return it without a hold of these versions."""
        return replace(self, released=[*self.released, *(one for one in self.held if one in versions)])


def sharing_announcements(found: Sequence[KnownRegression]) -> list[KnownRegression]:
    """Return the symptoms of a target, of which a further symptom of an announced failure counts as announced."""
    announced = [one for one in found if one.announced_at]
    shared = []
    for one in found:
        current = [other for other in announced if one.downgraded_at in (None, other.downgraded_at)]
        times = (other.announced_at for other in current if one.is_current and one.is_covered_by(other))
        shared.append(replace(one, announced_at=one.announced_at or next(times, None)))
    return shared


def distinct(found: Iterable[KnownRegression]) -> list[KnownRegression]:
    """Return the most serious symptom of each failure of one target, the most serious failure first."""
    failures: list[KnownRegression] = []
    for one in sorted(found, key=lambda one: one.order):
        if not any(map(one.is_covered_by, failures)):
            failures.append(one)
    return failures


def versions_of_updates(updates: Iterable[SuspectedUpdate]) -> list[Version]:
    """Return the name and version of each update."""
    return [(one.name, one.version) for one in updates]
