"""A pool: updates that have failed together, and of which none has passed since. One of them is guilty."""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, field, replace
from typing import Literal, Self

#: A package's name with its new version, such as ``("nginx", "1.22.1-9")``. Applications and images have one too.
Version = tuple[str, str]
#: The versions that are built from one source package. No try divides them.
Source = list[Version]
Evidence = Literal["strong", "weak", "none"]


@dataclass(frozen=True)
class Trial:
    """The part of a pool that a try installs. It ``is_blind`` if no evidence says that the cause is left out."""

    versions: list[Version]
    is_blind: bool = True


@dataclass(frozen=True, kw_only=True)
class Pool:
    """The suspects of one failure. It is stored, so its fields keep their names."""

    #: The likeliest first. Among equals the security fixes come last, and so are tried first.
    sources: list[Source]
    #: The versions that the first try leaves out, and the evidence against them.
    lead: list[Version] = field(default_factory=list)
    evidence: Evidence = "none"
    #: How many larger pools have led to this one.
    depth: int = 0
    #: Whether its versions have failed twice, so that the failure was hardly an accident.
    is_confirmed: bool = False
    #: False once a version has left it without passing: a newer one has replaced that, or a user has released it.
    has_cause: bool = True
    #: Parts of which the package manager installs nothing, since they need other versions of the pool.
    stalled: list[list[Version]] = field(default_factory=list)

    @property
    def versions(self) -> list[Version]:
        """Return its versions, the likeliest first."""
        return _joined(self.sources)

    def sources_of(self, versions: Iterable[Version]) -> list[Source]:
        """Return the sources of some versions, in the order of those."""
        places = {version: place for place, source in enumerate(self.sources) for version in source}
        return [self.sources[place] for place in dict.fromkeys(places[one] for one in versions if one in places)]

    def is_within(self, other: Self) -> bool:
        """Return whether another pool has all its versions, so that one cause explains both failures."""
        return set(self.versions) <= set(other.versions)

    def trials(self) -> Iterator[Trial]:
        """Yield the parts that are worth a try, the best first; none if the pool cannot be divided."""
        size = len(self.versions)
        for trial in self._parts():
            if 0 < len(trial.versions) < size and not self._is_stalled(trial):
                yield trial

    def cautious_trial(self) -> Trial | None:
        """Return a part that is unlikely to fail: all but the lead, or else the least suspected third."""
        best = next(self.trials(), None)
        if best is None or not best.is_blind:
            return best
        third = Trial(_joined(self.sources[len(self.sources) - len(self.sources) // 3 :]))
        return third if third.versions and not self._is_stalled(third) else None

    def without(self, versions: Collection[Version]) -> Self:
        """Return the pool without some versions; what had stalled may have needed just these."""
        sources = [rest for source in self.sources if (rest := excepting(source, versions))]
        if sources == self.sources:
            return self
        lead = excepting(self.lead, versions)
        return replace(self, sources=sources, lead=lead, evidence=self.evidence if lead else "none", stalled=[])

    def led_by(self, versions: Collection[Version], evidence: Evidence) -> Self:
        """Return the pool with the sources of these versions as its lead."""
        wanted = set(versions)
        first = [source for source in self.sources if wanted.intersection(source)]
        others = [source for source in self.sources if wanted.isdisjoint(source)]
        return replace(self, sources=[*first, *others], lead=_joined(first), evidence=evidence if first else "none")

    def _parts(self) -> Iterator[Trial]:
        yield Trial(excepting(self.versions, self.lead), is_blind=self.evidence == "none")
        yield Trial(self.lead)
        middle = (len(self.sources) + 1) // 2
        yield Trial(_joined(self.sources[middle:]))
        yield Trial(_joined(self.sources[:middle]))
        # Each half needs the other. Any part that can be installed by itself lies within one of these.
        for source in self.sources:
            yield Trial(excepting(self.versions, source))

    def _is_stalled(self, trial: Trial) -> bool:
        return any(set(trial.versions) <= set(part) for part in self.stalled)


def excepting(versions: Iterable[Version], unwanted: Iterable[Version]) -> list[Version]:
    """Return the versions that are not unwanted, in their order and each once."""
    left_out = set(unwanted)
    return [version for version in dict.fromkeys(versions) if version not in left_out]


def _joined(sources: Iterable[Source]) -> list[Version]:
    return [version for source in sources for version in source]
