"""The search for the suspect of a failed patch on clones, and the patch with the other updates, in the same run.

A target that was rolled back goes back to its step ``patch``, and its orders so far move to ``orders.first``. Each
further order is a try: a clone gets a part of the updates, and shows whether that part breaks it. When the suspect is
known, a second patch gives the guest all other updates. If the search ends early, the first orders are put back, and
the target has failed as it had before.
"""

from dataclasses import replace
from datetime import timedelta

from nanny_ops.control.agents import policies
from nanny_ops.control.agents.capability import supports
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching import estimate
from nanny_ops.control.patching.failure import clone_try, failure_history
from nanny_ops.control.patching.failure.failure_history import FailureHistory
from nanny_ops.control.patching.failure.suspect_versions import Search, Tries
from nanny_ops.control.patching.package import GONE
from nanny_ops.control.patching.package_pattern import bare_name
from nanny_ops.control.patching.spec import PatchSpec
from nanny_ops.control.patching.store.offered_store import Version
from nanny_ops.control.rollouts import after_failure, window
from nanny_ops.control.rollouts import ring as rollout_ring
from nanny_ops.control.rollouts import verdict as rollout_verdict
from nanny_ops.control.rollouts.state import ACTIVE, Run
from nanny_ops.control.rollouts.store import rollout_store, wait_store
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.control.rollouts.store.target_orders import NO_ORDERS, TargetOrders
from nanny_ops.errors import Conflict
from nanny_ops.protocol.agents.feature import CLONE_ONLY
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.package_name import is_for_package_manager
from nanny_ops.protocol.patch_order import VersionLimit

#: The time that a try is given at least; the guest's earlier patches say little about two boots of a clone.
TRY = timedelta(seconds=estimate.DEFAULT_PATCH["apply"])
#: The action of a package that comes only because another needs it; it is held back with that one.
_NEW = "install"


def begin(run: Run, target: Target) -> Target | None:
    """Begin the search for a target that has just failed, and return its copy with new orders; None if it has none."""
    own = _history(run, target) if _is_searchable(run, target) else None
    patch = order_store.find(run.tx, target.orders.patch)
    if own is None or patch is None or own.order_id != patch.id:
        return None
    if own.search.tries or own.search.has_given_up or own.is_hopeless:
        return None
    changes = [one for one in failure_history.tried(run.tx, patch) if one.action not in {*GONE, _NEW}]
    # A single update is its own suspect, and a clone has no network for an image or an updater.
    if len(changes) < 2 or not all(is_for_package_manager(one.name) for one in changes):
        return None
    if not _can_try(run, agent_store.find(run.tx, patch.agent_id)) or not _may_put_off_halt(run):
        return None
    _record(run, target, replace(own.search, tries=Tries(versions=[(one.name, one.version) for one in changes])))
    run.ring.searched += 1
    return replace(target, outcome=None, orders=TargetOrders(first=target.orders))


def is_open(run: Run, target: Target) -> bool:
    """Return whether the search has taken a target over, and its second patch has not begun."""
    if target.orders.first is None or target.orders.second_patch or target.state not in {"pending", "running"}:
        return False
    last = order_store.find(run.tx, target.orders.patch)
    if last is None or last.request_as(PatchSpec).clone_only:
        return True
    return last.started_at is None and last.result is None


def is_trying(run: Run, target: Target) -> bool:
    """Return whether a target's present or next order is a try, which takes no place of its ring's concurrency."""
    return is_open(run, target) and bool(_history(run, target).search.next_try)


def wait_reason(run: Run, target: Target, machine: Candidate) -> str:
    """Return why a try or a rehearsed patch waits for its node; empty if it does not.

    A node runs one rehearsal at a time. An order that waits there has begun, so the end of the window cannot stop it.
    """
    is_try = is_trying(run, target)
    is_rehearsed = target.step == "patch" and run.request.policy.rehearse and run.request.policy.mode == "apply"
    if machine.agent is None or not (is_try or is_rehearsed):
        return ""
    if wait_store.has_rehearsal(run.tx, machine.agent.id, only_tries=not is_try):
        return f"Another rehearsal is in progress on {machine.node}."
    return ""


def obstacle(run: Run, target: Target, needs: timedelta) -> str:
    """Return why an open search cannot go on; ``needs`` is the time for a patch of its target."""
    own = _history(run, target)
    tries = own.search.tries
    if tries is None or own.order_id != _first(target).patch:
        return "It was patched meanwhile, or its suspect was released."
    if tries.ended:
        return tries.ended
    if tries.is_complete and not tries.guilty:
        return "No other update can be installed without the suspect."
    if run.progress.state not in ACTIVE or run.ring.skipped:
        return "Its rollout was stopped."
    if not tries.is_complete:
        needs = max(needs, TRY)
    current, _ = window.current_and_next(run.tx, run.progress, run.now)
    if current is None or run.now + needs >= current.end:
        return "The window had no time left."
    return ""


def end(run: Run, target: Target, reason: str) -> TargetOrders:
    """Record why a search has ended early; return the orders with which its target had failed."""
    own = _history(run, target)
    if own.order_id == _first(target).patch:
        _record(run, target, own.search.without_clones(reason[: clone_try.MAX_REASON] or "An order did not begin."))
    run.ring.searched -= 1
    return _first(target)


