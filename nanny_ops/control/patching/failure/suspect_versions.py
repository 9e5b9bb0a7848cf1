"""The search for the version that has broken a target: which versions to hold back, and which to try next.

A version is a package's name with its new version, such as ``("nginx", "1.22.1-9")``. The search begins with the
:class:`Ranking` of a failed patch. It learns from later patches of the target, and from tries on its clones.

Example: a patch of a, b, c and d breaks a guest, and nothing points at one of them. All four form the pool, and a and b
are withheld. The next patch installs c and d and does no harm, which leaves a and b in the pool, and a withheld. The
third installs b and breaks the guest again, so b is blamed, and the fourth installs a.
"""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, field, replace
from typing import Self

from nanny_ops.control.patching.failure.suspect_ranking import Ranking
from nanny_ops.control.patching.store.offered_store import Version
from nanny_ops.protocol.patch import PackageChange

#: Failed patches after which a search ends; each may have cost a rollback.
MAX_FAILURES = 4
#: Tries on clones after one failure: enough for a wrong guess, and then to halve 500 updates.
MAX_TRIES = 12
#: The first tries follow the suspects that the node names; later ones only halve, which no wrong guess can slow down.
_GUESSES = 2
_UNSTEADY = "The same updates broke one clone, and not another."


@dataclass(frozen=True, kw_only=True)
class Tries:
    """What clones have shown about one failed patch.

    ===========  ==============================  ====================================================================
    state        told by                         the next clone gets
    ===========  ==============================  ====================================================================
    reproducing  not ``is_shown``                all but the held versions; if that passes, all of them
    narrowing    ``is_shown``, and a pool        ``passed``, and the part of the pool that is not withheld
    confirming   ``is_shown``, and no pool       all but ``found``; if that breaks it too, a second version is guilty
    complete     ``is_complete``                 nothing
    ended        ``ended``                       nothing; later patches of the target go on with the search
    ===========  ==============================  ====================================================================
    """

    #: All versions of the failed patch.
    versions: list[Version]
    #: The number of tries so far.
    count: int = 0
    #: Whether a clone has failed as its guest did. Until then a healthy clone clears nothing, since clones may be
    #: unable to show this failure at all.
    is_shown: bool = False
    #: The versions of the last healthy clone. Each later one gets them too, so that only the pool makes the difference.
    passed: list[Version] = field(default_factory=list)
    #: Versions that were the only difference between a broken clone and ``passed``.
    found: list[Version] = field(default_factory=list)
    #: Tries in a row that have left the pool as it was, since its packages need each other.
    stalls: int = 0
    #: Whether a clone has passed with all that can be installed without ``found``.
    is_complete: bool = False
    #: Why the tries have ended before they were complete, as a sentence.
    ended: str = ""

    @property
    def guilty(self) -> list[Version]:
        """Return the versions with which a clone has failed, and without which one has passed."""
        if not self.passed:
            return []  # a clone may also fail without any update
        return self.found


