"""What the tries have shown about the updates of one target, and which versions its next try leaves out.

A failed try makes a pool of its versions, and a passed try takes its versions out of every pool. A pool that cannot be
divided any further is guilty. The rules are the same on a clone and on the guest, in one night and over weeks.

Example: a, b, c and d break a guest, and nothing points at one of them. A try of c and d fails too, which explains the
first failure, and frees a and b. These pass, and then d passes. So c is guilty.
"""

from collections.abc import Collection
from dataclasses import dataclass, field, replace
from typing import Self

from nanny_ops.control.patching.failure.search.pool import Pool, Trial, Version, excepting

#: Failed patches after which a search ends that makes one try in each run.
MAX_FAILURES = 4
#: After so many failures in a row the ranking chooses no lead any more; a wrong ranking cannot slow halving down.
_GUESSES = {"strong": 3, "weak": 2, "none": 1}


@dataclass(frozen=True, kw_only=True)
class Limits:
    """What a search may cost its guest."""

    max_failures: int = MAX_FAILURES
    #: Whether a suspect is worth a try of its own, which probably fails, before it is held for good.
    is_thorough: bool = False
    #: Whether the guest takes data from outside, which a rollback would discard, or keeps state that none restores.
    has_intake: bool = False
    #: Whether another tool keeps making ZFS snapshots of the guest; one during a try prevents the rollback.
    has_other_snapshots: bool = False

    @property
    def spares_guest(self) -> bool:
        """Return whether the guest gets no try that is likely to fail."""
        return self.has_intake or self.has_other_snapshots


@dataclass(frozen=True, kw_only=True)
class Clones:
    """The tries on clones since the last patch of the guest."""

    #: All versions of that patch.
    versions: list[Version]
    #: Whether a clone has failed as its guest did. Until then a healthy clone would clear nothing.
    is_shown: bool = False
    #: The versions of the last healthy clone, which the guest still lacks.
    passed: list[Version] = field(default_factory=list)
    #: Why no more clones are made, as a sentence.
    ended: str = ""


