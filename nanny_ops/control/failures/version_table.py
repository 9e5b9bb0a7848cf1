"""The versions that a target holds or has released: one row for each, with its evidence and its state.

The rules are pure, and know neither orders nor time. After a rollback the suspects are held, and the next patch
installs the other updates. If those fail too, all of them stay held for the admin.

Example: a, b and c break a guest, and its log names a. So a is suspected and held, while b and c are untested. Once
they have passed, their rows are deleted. The row of a is deleted when a newer version is installed.
"""

from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any, Literal, Self

#: A package's name with its new version, such as ``("nginx", "1.22.1-9")``. Applications and images have one too.
Version = tuple[str, str]
#: The versions that are built from one source package, and are therefore held together.
Source = list[Version]
#: ``none``: no failure of this target points at it. ``candidate``: it was in a failed patch in which no update stands
#: out. ``refused``: dpkg has refused it without harm, which may have a local cause, such as an immutable file.
#: ``suspected``: the evidence points at it. ``confirmed``: a bisection has shown that it causes the failure.
Evidence = Literal["none", "candidate", "refused", "suspected", "confirmed"]
#: ``untested``: it was in a failed patch, and the next patch installs it. ``released``: a user has ended its hold on
#: all targets, or with ``allowed`` on this one only. ``accepted``: an admin has kept it, together with its failure.
State = Literal["held", "untested", "released", "allowed", "accepted"]
#: How a version that had been installed was removed; empty if it was not, or by the rollback of its own patch.
Undo = Literal["", "rollback", "downgrade"]

_BLAMING: tuple[Evidence, ...] = ("refused", "suspected", "confirmed")


@dataclass(frozen=True)
class Row:
    """One version on one target."""

    package: str
    version: str
    evidence: Evidence = "none"
    state: State = "held"
    undone_by: Undo = ""
    #: Whether that undo says nothing about other targets, as in a bisection or after a release elsewhere.
    is_local: bool = False
    #: Whether its removal had ended its failure before a later patch has left the target broken.
    has_proof: bool = False
    #: The same name for versions that can only be installed together, of which any may be the cause.
    group_name: str = ""

    @property
    def key(self) -> Version:
        """Return its package and version."""
        return self.package, self.version

    @property
    def is_blamed(self) -> bool:
        """Return whether the evidence points at it, and no user has released it."""
        return self.evidence in _BLAMING and self.state != "released"

    @property
    def is_undecided(self) -> bool:
        """Return whether it is one of several candidates."""
        return self.evidence == "candidate" and self.state != "released"


@dataclass(frozen=True, kw_only=True)
class Failure:
    """The versions of a failed patch, the likeliest first."""

    sources: list[Source]
    #: The versions to hold; if none stands out, all are held.
    suspects: Sequence[Version] = ()
    #: Whether the evidence ties these to the failure.
    is_strong: bool = False

    @property
    def versions(self) -> list[Version]:
        """Return all its versions."""
        return [version for source in self.sources for version in source]

    def with_sources(self, versions: Collection[Version]) -> list[Version]:
        """Return these versions together with the others of their sources."""
        return [version for source in self.sources if any(one in versions for one in source) for version in source]

    def sources_of(self, versions: Iterable[Version]) -> list[Source]:
        """Return the sources of some versions, in the order of those."""
        places = {version: place for place, source in enumerate(self.sources) for version in source}
        return [self.sources[place] for place in dict.fromkeys(places[one] for one in versions if one in places)]


