"""The recheck: before the report of a run, each changed target is compared once more with its state before the patch.

It only reads, so it needs no window, and what it finds is never rolled back: by then the guest has served for a while.
A target keeps its state meanwhile; ``waiting_since`` is set until the result is part of its verdict.
"""

from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from datetime import datetime, timedelta

from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.orders import lifecycle
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.rollouts import order as rollout_order
from nanny_ops.control.rollouts import target as rollout_target
from nanny_ops.control.rollouts import verification, window
from nanny_ops.control.rollouts.availability import Availability
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.rollouts.store.rollout_store import RECHECK, Target
from nanny_ops.errors import Conflict, NoScriptForTarget, NotFound, ValidationFailed
from nanny_ops.protocol.operation import OPEN
from nanny_ops.protocol.text.clock import EPOCH

#: A target is not checked again so soon after its last check, nor for a patch of an earlier run.
RECENT, NIGHT = timedelta(minutes=1), timedelta(hours=12)
#: The recheck begins at least this long before the window closes, when the report is due.
MARGIN = timedelta(minutes=5)
#: How much later the order of each further target of a node expires, since they queue there.
PER_TARGET = timedelta(seconds=15)


def time_of(run: Run) -> datetime:
    """Return when to recheck a rollout whose last ring has passed; whoever runs a schedule by hand does not wait."""
    current, _ = window.current_and_next(run.tx, run.progress, run.now)
    if current is None or window.is_run_by_hand(run.tx, run.progress) or next(_candidates(run, run.now), None) is None:
        return run.now
    return min(run.now + timedelta(minutes=run.request.recheck_minutes), current.end - MARGIN)


def place(run: Run) -> None:
    """Order the recheck of each target that is due for it."""
    queued = Counter[str]()
    for target, machine in _candidates(run, run.now - RECENT):
        # Its verdict stands on its earlier checks, and the report says that it was not checked again.
        with suppress(Conflict, NoScriptForTarget, NotFound, ValidationFailed):
            child = rollout_order.draft(run.tx, run.request, machine, "probe", run.order.created_by, run.now)
            request = child.request | {"verifies": target.orders["patch"], "is_recheck": True}
            queued[child.agent_id] += 1
            expires_at = run.now + timedelta(seconds=run.request.wait_seconds) + PER_TARGET * queued[child.agent_id]
            lifecycle.create(run.tx, replace(child, parent_id=run.order.id, expires_at=expires_at, request=request))
            target.orders, target.waiting_since = target.orders | {RECHECK: child.id}, run.now
            rollout_store.save_target(run.tx, target)


def collect(run: Run) -> bool:
    """Judge the targets whose recheck has ended; return whether any is still open."""
    targets = rollout_store.in_recheck(run.tx, run.order.id) if run.request.recheck_minutes else []
    children = order_store.get_many(run.tx, [target.orders[RECHECK] for target in targets])
    still_open = {key for key, child in children.items() if child.status in OPEN}
    for target in targets:
        if target.orders[RECHECK] not in still_open:
            rollout_target.update(run, target, waiting_since=None)
    return bool(still_open)


def withdraw(run: Run) -> None:
    """Cancel the rechecks that have not begun."""
    for target in rollout_store.in_recheck(run.tx, run.order.id) if run.request.recheck_minutes else ():
        rollout_target.cancel_unless_begun(run, target, target.orders[RECHECK])


def _candidates(run: Run, checked_before: datetime) -> Iterator[tuple[Target, Candidate]]:
    """Yield the targets that were changed tonight and count as healthy, if their nodes can compare them."""
    if not run.request.recheck_minutes:
        return
    targets = rollout_store.changed_and_passed(run.tx, run.order.id)
    orders = order_store.get_many(run.tx, [key for target in targets for key in target.orders.values()])
    fleet = Availability(run.tx, run.progress.team_id, run.request.service_tags, run.now)
    for target in targets:
        ends = {step: orders[key].finished_at or run.now for step, key in target.orders.items() if key in orders}
        if ends.get("patch", EPOCH) < run.now - NIGHT or max(ends.values()) > checked_before:
            continue
        machine = fleet.find(target.place)
        if machine and verification.applies(run, target, machine) and not _may_be_off(run, fleet, target, machine):
            yield target, machine


def _may_be_off(run: Run, fleet: Availability, target: Target, machine: Candidate) -> bool:
    """Return whether a guest need not run now: a backup may stop it, and it may have run only for its patch."""
    if machine.guest is None:
        return False
    # A snapshot stops nothing, and the last inventory may still show that of the patch.
    if any(one.vmid == machine.guest.vmid and "snapshot" not in one.lock for one in run.locked_guests(target.scope)):
        return True
    return run.request.policy.start_stopped and fleet.down_reason(machine) == "stopped"