@dataclass(frozen=True, kw_only=True)
class Search:
    """What is known of the versions that have broken one target; it is stored, so its fields keep their names.

    Each version is in one of these states:

    ========  ========================  ==========  ================================================================
    state     told by                   next patch  ends when
    ========  ========================  ==========  ================================================================
    blamed    in ``blamed``             leaves it   it is no longer pending, or a user releases it
    doubted   also in ``doubted``       leaves it   a patch does no harm; the one after that installs it
    withheld  in ``pool[:withheld]``    leaves it   a patch does no harm (the pool is halved), or fails without it
    on trial  in ``pool[withheld:]``    installs    that patch does no harm (cleared), or fails (the new pool)
    given up  ``has_given_up``          leaves it   as for a blamed version
    ========  ========================  ==========  ================================================================
    """

    #: Versions that strong evidence points at, or that alone were left in the pool.
    blamed: list[Version] = field(default_factory=list)
    #: Blamed versions that may be innocent, since the target has failed in the same way without them.
    doubted: list[Version] = field(default_factory=list)
    #: Versions of which one has broken the target, the likeliest first.
    pool: list[Version] = field(default_factory=list)
    #: How many versions at the start of the pool are held back.
    withheld: int = 0
    #: The failed patches that the search in the pool has cost.
    failures: int = 0
    #: Whether the guilty version is surely in the pool. It may not be once one has left the pool without being
    #: cleared: a newer version has replaced it, or a user has released it.
    has_cause: bool = True
    #: The tries on clones since the last patch.
    tries: Tries | None = None

    @property
    def held(self) -> list[Version]:
        """Return the versions that the next patch leaves out."""
        return [*self.blamed, *self.pool[: self.withheld]]

    @property
    def has_given_up(self) -> bool:
        """Return whether all of the pool stays held back, since further tries would cost too many rollbacks."""
        return bool(self.pool) and self.failures >= MAX_FAILURES

    def keeps(self, version: Version) -> bool:
        """Return whether a version stays held back until it is replaced or released, so that no run tries it again."""
        if version in self.blamed:
            return version not in self.doubted
        return version in self.pool and self.has_given_up

    def without(self, versions: Collection[Version]) -> Self:
        """Return the search after a user has released these versions."""
        blamed = _except(self.blamed, versions)
        doubted = _except(self.doubted, versions)
        pool = _except(self.pool, versions)
        if not pool:
            return type(self)(blamed=blamed, doubted=doubted)
        return replace(
            self,
            blamed=blamed,
            doubted=doubted,
            pool=pool,
            withheld=len(_except(self.pool[: self.withheld], versions)),
            has_cause=self.has_cause and pool == self.pool,
            tries=None,
        )

    def within(self, changes: Sequence[PackageChange]) -> Sequence[PackageChange]:
        """Return those changes of a failed patch whose packages are in the pool, or all if none is."""
        names = _names(self.pool)
        in_pool = [change for change in changes if change.name in names]
        return in_pool or changes

    def in_doubt_of(self, versions: Collection[Version]) -> Self:
        """Return the search in which the blamed ones of these versions are doubted: the failure came without them."""
        doubted = [version for version in self.blamed if version in versions or version in self.doubted]
        return replace(self, doubted=doubted)

    def after_failure(self, ranking: Ranking) -> Self:
        """Return the search after a patch that has broken the target."""
        if not ranking.versions:
            return self
        # A blamed version that was installed nonetheless, as by a patch by hand, is judged anew.
        blamed = _except(self.blamed, ranking.versions)
        if not ranking.is_guess or len(ranking.versions) == 1:
            blamed += ranking.likeliest
            if _names(self.pool) & _names(ranking.likeliest):
                # The pool's guilty version is found, so its other versions are free.
                return type(self)(blamed=blamed, doubted=self.doubted)
            return replace(self, blamed=blamed)
        if self.has_given_up:
            pool = list(dict.fromkeys([*self.pool, *ranking.versions]))
            return replace(self, blamed=blamed, pool=pool, withheld=len(pool))
        failures = self.failures + 1
        withheld = len(ranking.first_to_hold)
        if failures >= MAX_FAILURES:
            withheld = len(ranking.versions)
        elif withheld == len(ranking.versions):
            withheld = (withheld + 1) // 2  # a patch that leaves out all of them would show nothing
        return replace(self, blamed=blamed, pool=ranking.versions, withheld=withheld, failures=failures, has_cause=True)

    def after_success(self, installed: Collection[Version], pending: Collection[str]) -> Self:
        """Return the search after a patch that has done no harm; ``pending`` names the packages with an update left."""
        # The target works again, so the doubted versions get their second chance.
        blamed = _pending(_except(self.blamed, self.doubted), pending)
        pool = _pending(self.pool, pending)
        if pool == self.pool:
            return replace(self, blamed=blamed, doubted=[])
        # A version that has left the pool without being installed was replaced by a newer one, which may be the fix.
        replaced = _except(_except(self.pool, pool), installed)
        has_cause = self.has_cause and not replaced
        if not pool:
            return type(self)(blamed=blamed)
        if len(pool) == 1 and has_cause:
            return type(self)(blamed=[*blamed, *pool])
        withheld = len(pool) if self.has_given_up else len(pool) // 2
        return replace(self, blamed=blamed, doubted=[], pool=pool, withheld=withheld, has_cause=has_cause)

    @property
    def next_try(self) -> list[Version]:
        """Return the versions that the next clone gets, as in the table of :class:`Tries`; none if they are over."""
        tries = self.tries
        if tries is None or tries.is_complete or tries.ended:
            return []
        if tries.is_shown and self.pool:
            return [*tries.passed, *self.pool[self.withheld :]]
        if tries.is_shown:
            return _except(tries.versions, tries.found)
        # First what the next patch would install. If that passes, a clone still has to fail with the rest.
        others = _except(tries.versions, self.held)
        if others and tries.count == 0:
            return others
        return tries.versions

    def without_clones(self, reason: str) -> Self:
        """Return the search with its tries on clones ended; if they have ended already, their reason stays."""
        if self.tries is None or self.tries.ended:
            return self
        return replace(self, tries=replace(self.tries, ended=reason))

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
        """Make a pool of the versions that this clone had, and the last healthy one had not."""
        pool = _except(installed.versions, tries.passed)
        if not pool:
            return replace(self, tries=replace(tries, found=[], ended=_UNSTEADY))
        # A version that the patch has blamed is in the pool now, or the failure has come without it.
        search = replace(self, blamed=_except(self.blamed, pool))
        search = search.in_doubt_of(_except(tries.versions, tries.found))
        withheld = len(pool) // 2
        guessed = [version for version in installed.likeliest if version in pool]
        if guessed and tries.count <= _GUESSES:
            withheld = min(withheld, len(guessed))  # a right guess ends the search with the next try
        return search._narrowed(tries, pool, withheld)

    def _after_healthy_clone(self, tries: Tries, installed: list[Version]) -> Self:
        """Clear the versions that this clone had, provided that an earlier one has shown the failure."""
        if not tries.is_shown:
            ended = ""
            if self.next_try == tries.versions:  # ``self`` is the search before this try, so the clone had all of them
                ended = "A clone with all its updates stayed healthy."
            return replace(self, tries=replace(tries, passed=installed, ended=ended))
        pool = _except(self.pool, installed)
        if self.pool and not pool:
            return replace(self, tries=replace(tries, ended=_UNSTEADY))
        search = replace(self, blamed=_except(self.blamed, installed), doubted=_except(self.doubted, installed))
        tries = replace(tries, passed=installed)
        if not self.pool:
            return replace(search, tries=replace(tries, is_complete=True))
        return search._narrowed(tries, pool, len(pool) // 2)

    def _narrowed(self, tries: Tries, pool: list[Version], withheld: int) -> Self:
        """Return the search with the pool that a try has left.

        A try stalls if the package manager leaves out the versions on trial, since they need withheld ones. The pool is
        then as before, and is divided in another way:

        ======  ==============================================================================================
        stalls  the next try
        ======  ==============================================================================================
        1, 3    swaps the two parts, since the withheld one may do without the other
        2       withholds one source, which each part may have had a piece of; a pool of one source is guilty
        4       none
        ======  ==============================================================================================
        """
        stalls = 0
        if tries.is_shown and set(pool) == set(self.pool):
            stalls = tries.stalls + 1
        tries = replace(tries, is_shown=True, stalls=stalls)
        source = _first_source(pool)
        if len(pool) == 1 or (stalls == 2 and source == pool):
            return self._with_found(tries, pool)
        if stalls % 2 == 1:
            on_trial = self.pool[self.withheld :]
            withheld = len(pool) - self.withheld
            pool = [*on_trial, *self.pool[: self.withheld]]
        elif stalls == 2:
            withheld = len(source)
            pool = [*source, *_except(pool, source)]
        elif stalls:
            tries = replace(tries, ended="The remaining suspects cannot be installed apart.")
        return replace(self, pool=pool, withheld=withheld, has_cause=True, tries=tries)

    def _with_found(self, tries: Tries, guilty: list[Version]) -> Self:
        """Blame the last versions of the pool; the tries are complete if a clone has passed with all others."""
        found = [*tries.found, *guilty]
        untried = _except(tries.versions, {*found, *tries.passed})
        tries = replace(tries, found=found, is_complete=not untried)
        return replace(self, blamed=[*self.blamed, *guilty], pool=[], withheld=0, tries=tries)


def _except(versions: Iterable[Version], unwanted: Iterable[Version]) -> list[Version]:
    left_out = set(unwanted)
    return [version for version in versions if version not in left_out]


def _pending(versions: Iterable[Version], names: Collection[str]) -> list[Version]:
    return [(name, version) for name, version in versions if name in names]


def _names(versions: Iterable[Version]) -> set[str]:
    return {name for name, _ in versions}


def _first_source(pool: list[Version]) -> list[Version]:
    """Return the first package of a pool, with the others of the same version, which come from the same source."""
    _, first = pool[0]
    return [(name, version) for name, version in pool if version == first]
