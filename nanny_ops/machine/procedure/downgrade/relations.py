"""Work out from dpkg's relations which recent updates need each other. It reads nothing.

Each update is either installed or downgraded. Every relation that involves an update becomes a rule "A needs B", or
keeps an update from being downgraded. A choice among alternatives is settled for the first, so the rules may be
stricter than apt, but apt accepts every set of installed updates that obeys them.
"""

import re
from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from nanny_ops.machine.procedure.version_order import compare
from nanny_ops.protocol.downgrade import MAX_UPDATES, RecentUpdate

#: Prints the row that :func:`parse` reads, in ``dpkg-query`` and ``dpkg-deb``.
FORMAT = r"${Package}\t${Version}\t${Provides}\t${Depends},${Pre-Depends}\t${Breaks},${Conflicts}\n"
_RELATION = re.compile(r"\s*([^\s:(]+)(?::\w+)?\s*(?:\(\s*([<=>]+)\s*([^\s)]+)\s*\))?")
#: The results of :func:`compare` that satisfy each operator.
_OPERATORS = {"<<": (-1,), "<=": (-1, 0), "<": (-1, 0), "=": (0,), ">=": (0, 1), ">": (0, 1), ">>": (1,)}
MAX_BLOCKERS = 10


class Relation(NamedTuple):
    """A package name with an optional limit on its version."""

    name: str
    operator: str
    version: str

    def accepts(self, version: str) -> bool:
        """Return whether a version is within the limit; an empty one is that of a virtual package without any."""
        if not self.operator:
            return True
        return bool(version) and compare(version, self.version) in _OPERATORS.get(self.operator, ())


@dataclass(frozen=True, kw_only=True)
class Package:
    """One version of a package."""

    name: str
    version: str
    provides: list[Relation] = field(default_factory=list)
    #: Each dependency is a list of alternatives.
    depends: list[list[Relation]] = field(default_factory=list)
    conflicts: list[Relation] = field(default_factory=list)
    #: The update that it belongs to, and whether it is of the downgraded state; without an update it always stays.
    source: str = ""
    is_old: bool = False


def parse(output: str) -> list[Package]:
    """Return the packages in rows of :data:`FORMAT`."""
    found = []
    for row in output.splitlines():
        match row.split("\t"):
            case [name, version, provides, depends, conflicts]:
                clauses = list(filter(None, (_relations(clause, "|") for clause in depends.split(","))))
                package = Package(name=name, version=version, provides=_relations(provides, ","), depends=clauses)
                found.append(replace(package, conflicts=_relations(conflicts, ",")))
    return found


def with_needs(
    updates: Sequence[RecentUpdate], installed: Sequence[Package], saved: Sequence[Package]
) -> list[RecentUpdate]:
    """Return the installed updates with ``needs`` and ``blocked_by``."""
    rules = _Rules(*_versions(updates, installed, saved))
    return [
        replace(
            one,
            needs=sorted(rules.needs[one.source])[:MAX_UPDATES],
            blocked_by=sorted(rules.blocked_by[one.source])[:MAX_BLOCKERS],
        )
        for one in updates
    ]


def _relations(text: str, separator: str) -> list[Relation]:
    return [Relation(*found.groups("")) for part in text.split(separator) if (found := _RELATION.match(part))]


def _versions(
    updates: Sequence[RecentUpdate], installed: Sequence[Package], saved: Sequence[Package]
) -> tuple[list[Package], set[str]]:
    """Return all versions that a search may install or keep, and the sources that it cannot downgrade."""
    files = {(one.name, one.version): one for one in saved}
    sources: dict[str, str] = {}
    old, unsaved = [], set()
    for update in updates:
        for package in update.packages:
            name = package.name.partition(":")[0]
            sources[name] = update.source
            if (file := files.get((name, package.old_version))) is not None:
                old.append(replace(file, source=update.source, is_old=True))
            elif package.old_version:
                unsaved.add(update.source)
    present = [replace(one, source=sources.get(one.name, "")) for one in installed]
    return [*present, *(one for one in old if one.source not in unsaved)], unsaved


class _Rules:
    def __init__(self, packages: Sequence[Package], unsaved: set[str]) -> None:
        self.needs, self.blocked_by = defaultdict[str, set[str]](set), defaultdict[str, set[str]](set)
        self._unsaved = unsaved
        self._by_name = defaultdict[str, list[tuple[Package, str]]](list)
        for package in packages:
            self._by_name[package.name].append((package, package.version))
            for virtual in package.provides:
                self._by_name[virtual.name].append((package, virtual.version))
        for package in packages:
            for alternatives in package.depends:
                self._add_dependency(package, alternatives)
            for other in self._matching(package.conflicts):
                if other.name != package.name and other.source != package.source:
                    self._add_conflict(package, other)

    def _matching(self, relations: Iterable[Relation]) -> list[Package]:
        return [
            package
            for relation in relations
            for package, version in self._by_name.get(relation.name, ())
            if relation.accepts(version)
        ]

    def _add_dependency(self, package: Package, alternatives: Sequence[Relation]) -> None:
        found = self._matching(alternatives)
        if any(not one.source or one.source in self._unsaved for one in found):
            return
        new = [one.source for one in found if not one.is_old]
        old = [one.source for one in found if one.is_old]
        if package.source in (old if package.is_old else new) or set(old).intersection(new):
            return
        if package.is_old:
            others = [source for source in new if source != package.source]
            if old:
                self.needs[old[0]].add(package.source)
            elif others:  # its old version is from a later patch than that update
                self.blocked_by[others[0]].add(package.name)
            else:
                self.blocked_by[package.source].add(alternatives[0].name)
        elif new and package.source:
            self.needs[package.source].add(new[0])
        elif new:
            self.blocked_by[new[0]].add(package.name)

    def _add_conflict(self, package: Package, other: Package) -> None:
        old, rest = (package, other) if package.is_old else (other, package)
        if not old.is_old:  # both are installed now
            return
        if rest.source and not rest.is_old:
            self.needs[rest.source].add(old.source)
        else:
            self.blocked_by[old.source].add(rest.name)