@dataclass(frozen=True, kw_only=True)
class Search:
    """The search of one target. It is stored, so its fields keep their names."""

    #: The failures that are not explained yet, the newest first.
    pools: list[Pool] = field(default_factory=list)
    #: Versions that stay held until they are replaced or released, and those of them that tries have proven guilty.
    found: list[Version] = field(default_factory=list)
    proven: list[Version] = field(default_factory=list)
    #: Groups of found versions from several sources that can only be installed together. Any of them may be the cause.
    inseparable: list[list[Version]] = field(default_factory=list)
    #: Proven versions that a user has released. Their proof counts again if they are found again.
    once_proven: list[Version] = field(default_factory=list)
    #: Former leads, without which the target has failed too. They may be a second cause, so they wait for a pass.
    doubted: list[Version] = field(default_factory=list)
    #: Versions that are no longer suspected, and that the next try installs.
    freed: list[Version] = field(default_factory=list)
    #: The failures of the guest itself since the search has begun.
    failures: int = 0
    limits: Limits = field(default_factory=Limits)
    clones: Clones | None = None

    @property
    def blamed(self) -> list[Version]:
        """Return the versions that tries or strong evidence point at."""
        leads = [version for pool in self.pools if pool.evidence == "strong" for version in pool.lead]
        return list(dict.fromkeys([*self.found, *self.doubted, *leads]))

    @property
    def pool(self) -> list[Version]:
        """Return the suspects of the failures for which no version is blamed."""
        return excepting(
            (one for pool in self.pools if pool.evidence != "strong" for one in pool.versions), self.blamed
        )

    @property
    def guessed(self) -> list[Version]:
        """Return the likeliest versions of :attr:`pool`."""
        return excepting((one for pool in self.pools for one in pool.lead or pool.versions), self.blamed)

    @property
    def held(self) -> list[Version]:
        """Return the versions that the next try leaves out."""
        trial = self.trial
        return excepting([*self.found, *self.doubted, *self._pooled], trial.versions if trial else ())

    @property
    def trial(self) -> Trial | None:
        """Return the suspects that the next try installs.

        Freed versions go first and alone, since they should pass; but not where each try costs a whole run.
        """
        if self.freed and (self.limits.is_thorough or self.is_on_clones):
            return None
        trials = [trial for pool in self.pools if (trial := self._trial_of(pool))]
        return min(trials, key=lambda trial: trial.is_blind, default=None)

    @property
    def still_suspected(self) -> list[Version]:
        """Return the versions that are on trial only because the now held versions could not be installed alone."""
        held = set(self.held)
        stalled = [pool for pool in self.pools if any(held.intersection(part) for part in pool.stalled)]
        untried = (pool.without([one for part in pool.stalled for one in part]) for pool in stalled)
        return excepting((version for pool in untried for version in pool.versions), held)

    @property
    def has_next_try(self) -> bool:
        """Return whether a try could install anything."""
        return bool(self.freed) or self.trial is not None

    @property
    def has_given_up(self) -> bool:
        """Return whether the suspects that are left all stay held, since the limits allow no try of them."""
        return bool(self.pools) and not any(map(self._trial_of, self.pools))

    @property
    def is_on_clones(self) -> bool:
        """Return whether its tries run on clones, where a failure costs the guest nothing."""
        return self.clones is not None and not self.clones.ended

    @property
    def for_clone(self) -> list[Version]:
        """Return the versions that the next clone gets; none if no clone is needed."""
        if self.clones is None or self.clones.ended:
            return []
        if not self.clones.is_shown:
            return self.clones.versions
        return excepting(self.clones.versions, self.held) if self.has_next_try else []

    def keeps(self, version: Version) -> bool:
        """Return whether a version is expected to stay held until it is replaced or released."""
        if version in self.blamed:
            return version not in self.doubted
        return version in self._pooled and self.has_given_up

    def group_of(self, version: Version) -> list[Version]:
        """Return the inseparable versions of which this is one; none if it was found by itself."""
        return next((group for group in self.inseparable if version in group), [])

    def after_failure(self, failed: Pool) -> Self:
        """Return the search after these versions have broken the guest."""
        if not failed.sources:
            return self
        names = {name for name, _ in failed.versions}
        replaced = [one for one in excepting(self._pooled, failed.versions) if one[0] in names]
        search = replace(self._withdrawing(replaced), clones=None, failures=self.failures + 1)
        others = excepting(failed.versions, search.pool)
        if self.limits.is_thorough or failed.evidence == "strong" or others == failed.versions:
            return search._with_pool(failed)
        # To rule out a second cause among the updates that came with the suspects would take another run.
        search = search._with_pool(failed.without(others))
        return replace(search, freed=excepting([*search.freed, *others], search.held))

    def after_pass(
        self,
        installed: Collection[Version],
        pending: Collection[str],
        unasked: Collection[str] = (),
        *,
        is_continued: bool = True,
    ) -> Self:
        """Return the search after a patch that has done no harm.

        ``pending`` names the updates that are left, and ``unasked`` those of them that its order did not select.

        An update that could not be installed proves nothing, so it moves no hold. Only a search that ``is_continued``
        automatically then tries another part of the pool, because it would otherwise repeat the same try forever.
        """
        gone = [one for one in (*self.blamed, *self._pooled) if one[0] not in pending and one not in installed]
        once_proven = [one for one in excepting(self.once_proven, installed) if one[0] in pending]
        search = replace(self, clones=None, once_proven=once_proven)
        if installed or is_continued:
            search = search._cleared(installed, unasked if is_continued else pending)
        else:
            search = replace(search, freed=[one for one in search.freed if one[0] in pending])
        return search._withdrawing(gone)._settled(has_passed=bool(installed))

    def after_clone(self, installed: Pool, *, has_broken: bool) -> Self:
        """Return the search after a clone has passed with these versions, or has failed as the guest did."""
        clones = self.clones
        if clones is None:
            return self
        if not clones.is_shown:
            if not has_broken:
                return self.without_clones("A clone with all its updates stayed healthy.")
            pools = [replace(pool, is_confirmed=True) for pool in self.pools]
            return replace(self, pools=pools, clones=replace(clones, is_shown=True))
        if not has_broken:
            search = replace(self, clones=replace(clones, passed=installed.versions))
            return search._cleared(installed.versions, ())._settled(has_passed=bool(installed.sources))
        failed = installed.without(clones.passed)
        if not failed.sources:
            return self.without_clones("The same updates broke one clone, and not another.")
        return self._with_pool(failed)

    def without_clones(self, reason: str) -> Self:
        """Return the search with its tries on clones ended; if they have ended already, their reason stays."""
        if self.clones is None or self.clones.ended:
            return self
        return replace(self, clones=replace(self.clones, ended=reason))

    def blaming(self, versions: Collection[Version], inseparable: Collection[list[Version]] = ()) -> Self:
        """Return the search in which these versions are held without a try, as when dpkg has refused them."""
        search = self._withdrawing(versions)
        groups = [*(group for group in search.inseparable if set(group).isdisjoint(versions)), *inseparable]
        return replace(search, found=[*search.found, *versions], inseparable=groups)._settled(has_passed=False)

    def without(self, versions: Collection[Version]) -> Self:
        """Return the search after a user has released these versions."""
        once_proven = sorted({*self.once_proven, *set(self.proven).intersection(versions)})
        return replace(self._withdrawing(versions), clones=None, once_proven=once_proven)._settled(has_passed=False)

    @property
    def _pooled(self) -> list[Version]:
        return [version for pool in self.pools for version in pool.versions]

    def _trial_of(self, pool: Pool) -> Trial | None:
        best = next(pool.trials(), Trial(pool.versions))
        if self.is_on_clones:
            return best
        if self.failures >= self.limits.max_failures:
            return best if pool.evidence == "strong" and not best.is_blind else None
        if self.limits.spares_guest and pool.has_cause:
            return pool.cautious_trial()
        return best

    def _with_pool(self, failed: Pool) -> Self:
        """Add a failure; it replaces the earlier ones that it explains."""
        explained = [pool for pool in self.pools if failed.is_within(pool)]
        known = set(self._pooled).intersection(failed.versions)
        depth = max((pool.depth + 1 for pool in explained), default=0)
        has_failed_before = {*self._pooled, *self.freed, *self.found}.issuperset(failed.versions)
        failed = replace(failed, depth=depth, is_confirmed=has_failed_before)
        failed = replace(failed, stalled=[part for pool in explained for part in pool.stalled])
        if depth >= _GUESSES[failed.evidence]:
            failed = failed.led_by((), "none")
        elif known and not explained and failed.evidence != "strong":  # newer updates have come with the suspects
            failed = failed.led_by(known, "weak")
        leads = [version for pool in explained if pool.evidence == "strong" for version in pool.lead]
        return replace(
            self,
            pools=[failed, *(pool for pool in self.pools if pool not in explained)],
            # A held version that was installed nonetheless, as by a patch by hand, is judged anew.
            found=excepting(self.found, failed.versions),
            doubted=excepting([*self.doubted, *leads], failed.versions),
            freed=[version for pool in explained for version in pool.versions],
        )._settled(has_passed=False)

    def _cleared(self, installed: Collection[Version], unasked: Collection[str]) -> Self:
        """Take passed versions out of the pools, and note the part of the trial that could not be installed."""
        trial = self.trial
        stalled = excepting(trial.versions if trial else (), installed)
        pools = [pool.without(installed) for pool in self.pools]
        if stalled and not any(name in unasked for name, _ in stalled):
            pools = [
                pool if stalled in pool.stalled else replace(pool, stalled=[*pool.stalled, stalled]) for pool in pools
            ]
        found = excepting(self.found, installed)
        return replace(self, pools=pools, found=found, doubted=[], freed=excepting(self.doubted, installed))

    def _withdrawing(self, versions: Collection[Version]) -> Self:
        """Forget versions that have not passed. The guilty one may be among them, so their pools prove nothing."""
        pools = []
        for pool in self.pools:
            rest = pool.without(versions)
            if rest == pool:
                pools.append(pool)
            elif pool.evidence != "strong":
                pools.append(replace(rest, has_cause=False))
            elif rest.lead:
                pools.append(rest)
        found, doubted, freed = (excepting(part, versions) for part in (self.found, self.doubted, self.freed))
        return replace(self, pools=pools, found=found, doubted=doubted, freed=freed)

    def _settled(self, *, has_passed: bool) -> Self:
        """Hold the pools for good that need no further try, and free what only explained failures have suspected."""
        found, proven = list(self.found), [*self.proven, *self.once_proven]
        open_pools: list[Pool] = []
        inseparable = [group for group in self.inseparable if set(group) <= set(found)]
        for pool in sorted(self.pools, key=lambda pool: len(pool.versions)):
            is_explained = any(other.has_cause and other.is_within(pool) for other in open_pools)
            if is_explained or not pool.sources or set(found).intersection(pool.versions):
                continue
            guilty = self._guilty_of(pool)
            found += guilty
            if guilty == pool.versions and len(pool.sources) > 1 and next(pool.trials(), None) is None:
                inseparable.append(guilty)
            if not guilty:
                open_pools.append(pool)
            elif (
                self.limits.is_thorough
                and guilty == pool.versions
                and (has_passed or pool.is_confirmed or pool.stalled)
            ):
                proven += guilty
        pools = [pool for pool in self.pools if any(pool is other for other in open_pools)]
        doubted = excepting(self.doubted, found) if pools else []
        search = replace(
            self, pools=pools, found=found, proven=[one for one in found if one in proven], doubted=doubted
        )
        freed = excepting([*self.freed, *self.doubted, *self._pooled], [*found, *doubted, *search._pooled])
        return replace(search, inseparable=inseparable, freed=freed, failures=self.failures if pools or freed else 0)

    def _guilty_of(self, pool: Pool) -> list[Version]:
        """Return the versions of a pool that are held for good; none if it needs another try."""
        is_thorough = self.is_on_clones or (self.limits.is_thorough and not self.limits.spares_guest)
        trial = next(pool.trials(), None)
        if not pool.has_cause:
            return []
        if pool.evidence == "strong" and not is_thorough and (trial is None or trial.is_blind):
            return pool.lead  # all others have passed, or need the lead
        if trial is None and (pool.evidence == "strong" or pool.is_confirmed or not is_thorough):
            return pool.versions
        return []
