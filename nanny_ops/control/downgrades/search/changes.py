"""Bring a target into the state that a search needs, and track which updates are downgraded."""

from collections.abc import Collection

from nanny_ops.control.downgrades.machine import Machine
from nanny_ops.control.downgrades.parent_order import ParentOrder
from nanny_ops.control.downgrades.progress import SearchProgress
from nanny_ops.control.downgrades.search import texts
from nanny_ops.control.failure_details import downgrade_search
from nanny_ops.control.failures import failure_history, recent_updates, repair_check
from nanny_ops.control.failures.interface import not_restarted
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import downgrade as patch_downgrade
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.protocol.downgrade import RecentUpdate
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.patch_report import PatchReport

#: The outcomes of a step that ran to its end. The failure under test may keep a service from restarting or an image
#: from becoming healthy; neither is a test result.
_FINISHED = (*GOOD, Outcome.PARTIAL, Outcome.UNHEALTHY)


class Changes:
    """The package changes of one search. ``Progress.on_trial`` has every update that may be downgraded."""

    def __init__(self, run: ParentOrder, search: SearchProgress, machine: Machine) -> None:
        self._run, self._progress, self._search, self._machine = run, run.progress, search, machine

    @property
    def downgraded(self) -> set[str]:
        """Return the sources that the search has downgraded."""
        return {one.source for one in self._progress.on_trial}

    def place(self, wanted: Collection[str]) -> None:
        """Place the order after which exactly these sources are downgraded. Raises as the draft of an order does."""
        search, present = self._search, self.downgraded
        self._reopen_damage()
        drafts = self._run.drafts(self._machine)
        # After an interrupted step, an update that counts as downgraded may be installed.
        missing = set(wanted) if search.is_uncertain else set(wanted) - present
        down = [one for source in sorted(missing) for one in self._installed(source)]
        restore = [one for one in self._progress.on_trial if one.source not in wanted]
        draft = drafts.step(down, restore, search)
        search.wanted = sorted(wanted)
        search.expected = sorted(present.intersection(wanted) | {one.source for one in down})
        self._run.place("downgrade" if down else "reinstall", draft, texts.change(search, down, restore))

    def read(self, patch: StoredOrder) -> bool:
        """Store what a step has changed, and return whether it reached the expected state."""
        progress, search, before = self._progress, self._search, self.downgraded
        may_have_changed = patch.started_at is not None and patch_verdict.of(patch).changed is not False
        is_finished = patch.outcome in _FINISHED
        if is_finished:
            self._set_downgraded(self._recorded())
            search.is_uncertain = False
        elif may_have_changed:
            self._set_downgraded(before.union(search.expected))
            search.is_uncertain = True
        report = patch_store.read_report(self._run.tx, patch.id)
        if report.interrupted is not None and report.leaves_half_installed:
            search.unfinished = report.interrupted.what or "some packages"
        elif is_finished:
            search.unfinished = ""
        if may_have_changed or self.downgraded != before:
            progress.has_changed, progress.needs_reboot = True, bool(report.reboot_required)
            progress.restarted = list(dict.fromkeys([*progress.restarted, *report.restarted]))
            progress.not_restarted = [one.name for one in not_restarted(report, progress.on_trial)]
            search.not_started = self._not_started(report)
            stale = not_restarted(report, search.candidates)
            search.stale = [one.name for one in stale if one.name in search.failing and one.why != "failed"]
            progress.changed_at, search.is_checked = patch_downgrade.ended_at(patch, self._run.now), False
            progress.symptom = "unknown"
            self._reopen_damage()
        return is_finished and self.downgraded == set(search.expected)

    def leave_out_migrated(self) -> bool:
        """Keep the updates installed that may have migrated data since the start; return whether one is news."""
        search = self._search
        marked = {one.source for one in self._machine.updates if one.migration and not self._run.spec.allow_vendor}
        groups = [one for one in search.groups if not marked.isdisjoint(one.sources)]
        new = {name for one in groups for name in (*one.sources, *one.needs)}.difference(search.migrated)
        search.migrated = sorted(new.union(search.migrated))
        search.left_out |= dict.fromkeys(sorted(new), downgrade_search.VENDOR)
        return bool(new)

    def is_disturbed(self) -> bool:
        """Return whether something other than the search has installed or downgraded a candidate, and note that."""
        if self._search.is_uncertain or (recorded := self._recorded()) == self.downgraded:
            return False
        self._set_downgraded(recorded & self.downgraded)
        return True

    def _not_started(self, report: PatchReport) -> list[str]:
        lost = self._search.patch_damage.lost if self._search.patch_damage else ()
        services = failure_history.of(self._machine.status).units  # without systemd, their names have no suffix
        tried = {*report.restarted, *(one.name for one in report.stale if one.why == "failed")}
        return [name for name in lost if (name.endswith(".service") or name in services) and name not in tried]

    def _installed(self, source: str) -> list[RecentUpdate]:
        """Return the update of a source as the node lists it now, unless its versions have changed."""
        planned = [one for one in self._search.candidates if one.source == source]
        listed = [one for one in self._machine.updates if one.source == source]
        is_same = set(recent_updates.versions_of(*listed)) == set(recent_updates.versions_of(*planned))
        return listed if listed and is_same else planned

    def _recorded(self) -> set[str]:
        """Return the downgraded candidates. A lost step reported nothing, so then the installed versions count too."""
        candidates = self._search.candidates
        versions = set(recent_updates.versions_of(*candidates))
        found = {one.source for one in self._machine.downgraded if versions >= set(recent_updates.versions_of(one))}
        if self._search.is_uncertain:
            older = recent_updates.with_older_version(self._run.tx, self._machine.status, candidates)
            found.update(one.source for one in older or ())
        return found & {one.source for one in candidates}

    def _set_downgraded(self, sources: Collection[str]) -> None:
        self._progress.on_trial = [one for one in self._search.candidates if one.source in sources]

    def _reopen_damage(self) -> None:
        """Record that the target needs repair until the next test shows otherwise, if it did at the start."""
        tx, damage = self._run.tx, self._search.patch_damage
        if damage is not None and repair_check.reopen(tx, self._machine.place, damage):
            self._machine = self._machine.refreshed(tx)
