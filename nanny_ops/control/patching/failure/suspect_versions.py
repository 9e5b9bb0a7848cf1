"""Which versions of a failed patch may have broken its target, and the search for the one that has."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field, replace
from typing import Self

from nanny_ops.control.patching.package import GONE
from nanny_ops.control.patching.package_pattern import bare_name
from nanny_ops.control.patching.store.offered_store import Version
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.patch_report import INSTALLATION, Suspect

#: Failed patches after which a search ends; each may have cost a rollback.
MAX_FAILURES = 4
#: Tries on clones after one failure: enough for a wrong guess, and then to halve 500 updates.
MAX_TRIES = 12
#: The first tries follow the suspects that the node names; later ones only halve, which no wrong guess can slow down.
_GUESSES = 2
#: Why a version is suspected if the node names none: no other target runs it, or all run well elsewhere.
UNTESTED, ELSEWHERE = "untested", "elsewhere"
_UNSTEADY = "The same updates broke one clone, and not another."
#: The reasons that tie a package to the failure itself, and not just to the service.
_STRONG = frozenset({INSTALLATION, "named", "unit", "logged", "configuration"})


@dataclass(frozen=True)
class Ranking:
    """The versions of a patch, the likeliest first; ``why`` is the reason for the first ``count`` of them."""

    versions: list[Version]
    count: int
    why: str
    #: How many of those first ones are no security fixes; they come first.
    ordinary: int

    @property
    def is_guess(self) -> bool:
        """Return whether the reason is weak, or points at several sources, which have different versions."""
        if self.why == INSTALLATION:  # each of them has failed
            return False
        return self.why not in _STRONG or len({version for _, version in self.likeliest}) > 1

    @property
    def first_to_hold(self) -> list[Version]:
        """Return the likeliest versions; on weak evidence, security fixes only if nothing else is left."""
        return self.likeliest[: None if self.why in _STRONG else self.ordinary or None]

    @property
    def likeliest(self) -> list[Version]:
        """Return the versions that are equally likely, and likelier than the others."""
        return self.versions[: self.count]


def rank(changes: Sequence[PackageChange], named: Sequence[Suspect], proven: Collection[Version]) -> Ranking:
    """Rank what the node has ``named``, then what no other target runs, and last what is ``proven`` elsewhere."""
    whys = {bare_name(item.name): item.why for item in reversed(named)}
    tiers = list(dict.fromkeys([*(item.why for item in named), UNTESTED, ELSEWHERE]))

    def why(change: PackageChange) -> str:
        return whys.get(bare_name(change.name), ELSEWHERE if (change.name, change.version) in proven else UNTESTED)

    # By version, so that the packages of one source, which need each other, mostly stay together.
    ordered = sorted(
        (change for change in changes if change.version and change.action not in GONE),
        key=lambda change: (tiers.index(why(change)), bool(change.security), change.version, change.name),
    )
    first = [change for change in ordered if why(change) == why(ordered[0])]
    versions, ordinary = [(item.name, item.version) for item in ordered], sum(not item.security for item in first)
    return Ranking(versions, len(first), why(first[0]) if first else "", ordinary)


@dataclass(frozen=True, kw_only=True)
class Tries:
    """What clones have shown about the ``versions`` of one failed patch."""

    versions: list[Version]
    count: int = 0
    #: Whether a clone has failed as its guest did; until then, one that passes clears nothing.
    is_shown: bool = False
    #: What the last healthy clone had. Each later one gets that too, so that only the pool makes the difference.
    passed: list[Version] = field(default_factory=list)
    #: Versions that were all the difference between a broken clone and ``passed``.
    found: list[Version] = field(default_factory=list)
    #: Tries in a row that have left the pool as it was, since its packages need each other.
    stalls: int = 0
    #: Whether a clone has passed with all that can be installed without ``found``.
    is_complete: bool = False
    #: Why they have ended before that.
    ended: str = ""

    @property
    def guilty(self) -> list[Version]:
        """Return the versions with which a clone has failed, and without which one has passed."""
        return self.found if self.passed else []


@dataclass(frozen=True, kw_only=True)
class Search:
    """What is known of the versions that have broken one target.

    Its tries are rehearsals on clones, or later patches of the target, which go on where those have ended.
    """

    #: Versions that the node has named, or that alone were left; they are not tried again.
    blamed: list[Version] = field(default_factory=list)
    #: Those of them that are tried once more after the next success, since it failed the same way without them.
    doubted: list[Version] = field(default_factory=list)
    #: Versions of which one has broken it; the first ``withheld`` are held back, and the others are tried.
    pool: list[Version] = field(default_factory=list)
    withheld: int = 0
    failures: int = 0
    #: False once a newer version has replaced one of the pool: the rest may all be innocent.
    has_cause: bool = True
    #: The tries on clones since the last patch.
    tries: Tries | None = None

    @property
    def held(self) -> list[Version]:
        """Return the versions that the next patch leaves."""
        return [*self.blamed, *self.pool[: self.withheld]]

    @property
    def has_given_up(self) -> bool:
        """Return whether all of the pool stays held back, since further tries would cost too many rollbacks."""
        return bool(self.pool) and self.failures >= MAX_FAILURES

    def keeps(self, version: Version) -> bool:
        """Return whether no later run tries a version again by itself."""
        if version in self.blamed:
            return version not in self.doubted
        return version in self.pool and self.has_given_up

    def without(self, versions: Collection[Version]) -> Self:
        """Return the search after a user has released versions; the rest of the pool may then all be innocent."""
        blamed, doubted, pool, withheld = (
            [item for item in some if item not in versions]
            for some in (self.blamed, self.doubted, self.pool, self.pool[: self.withheld])
        )
        if not pool:
            return type(self)(blamed=blamed, doubted=doubted)
        has_cause = self.has_cause and pool == self.pool
        rest = replace(self, blamed=blamed, doubted=doubted, pool=pool, withheld=len(withheld))
        return replace(rest, has_cause=has_cause, tries=None)

    def within(self, changes: Sequence[PackageChange]) -> Sequence[PackageChange]:
        """Return the changes of a failed patch that were in the pool, or all if none was."""
        names = {name for name, _ in self.pool}
        return [change for change in changes if change.name in names] or changes

    def in_doubt_of(self, versions: Collection[Version]) -> Self:
        """Return the search after the failure of a patch with these versions has recurred without those it blamed."""
        return replace(self, doubted=[item for item in self.blamed if item in versions or item in self.doubted])

    def after_failure(self, ranking: Ranking) -> Self:
        """Return the search after a patch that has broken the target."""
        if not ranking.versions:
            return self
        blamed = [version for version in self.blamed if version not in ranking.versions]
        if not ranking.is_guess or len(ranking.versions) == 1:
            is_explained = not dict(self.pool).keys().isdisjoint(dict(ranking.likeliest))
            rest = type(self)(doubted=self.doubted) if is_explained else self
            return replace(rest, blamed=[*blamed, *ranking.likeliest])
        if self.has_given_up:
            pool = list(dict.fromkeys([*self.pool, *ranking.versions]))
            return replace(self, blamed=blamed, pool=pool, withheld=len(pool))
        withheld = len(ranking.first_to_hold)
        if self.failures + 1 >= MAX_FAILURES:
            withheld = len(ranking.versions)
        elif withheld == len(ranking.versions):
            withheld = (withheld + 1) // 2
        return replace(
            self, blamed=blamed, pool=ranking.versions, withheld=withheld, failures=self.failures + 1, has_cause=True
        )

    def after_success(self, installed: Collection[Version], pending: Collection[str]) -> Self:
        """Return the search after a patch that has done no harm; ``pending`` names the packages that are left."""
        blamed = [item for item in self.blamed if item[0] in pending and item not in self.doubted]
        pool = [(name, version) for name, version in self.pool if name in pending]
        if len(pool) == len(self.pool):
            return replace(self, blamed=blamed, doubted=[])
        has_cause = self.has_cause and all(version in installed or version in pool for version in self.pool)
        if not pool or (len(pool) == 1 and has_cause):
            return type(self)(blamed=[*blamed, *pool])
        withheld = len(pool) if self.has_given_up else len(pool) // 2
        return replace(self, blamed=blamed, doubted=[], pool=pool, withheld=withheld, has_cause=has_cause)

    @property
    def next_try(self) -> list[Version]:
        """Return the versions that the next clone gets; none if the tries are over."""
        tries = self.tries
        if tries is None or tries.is_complete or tries.ended:
            return []
        if tries.is_shown and self.pool:
            return [*tries.passed, *self.pool[self.withheld :]]
        if tries.is_shown:
            return [version for version in tries.versions if version not in tries.found]
        # First what the next patch would install. If that passes, a clone still has to fail with the rest.
        others = [version for version in tries.versions if version not in self.held]
        return others if others and not tries.count else tries.versions

    def without_clones(self, reason: str) -> Self:
        """Return the search whose further tries are patches of the target; the first reason for that stays."""
        return replace(self, tries=self.tries and replace(self.tries, ended=self.tries.ended or reason))

    def after_try(self, installed: Ranking, *, has_broken: bool) -> Self:
        """Return the search after a clone has passed with these versions, or has failed as the target did."""
        if self.tries is None:
            return self
        tries = replace(self.tries, count=self.tries.count + 1)
        if has_broken:
            search = self._after_broken_clone(tries, installed)
        else:
            search = self._after_healthy_clone(tries, installed.versions)
        if search.next_try and tries.count >= MAX_TRIES:
            return search.without_clones(f"{MAX_TRIES} tries were not enough.")
        return search

    def _after_broken_clone(self, tries: Tries, installed: Ranking) -> Self:
        pool = [version for version in installed.versions if version not in tries.passed]
        if not pool:
            return replace(self, tries=replace(tries, found=[], ended=_UNSTEADY))
        # The target's suspect is in the pool now, or the failure has recurred without it.
        search = replace(self, blamed=[version for version in self.blamed if version not in pool])
        search = search.in_doubt_of([version for version in tries.versions if version not in tries.found])
        half = len(pool) // 2
        guessed = sum(version in pool for version in installed.likeliest) if tries.count <= _GUESSES else 0
        return search._narrowed(tries, pool, min(guessed, half) or half)

    def _after_healthy_clone(self, tries: Tries, installed: list[Version]) -> Self:
        if not tries.is_shown:
            ended = "A clone with all its updates stayed healthy." if self.next_try == tries.versions else ""
            return replace(self, tries=replace(tries, passed=installed, ended=ended))
        blamed, doubted, pool = (
            [version for version in some if version not in installed] for some in (self.blamed, self.doubted, self.pool)
        )
        if self.pool and not pool:
            return replace(self, tries=replace(tries, ended=_UNSTEADY))
        search, tries = replace(self, blamed=blamed, doubted=doubted), replace(tries, passed=installed)
        if not self.pool:
            return replace(search, tries=replace(tries, is_complete=True))
        return search._narrowed(tries, pool, len(pool) // 2)

    def _narrowed(self, tries: Tries, pool: list[Version], withheld: int) -> Self:
        """Return the search with the pool that a try has left; if that is the same as before, it is divided anew."""
        stalls = tries.stalls + 1 if tries.is_shown and set(pool) == set(self.pool) else 0
        tries = replace(tries, is_shown=True, stalls=stalls)
        source = [version for version in pool if version[1] == pool[0][1]]
        if len(pool) == 1 or (stalls == 2 and source == pool):
            found = [*tries.found, *pool]
            tries = replace(tries, found=found, is_complete={*found, *tries.passed}.issuperset(tries.versions))
            return replace(self, blamed=[*self.blamed, *pool], pool=[], withheld=0, tries=tries)
        if stalls % 2:  # the part that was tried needs the other one, which may do without it
            pool, withheld = [*self.pool[self.withheld :], *self.pool[: self.withheld]], len(pool) - self.withheld
        elif stalls == 2:  # each part has some packages of a source
            pool, withheld = [*source, *(version for version in pool if version not in source)], len(source)
        elif stalls:
            tries = replace(tries, ended="The remaining suspects cannot be installed apart.")
        return replace(self, pool=pool, withheld=withheld, has_cause=True, tries=tries)
