"""Convert the lists of versions in a failure history of release 0.9.0 or earlier into rows.

Each version that was held or released stays so. A search by rollbacks ends: the versions that its next test would have
left out stay held, and the next patch installs the others.
"""

from collections.abc import Iterator
from dataclasses import asdict, dataclass, field, replace
from typing import Any

import msgspec

from nanny_ops.control.failures.version_table import Evidence, Row, Source, State, Version

Json = dict[str, Any]
#: The keys of a history that the rows replace.
_REPLACED = (
    "search", "released", "allowed", "accepted", "guilty", "guilty_on_clone", "undone", "undone_here_only",
    "downgraded", "refused_here", "proven_before", "confirmed_on_guest", "confirmed_on_clone",
)  # fmt: skip


@dataclass(frozen=True)
class _Pool:
    """Updates that have failed together; ``lead`` are the likeliest."""

    sources: list[Source]
    lead: list[Version] = field(default_factory=list)
    evidence: str = "none"
    has_cause: bool = True
    stalled: list[list[Version]] = field(default_factory=list)

    def tests(self) -> Iterator[tuple[bool, list[Version]]]:
        """Yield the parts that could be tested, the best first, each with whether no evidence spoke for it."""
        versions, middle = _joined(self.sources), (len(self.sources) + 1) // 2
        parts = [[one for one in versions if one not in self.lead], self.lead]
        parts += [_joined(self.sources[middle:]), _joined(self.sources[:middle])]
        parts += [[one for one in versions if one not in source] for source in self.sources]
        for number, part in enumerate(parts):
            if len(part) < len(versions) and self.is_possible(part):
                yield number > 0 or self.evidence == "none", part

    def is_possible(self, part: list[Version]) -> bool:
        """Return whether the package manager could install a part by itself."""
        return bool(part) and not any(set(part) <= set(stalled) for stalled in self.stalled)


@dataclass(frozen=True)
class _Limits:
    max_failures: int = 4
    is_thorough: bool = False
    has_intake: bool = False
    has_other_snapshots: bool = False


@dataclass(frozen=True)
class _Search:
    pools: list[_Pool]
    found: list[Version] = field(default_factory=list)
    proven: list[Version] = field(default_factory=list)
    once_proven: list[Version] = field(default_factory=list)
    inseparable: list[list[Version]] = field(default_factory=list)
    doubted: list[Version] = field(default_factory=list)
    freed: list[Version] = field(default_factory=list)
    failures: int = 0
    limits: _Limits = field(default_factory=_Limits)
    clones: Json | None = None

    def next_test(self) -> list[Version]:
        """Return the suspects that the next patch would have installed."""
        is_on_clones = self.clones is not None and not self.clones.get("ended")
        if self.freed and (self.limits.is_thorough or is_on_clones):
            return []
        tests = [test for pool in self.pools if (test := self._test_of(pool, is_on_clones=is_on_clones))]
        return min(tests, key=lambda test: test[0])[1] if tests else []

    def _test_of(self, pool: _Pool, *, is_on_clones: bool) -> tuple[bool, list[Version]] | None:
        is_blind, part = best = next(pool.tests(), (True, _joined(pool.sources)))
        if is_on_clones:
            return best
        if self.failures >= self.limits.max_failures:
            return best if pool.evidence == "strong" and not is_blind else None
        if is_blind and pool.has_cause and (self.limits.has_intake or self.limits.has_other_snapshots):
            part = _joined(pool.sources[len(pool.sources) - len(pool.sources) // 3 :])
            return (True, part) if next(pool.tests(), None) and pool.is_possible(part) else None
        return best


@dataclass(frozen=True)
class _History:
    search: _Search = field(default_factory=lambda: _Search([]))
    broke_clone: bool = False
    released: list[Version] = field(default_factory=list)
    allowed: list[Version] = field(default_factory=list)
    accepted: list[Version] = field(default_factory=list)
    guilty: list[Version] = field(default_factory=list)
    guilty_on_clone: list[Version] = field(default_factory=list)
    undone: list[Version] = field(default_factory=list)
    undone_here_only: list[Version] = field(default_factory=list)
    downgraded: list[Version] = field(default_factory=list)
    refused_here: list[Version] = field(default_factory=list)
    proven_before: list[Version] = field(default_factory=list)
    confirmed_on_guest: list[Version] = field(default_factory=list)
    confirmed_on_clone: list[Version] = field(default_factory=list)

    def is_confirmed(self, version: Version) -> bool:
        """Return whether tests have shown that a version breaks the guest, and not merely a clone without network."""
        if version in self.guilty:
            return version not in self.guilty_on_clone
        is_proven = version in self.search.proven or (version in self.search.once_proven and version in self.released)
        on_clone = version in self.confirmed_on_clone or (self.broke_clone and version not in self.confirmed_on_guest)
        return is_proven and not on_clone


def converted(history: Json) -> Json:
    """Return a history with its rows under the key ``versions``. Raises ValidationError for an unknown shape."""
    old = msgspec.convert(history, _History)
    rows = [asdict(_with_marks(old, row)) for row in _rows(old)]
    new = {name: value for name, value in history.items() if name not in _REPLACED} | {"versions": {"rows": rows}}
    return new | {"before": converted(history["before"])} if history.get("before") else new


def _rows(old: _History) -> list[Row]:
    """Return a row with the evidence and the state of each version."""
    search, tested = old.search, old.search.next_test()
    leads = [one for pool in search.pools if pool.evidence == "strong" for one in pool.lead]
    found: dict[Version, tuple[Evidence, State]] = {}
    for version in (*search.found, *search.doubted, *leads):
        found[version] = "refused" if version in old.refused_here else "suspected", "held"
    for pool in sorted(search.pools, key=lambda pool: pool.evidence == "strong"):
        for version in _joined(pool.sources):
            is_cleared = pool.evidence == "strong" and version in tested
            found.setdefault(version, ("none" if is_cleared else "candidate", "held"))
    found |= {version: (found[version][0], "untested") for version in tested if version in found}
    for version in old.accepted:
        found[version] = "suspected", "accepted"
    for version in old.undone:
        found[version] = found.get(version, ("none", "held"))[0], "held"
    for version in old.released:
        found.setdefault(version, ("suspected", "released"))
    for version in search.freed:
        found.setdefault(version, ("none", "untested"))
    for version in old.allowed:
        evidence, state = found.get(version, ("none", "held"))
        found[version] = "none" if state == "released" else evidence, "allowed"
    return [Row(*version, evidence, state) for version, (evidence, state) in found.items()]


def _with_marks(old: _History, row: Row) -> Row:
    version = row.key
    if row.evidence != "none" and old.is_confirmed(version):
        row = replace(row, evidence="confirmed")
    if version in old.undone:
        is_local = version in old.undone_here_only
        row = replace(row, undone_by="downgrade" if version in old.downgraded else "rollback", is_local=is_local)
    group = next((group for group in old.search.inseparable if version in group), None)
    has_proof = version in old.guilty or version in old.proven_before
    return replace(row, has_proof=has_proof, group_name=" ".join(min(group)) if group else "")


def _joined(sources: list[Source]) -> list[Version]:
    return [version for source in sources for version in source]