@dataclass(frozen=True)
class VersionTable:
    """The rows of one target. Each change returns a new table."""

    rows: tuple[Row, ...] = ()

    def row(self, version: Version) -> Row:
        """Return the row of a version; a row without evidence if it has none."""
        return self._by_version.get(version) or Row(*version)

    @cached_property
    def held(self) -> list[Version]:
        """Return the versions that the target's next patch skips."""
        return self._where(lambda row: row.state == "held")

    @cached_property
    def held_suspects(self) -> list[Version]:
        """Return the versions that are held because of a failure, and not merely because they were undone."""
        return self._where(lambda row: row.state == "held" and row.evidence != "none")

    @cached_property
    def blamed(self) -> list[Version]:
        """Return the versions that the evidence points at."""
        return self._where(lambda row: row.is_blamed and row.state != "accepted")

    @cached_property
    def undecided(self) -> list[Version]:
        """Return the candidates of the failures for which no version is blamed."""
        return self._where(lambda row: row.is_undecided)

    @cached_property
    def guessed(self) -> list[Version]:
        """Return the likeliest of the candidates."""
        return self._where(lambda row: row.is_undecided and row.state != "untested")

    @cached_property
    def confirmed(self) -> list[Version]:
        """Return the confirmed versions; a release ends their hold, and not their confirmation."""
        return self._where(lambda row: row.evidence == "confirmed")

    @cached_property
    def refused(self) -> list[Version]:
        """Return the versions that dpkg has refused without harm."""
        return self._where(lambda row: row.evidence == "refused" and row.is_blamed)

    @cached_property
    def undone(self) -> list[Version]:
        """Return the versions that were rolled back or downgraded after their installation."""
        return sorted(self._where(lambda row: bool(row.undone_by)))

    @cached_property
    def downgraded(self) -> list[Version]:
        """Return those of them that were downgraded."""
        return sorted(self._where(lambda row: row.undone_by == "downgrade"))

    def in_state(self, state: State) -> list[Version]:
        """Return the versions with a state."""
        return self._where(lambda row: row.state == state)

    @property
    def untested(self) -> list[Version]:
        """Return the unsuspected updates of a failed patch, which the next patch installs."""
        return self.in_state("untested")

    @property
    def needs_admin(self) -> bool:
        """Return whether candidates are held, and no later patch can tell which of them is faulty."""
        return not self.untested and any(row.is_undecided and row.state == "held" for row in self.rows)

    def group_of(self, version: Version) -> list[Version]:
        """Return the inseparable versions of which this is one; none if it has failed by itself."""
        name = self.row(version).group_name
        return self._where(lambda row: row.group_name == name and row.is_blamed) if name else []

    def after_failure(self, failure: Failure) -> Self:
        """Return the table after a patch has broken the target, whether or not it was rolled back."""
        if not (versions := failure.versions):
            return self
        names = {name for name, _ in versions}
        earlier = [row for row in self.rows if row.package in names and (row.evidence != "none" or not row.undone_by)]
        repeated = [row.key for row in earlier if row.evidence != "none" and row.state != "untested"]
        is_second = not repeated and any(row.state == "untested" for row in earlier)
        blamed = failure.with_sources(failure.suspects if failure.is_strong else ())
        if len(failure.sources) == 1:
            blamed = versions
        held = {*blamed, *failure.with_sources([*failure.suspects, *repeated])}
        if is_second or not held:
            held = set(versions)
        table = self._without(
            [row.key for row in earlier if not (row.key in versions or row.is_blamed or row.undone_by)]
        )
        if is_second and not blamed:  # the target fails without the first suspects too
            table = table._changing(table._where(_is_refuted), evidence="candidate")
        if not is_second:  # after a second failure, no hold ends by itself
            table = table._explained_by(blamed)
        rows = [_failed(self.row(one), is_held=one in held, blamed=blamed, is_second=is_second) for one in versions]
        return replace(table, rows=(*rows, *(row for row in table.rows if row.key not in versions)))

    def after_pass(self, installed: Collection[Version], pending: Collection[str]) -> Self:
        """Return the table after a patch that has done no harm; ``pending`` names the updates that are left."""
        ended = [row for row in self.rows if row.key in installed or row.package not in pending]
        table = self._without([row.key for row in ended if row.state != "accepted"])
        cleared = [row.key in installed for row in ended if row.is_undecided]
        is_last_source = len({number for _, number in table.undecided}) == 1 and table.needs_admin
        # A candidate that a newer version has replaced may have been the faulty one.
        if cleared and all(cleared) and is_last_source:
            return table._changing(table.undecided, evidence="suspected")
        return table

    def while_broken(self, pending: Collection[str]) -> Self:
        """Return the table after a patch of a broken target, which clears no suspect."""
        ended = [row for row in self.rows if row.package not in pending]
        table = self._without([row.key for row in ended if row.state == "released"])
        table = table._changing([row.key for row in ended if row.state == "allowed"], state="held")
        return table.not_undone([row.key for row in ended])

    def blaming(
        self, versions: Collection[Version], evidence: Evidence = "suspected", groups: Iterable[Source] = ()
    ) -> Self:
        """Return the table in which these versions are held with some evidence; a confirmed version stays confirmed."""
        table = self._explained_by(versions) if evidence in _BLAMING else self
        table = table._changing(versions, evidence=evidence, state="held", group_name="")
        table = table._changing([one for one in versions if one in self.confirmed], evidence="confirmed")
        for group in groups:
            table = table._changing([one for one in group if one in versions], group_name=" ".join(min(group)))
        return table

    def clearing(self, versions: Collection[Version]) -> Self:
        """Return the table without these versions, which the target runs well."""
        return self._without([one for one in versions if self.row(one).state != "accepted"])

    def undoing(self, versions: Collection[Version], way: Undo, *, is_local: bool = False) -> Self:
        """Return the table in which these versions are held, because they were rolled back or downgraded."""
        return self._changing(sorted(versions), state="held", undone_by=way, is_local=is_local)

    def not_undone(self, versions: Collection[Version]) -> Self:
        """Return the table in which only the evidence against these versions counts, and not that they were undone."""
        return self._changing([one for one in versions if one in self._by_version], undone_by="", is_local=False)

    def only_here(self, versions: Collection[Version]) -> Self:
        """Return the table in which the undo of these versions holds them on no other target."""
        return self._changing([one for one in self.undone if one in versions], is_local=True)

    def undone_as(self, other: "VersionTable") -> Self:
        """Return the table with the undone versions of another, instead of its own."""
        table = self.not_undone(self.undone)
        for row in other.rows:
            if row.undone_by:
                table = table._changing([row.key], state=row.state, undone_by=row.undone_by, is_local=row.is_local)
        return table

    def releasing(self, versions: Collection[Version]) -> Self:
        """Return the table after a user has released these suspects. An undone version keeps that hold."""
        rows = [row for row in self.rows if row.key in versions and row.evidence != "none"]
        table = self._without([row.key for row in rows if row.state == "accepted"])
        table = table._changing([row.key for row in rows if row.undone_by], evidence="none")
        free = [row.key for row in rows if row.state != "accepted" and not row.undone_by]
        return table._changing(free, state="released")

    def allowing(self, versions: Collection[Version]) -> Self:
        """Return the table after a user has released these versions for this target alone."""
        return self._changing(versions, state="allowed")

    def accepting(self, versions: Collection[Version]) -> Self:
        """Return the table after an admin has accepted the failure of which these versions are accused."""
        table = self._changing([one for one in versions if not self.row(one).is_blamed], evidence="suspected")
        return table._changing([one for one in versions if one not in self.undone], state="accepted")

    def with_proofs(self, versions: Collection[Version]) -> Self:
        """Return the table in which exactly these versions have their proof."""
        return replace(self, rows=tuple(replace(row, has_proof=row.key in versions) for row in self.rows))

    @cached_property
    def _by_version(self) -> dict[Version, Row]:
        return {row.key: row for row in self.rows}

    def _where(self, is_wanted: Callable[[Row], bool]) -> list[Version]:
        return [row.key for row in self.rows if is_wanted(row)]

    def _changing(self, versions: Iterable[Version], **values: Any) -> Self:
        """Change or add rows, and drop those that would hold a version without any reason."""
        rows = self._by_version | {one: replace(self.row(one), **values) for one in versions}
        kept = (row for row in rows.values() if row.evidence != "none" or row.undone_by or row.state != "held")
        return replace(self, rows=tuple(kept))

    def _without(self, versions: Iterable[Version]) -> Self:
        unwanted = set(versions)
        return replace(self, rows=tuple(row for row in self.rows if row.key not in unwanted))

    def _explained_by(self, blamed: Collection[Version]) -> Self:
        """End the holds of the other candidates if one candidate has turned out to be the cause."""
        if all(self.row(one).evidence != "candidate" for one in blamed):
            return self
        others = [row for row in self.rows if row.is_undecided and row.key not in blamed]
        table = self._changing(
            [row.key for row in others if row.state == "held" and not row.undone_by], state="untested"
        )
        return table._changing([row.key for row in others], evidence="none")


def _is_refuted(row: Row) -> bool:
    """Return whether a suspect is only a candidate after a second failure without it."""
    return row.evidence == "suspected" and row.state == "held" and not row.undone_by


def _failed(row: Row, *, is_held: bool, blamed: Collection[Version], is_second: bool) -> Row:
    """Return the row of a version that was in a failed patch."""
    evidence: Evidence = "candidate"
    if row.evidence == "confirmed":
        evidence = "confirmed"
    elif row.key in blamed:
        evidence = "suspected"
    elif blamed and not (is_held or is_second):
        evidence = "none"
    state: State = "held" if is_held or row.undone_by else "untested"
    return replace(row, evidence=evidence, state=state, group_name="")
