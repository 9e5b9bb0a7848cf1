"""The one comparison of a target with its own past: ``compare(usual(history), recent)``.

Each kind of evidence yields observations. One is either a state, such as "this port is open", or a number of events,
such as "this job has failed twice". :data:`ABILITIES` says how many of them make a habit, and how many a loss.

The Ansible collection has a copy of this module, so it imports only the standard library.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

#: The kind and the name of a subject, and one of its abilities.
Key = tuple[str, str, str]
#: Failures in a row are no loss if the earlier share of failures makes them likelier than this.
CHANCE = 0.001
#: How many times as frequent as before failures between successes must be.
SURGE = 10


@dataclass(frozen=True)
class Observation:
    """That a subject has shown an ability, or has failed at it, once or several times."""

    #: The subject, such as ``port`` and ``tcp/80``.
    kind: str
    name: str
    ability: str
    works: bool = True
    #: The service behind the subject; empty if that is unknown.
    owner: str = ""
    #: The result in our own words, such as a status.
    value: str = ""
    #: The words of a program in the target. They may hold secrets, and are never compared.
    quote: str = ""
    count: int = 1
    #: The time of the last event, and that of the first of several; seconds since 1970, and 0 if unknown.
    at: float = 0
    since: float = 0

    @property
    def key(self) -> Key:
        """Return what identifies the ability from one observation to the next."""
        return self.kind, self.name, self.ability


@dataclass(frozen=True)
class Rule:
    """When an ability is usual, and when it is lost; the defaults are those of a state."""

    #: A state that is no longer observed is lost. Events may just not have happened.
    is_state: bool = True
    #: Successes that make it usual; 0 where only failures leave a trace, as with crashes.
    min_successes: int = 1
    #: It comes and goes by itself if its history has more failures than these, and at least this share of them.
    forgiven_failures: int = 1
    unsteady_share: float = 0.2
    #: Recent failures that make a loss, and their least share of the recent observations.
    min_failures: int = 1
    min_share: float = 0
    #: Failures of events that make a loss if the recent ones also have successes.
    late_failures: int = 1
    #: Successes after the last failure with which a loss has ended.
    recovery: int = 1
    #: Whether a patch reports it, so that any later look can prove a repair.
    proves_repair: bool = True

    def is_steady(self, successes: int, failures: int) -> bool:
        """Return whether an ability with such a history is more than something that comes and goes."""
        return failures <= self.forgiven_failures or failures / (successes + failures) < self.unsteady_share


STATE = Rule()
_UNREPORTED = Rule(proves_repair=False)
#: Not every look shows it, so only its failure counts.
_SIGN = Rule(is_state=False, proves_repair=False)
#: The abilities that are no plain :data:`STATE`. Their words are stored, and read by later releases: never change one.
ABILITIES: dict[str, Rule] = {
    # Events that are counted in logs.
    "succeeds": Rule(is_state=False, forgiven_failures=0, unsteady_share=0.4, late_failures=3, min_share=1),
    "serves": Rule(
        is_state=False, min_successes=3, unsteady_share=0.3, min_failures=3, late_failures=5, min_share=0.2, recovery=3
    ),
    "does not crash": Rule(is_state=False, min_successes=0, forgiven_failures=0),
    "is not logged": Rule(is_state=False, min_successes=0, forgiven_failures=0, min_failures=3),
    # What only a comparison with the look before the patch can use.
    "runs": _UNREPORTED,
    "loaded": _UNREPORTED,
    "listens": _UNREPORTED,
    "is assigned": _UNREPORTED,
    "is read": _SIGN,
    "is reached": _SIGN,
    "active": _SIGN,
    "ends well": _SIGN,
    "not unhealthy": _SIGN,
    "is set up": _SIGN,
    "is found": _SIGN,
    "lacks flaw": _SIGN,
    "accepts connections": _SIGN,
    "has clients": _SIGN,
    "logs no errors": Rule(is_state=False, min_successes=0, proves_repair=False),
}


def rule_of(ability: str) -> Rule:
    """Return the rule of an ability; a colon sets off its object, as in ``listens: 80``."""
    return ABILITIES.get(ability.partition(":")[0], STATE)


@dataclass
class Tally:
    """The sum of the observations of one ability."""

    successes: int = 0
    failures: int = 0
    #: How often a failure has followed a success.
    relapses: int = 0
    #: The successes since the last failure, and the failures since the last success; one of them is 0.
    successes_in_a_row: int = 0
    failures_in_a_row: int = 0
    last_success: Observation | None = None
    last_failure: Observation | None = None
    #: The time of the first failure.
    fails_since: float = 0

    def add(self, seen: Observation) -> None:
        """Count an observation that has not ended before any that was counted."""
        began = seen.since or seen.at
        other = self.last_failure if seen.works else self.last_success
        # Of events whose span overlaps the other result, only the last is known to have come after that.
        in_a_row = 1 if other is not None and began < other.at else seen.count
        if seen.works:
            self.successes += seen.count
            self.successes_in_a_row += in_a_row
            self.failures_in_a_row = 0
            self.last_success = seen
            return
        if self.successes_in_a_row:
            self.relapses += 1
        self.fails_since = min(self.fails_since, began) if self.failures else began
        self.failures += seen.count
        self.failures_in_a_row += in_a_row
        self.successes_in_a_row = 0
        self.last_failure = seen


@dataclass(frozen=True)
class Failure:
    """A usual ability that has failed recently, or a usual state that is no longer observed."""

    #: The last failure; for a state that is no longer observed, its last success.
    seen: Observation
    recent: Tally

    @property
    def is_absent(self) -> bool:
        """Return whether the ability was not observed at all, as when its subject is gone."""
        return self.recent.last_failure is None

    @property
    def has_ended(self) -> bool:
        """Return whether it works again."""
        return self.recent.successes_in_a_row >= rule_of(self.seen.ability).recovery


def usual(history: Iterable[Observation]) -> dict[Key, Tally]:
    """Return how often each ability has worked and failed; observations of one time count in their given order."""
    tallies: dict[Key, Tally] = {}
    for seen in sorted(history, key=lambda one: one.at):
        if seen.count > 0:
            tallies.setdefault(seen.key, Tally()).add(seen)
    return tallies


def compare(habits: Mapping[Key, Tally], recent: Iterable[Observation]) -> list[Failure]:
    """Return the losses against what :func:`usual` has returned.

    A later success erases no failure; :attr:`Loss.has_ended` tells of it.
    """
    tallies = usual(recent)
    losses = []
    for key in {**habits, **tallies}:
        rule = rule_of(key[2])
        before, now = habits.get(key, Tally()), tallies.get(key, Tally())
        seen = now.last_failure or before.last_success
        if seen is not None and _was_usual(rule, before) and _has_failed(rule, before, now):
            losses.append(Failure(seen, now))
    return losses


def _was_usual(rule: Rule, before: Tally) -> bool:
    if before.successes < rule.min_successes or before.failures_in_a_row >= rule.min_failures:
        return False
    return rule.is_steady(before.successes, before.failures)


def _has_failed(rule: Rule, before: Tally, now: Tally) -> bool:
    total = now.successes + now.failures
    if not total:
        return rule.is_state
    if not rule.is_state and before.successes:
        return _is_beyond_chance(rule, before, now)
    if now.failures_in_a_row >= rule.min_failures:  # days of successes must not hide a fault that began late
        return True
    return now.failures >= rule.min_failures and now.failures / total >= rule.min_share


def _is_beyond_chance(rule: Rule, before: Tally, now: Tally) -> bool:
    """Return whether events fail more than those that fail now and then, either in a row or between successes."""
    least = max(rule.late_failures, rule.min_failures) if now.successes else rule.min_failures
    earlier = before.failures + now.failures - now.failures_in_a_row
    earlier_share = earlier / (earlier + before.successes + now.successes)
    if now.failures_in_a_row >= least and earlier_share**now.failures_in_a_row <= CHANCE:
        return True
    usual_share = before.failures / (before.failures + before.successes)
    share = now.failures / (now.failures + now.successes)
    return now.successes > 0 and now.failures >= least and share >= max(rule.min_share, SURGE * usual_share)
