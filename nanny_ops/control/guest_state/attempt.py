"""The end of one attempt to patch a machine, in one word. A patch with its reboot, checks and tries is one attempt."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from datetime import datetime
from enum import StrEnum
from functools import cached_property
from typing import NamedTuple

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures.interface import undone_patch_ids
from nanny_ops.control.fleet.store.patch_status_store import target_key
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.guest_state import store
from nanny_ops.control.guest_state.store import Machine, Patch, Planned
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.verdict import PASSED


class Mark(StrEnum):
    """The worst first."""

    BROKEN = "left broken"
    UNKNOWN = "health unknown"
    FAILED = "failed"
    ROLLED_BACK = "rolled back"
    MISSED = "missed"
    RUNNING = "running"
    PATCHED = "patched"
    CURRENT = "nothing to install"
    SKIPPED = "skipped"

    @property
    def rank(self) -> int:
        """Return its place in that order."""
        return _RANKS[self]

    @property
    def is_trouble(self) -> bool:
        """Return whether the attempt has not gone as planned."""
        return self.rank <= Mark.MISSED.rank


_RANKS = {mark: rank for rank, mark in enumerate(Mark)}
_BY_LEVEL = {"degraded": Mark.BROKEN, "failed": Mark.FAILED, "pending": Mark.RUNNING, "skipped": Mark.SKIPPED}


class Attempt(NamedTuple):
    """An attempt; one that never got to its machine has no ``order_id``."""

    machine: Machine
    at: datetime
    mark: Mark
    order_id: str = ""
    parent_id: str = ""
    #: The name under which its rollout knows the machine, where that was read.
    planned_name: str = ""
    is_flawless: bool = False
    #: The patch from which it was read; after tries, ``order_id`` is the first one.
    patch_id: str = ""


class Machines:
    """Some guests and hosts."""

    def __init__(self, some: Iterable[Machine]) -> None:
        """Index them."""
        self.by_id = {one.id: one for one in some}

    @cached_property
    def by_place(self) -> dict[TargetId, Machine]:
        """Return them by the key of their patch status."""
        return {one.place: one for one in self.by_id.values()}

    def at(self, place: TargetId, at: datetime) -> Machine | None:
        """Return the machine at a place, unless an earlier guest had that VMID at the time."""
        found = self.by_place.get(place)
        return found if found and found.known_since <= at else None

    def of(self, patch: Patch) -> Machine | None:
        """Return the machine of a patch, by the rule of ``guests.store.guest_orders``."""
        if patch.guest_id:
            return self.by_id.get(patch.guest_id)
        return self.at(TargetId(patch.scope, target_key(patch.agent_id, patch.target)), patch.created_at)


def of_patches(
    machines: Machines, patches: Iterable[Patch], rollout_ids: Collection[str], irregular: Iterable[Planned]
) -> list[Attempt]:
    """Return the attempts to which patches belong, oldest first. A rollout's verdict overrules that of its order."""
    planned = {key: target for target in irregular for key in target.orders.values()}
    by_place = {(target.rollout_id, target.scope, target.target): target for target in planned.values()}
    found = []
    for patch in sorted(patches, key=lambda patch: patch.created_at):
        if (machine := machines.of(patch)) is None:
            continue
        mark, parent_id = _of_order(patch), patch.parent_id or ""
        attempt = Attempt(machine, patch.created_at, mark, patch.id, parent_id, is_flawless=patch.level == "success")
        if target := planned.get(patch.id) or by_place.get((parent_id, *machine.place)):
            first = target.orders.get("first_patch", patch.id)
            attempt = Attempt(machine, patch.created_at, of_target(target), first, parent_id, target.name)
        elif parent_id in rollout_ids:
            attempt = attempt._replace(mark=_after_all(mark), is_flawless=True)
        found.append(attempt._replace(patch_id=patch.id))
    return found


def last(tx: Tx, machines: Machines, patches: Sequence[Patch]) -> dict[str, Attempt]:
    """Return the newest attempt among some patches, by the id of its machine."""
    oldest_first = sorted(patches, key=lambda patch: patch.created_at)
    patches = list({(patch.agent_id, patch.target, patch.guest_id): patch for patch in oldest_first}.values())
    rollout_ids = store.rollouts_among(tx, {patch.parent_id for patch in patches if patch.parent_id})
    irregular = store.irregular(tx, rollout_ids, warnings=True)
    return {one.machine.id: one for one in of_patches(machines, patches, rollout_ids, irregular)}


def last_of(tx: Tx, teams: Collection[str], ids: Collection[str]) -> dict[str, Attempt]:
    """Return the last patch of each guest of a page, however old that is."""
    machines = Machines(store.guests_among(tx, ids))
    patches = store.last_patches_of(tx, machines.by_id.values())
    undone = undone_patch_ids(tx, teams)
    return {key: in_hindsight(one, undone) for key, one in last(tx, machines, patches).items()}


def in_hindsight(one: Attempt, undone: Mapping[TargetId, Collection[str]]) -> Attempt:
    """Return an attempt as rolled back if it had passed, and its patch is among those that an admin has ``undone``."""
    if one.mark == Mark.PATCHED and one.patch_id in undone.get(one.machine.place, ()):
        return one._replace(mark=Mark.ROLLED_BACK)
    return one


def of_target(target: Planned) -> Mark:
    """Return how a rollout has left a target."""
    if not target.verdict:
        return Mark.SKIPPED if target.state == "skipped" else Mark.RUNNING
    verdict = patch_verdict.read(target.verdict)
    if verdict.level == "degraded" or verdict.has_lasting_failure:
        return Mark.BROKEN
    if verdict.level == "unknown":
        return Mark.UNKNOWN
    if verdict.reason(Outcome.ROLLED_BACK, "rolled_back_first") or (verdict.search and verdict.search.rollbacks):
        return Mark.ROLLED_BACK
    if target.state == "missed" or verdict.reason("left_out", Outcome.EARLIER_FAILURE):
        return Mark.PATCHED if verdict.changed else Mark.MISSED
    if verdict.level in PASSED:
        return Mark.PATCHED if verdict.changed else Mark.CURRENT
    return _BY_LEVEL[verdict.level]


def _of_order(patch: Patch) -> Mark:
    if patch.level in PASSED:
        return Mark.CURRENT if patch.outcome == Outcome.NOTHING_TO_DO else Mark.PATCHED
    if patch.level == "failed" and patch.outcome == Outcome.ROLLED_BACK:
        return Mark.ROLLED_BACK
    if patch.outcome in {Outcome.EXPIRED, Outcome.BLOCKED}:
        return Mark.MISSED
    return _BY_LEVEL.get(patch.level, Mark.UNKNOWN)


def _after_all(mark: Mark) -> Mark:
    """Return the mark of an order whose target has passed in the end, by a later check or by another order."""
    if mark in {Mark.BROKEN, Mark.UNKNOWN}:
        return Mark.PATCHED
    return Mark.SKIPPED if mark.is_trouble else mark