def next_order(run: Run, target: Target, machine: Candidate, child: StoredOrder) -> StoredOrder:
    """Turn the draft of a patch into the next try, or into the patch with what has passed. Raises Conflict."""
    search = _history(run, target).search
    first = order_store.find(run.tx, _first(target).patch)
    if first is None or search.tries is None:
        raise Conflict("Its failed patch is gone.")
    if not search.tries.is_complete:
        if not _can_try(run, machine.agent):
            raise Conflict(f"Its node {machine.node} cannot try it on a clone.")
        return _as_try(child, _limit(run, first, search.next_try))
    # It raises if another member of its service needs repair by now; the last try stands for the check.
    after_failure.check_before(run, target, machine, child, order_store.find(run.tx, target.orders.patch))
    child = after_failure.without_needless_work(run, target, child)
    child = after_failure.with_restarts(run, target, machine, child)
    failed = first.request_as(PatchSpec)
    spec = replace(
        child.request_as(PatchSpec),
        follows=first.id,
        guilty=search.tries.guilty,
        follows_canary=failed.follows_canary,
        min_age_hours=failed.min_age_hours,
        limit=_limit(run, first, search.tries.passed),
    )
    return child.with_request(spec)


def second_patch(run: Run, target: Target) -> StoredOrder | None:
    """Return the patch that has followed a target's search, if the target is to be patched once more."""
    if target.step != "patch" or target.orders.first is None or is_open(run, target):
        return None
    return order_store.find(run.tx, target.orders.second_patch or target.orders.patch)


def in_place_of(second: StoredOrder, child: StoredOrder) -> StoredOrder:
    """Return a patch that repeats the ``second`` one, with the suspects and versions that the search gave to that."""
    earlier = second.request_as(PatchSpec)
    spec = child.request_as(PatchSpec)
    limit = earlier.limit or spec.limit
    return child.with_request(replace(spec, follows=earlier.follows, guilty=earlier.guilty, limit=limit))


def record(run: Run, target: Target, order: StoredOrder) -> None:
    """Narrow the search by a try that has ended."""
    own = _history(run, target)
    first = _first(target)
    if own.order_id == first.patch:
        failed = [key for key in (first.patch, first.probe) if key]
        _record(run, target, clone_try.after(run.tx, own.search, order, failed))


def _is_searchable(run: Run, target: Target) -> bool:
    """Return whether a target is a container that its updates broke, that works again, and was not searched yet."""
    if not run.request.continues or target.orders.first is not None:
        return False
    if not target_key.parse(target.target).is_container:
        return False
    verdict = rollout_verdict.of(target)
    return verdict.level == "failed" and verdict.reason(Outcome.ROLLED_BACK, Outcome.REHEARSAL_FAILED) is not None


def _can_try(run: Run, agent: agent_store.Agent | None) -> bool:
    return agent is not None and supports(agent, CLONE_ONLY) and policies.allows_rehearsals(run.tx, agent)


def _may_put_off_halt(run: Run) -> bool:
    """Return whether a search may take a failure out of its ring's count, which would otherwise halt the rollout.

    That is safe for a canary, since later rings wait for its search, and then get only what it has passed with. For
    any other target, the failure must be within the error budget, or no target is left that a halt would spare.
    """
    is_canary = run.progress.ring == 0 and len(run.progress.rings) > 1
    if is_canary or run.ring_counts()["failed"] <= rollout_ring.bearable(run.ring):
        return True
    if any(ring > run.progress.ring for ring in rollout_store.counts(run.tx, run.order.id)):
        return False
    waiting = rollout_store.in_state(run.tx, run.progress, "pending")
    return not any(target.step == "patch" and target.orders.first is None for target in waiting)


def _as_try(child: StoredOrder, limit: VersionLimit) -> StoredOrder:
    """Return an order that patches only a clone, without those terms of its rollout that would touch the guest."""
    spec = replace(
        child.request_as(PatchSpec),
        mode="dry-run",
        clone_only=True,
        rehearse=True,
        protect="none",
        hooks=[],
        repair=False,
        update_images=False,
        accept_outside_data=[],
        images=None,
        run_updaters=False,
        updaters=None,
        limit=limit,
        held_back=[],
    )
    return child.with_request(spec)


def _limit(run: Run, first: StoredOrder, versions: list[Version]) -> VersionLimit:
    """Return the limit that lets a patch install only these versions, and the new packages that they may need."""
    new = [(one.name, one.version) for one in failure_history.tried(run.tx, first) if one.action == _NEW]
    return VersionLimit(versions=sorted({f"{bare_name(name)}={version}" for name, version in (*versions, *new)}))


def _first(target: Target) -> TargetOrders:
    return target.orders.first or NO_ORDERS


def _history(run: Run, target: Target) -> FailureHistory:
    return failure_history.of(patch_status_store.find(run.tx, *target.place))


def _record(run: Run, target: Target, search: Search) -> None:
    failure_history.record_tries(run.tx, target.place, search)
    run.suspects = None  # it was read before this change
