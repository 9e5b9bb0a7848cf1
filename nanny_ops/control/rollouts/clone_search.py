"""The search for the suspect of a failed patch on clones, and the patch with the other updates, in the same run.

The target goes back to its step ``patch``. Its orders are then the tries, one at a time, and last the second patch;
those of its failure wait under keys that begin with ``FIRST``. If the search ends early, they are put back.
"""

from dataclasses import asdict, replace
from datetime import timedelta
from typing import Any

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
from nanny_ops.control.rollouts.store import availability_store, rollout_store
from nanny_ops.control.rollouts.store.rollout_store import FIRST, FIRST_PATCH, SECOND_PATCH, Target
from nanny_ops.control.rollouts.verification import PROOF
from nanny_ops.errors import Conflict
from nanny_ops.protocol.agents.feature import CLONE_ONLY
from nanny_ops.protocol.image_name import is_image
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch_order import VersionLimit
from nanny_ops.protocol.rollout import TargetStep

#: The time that a try is given at least; the guest's earlier patches say little about two boots of a clone.
TRY = timedelta(seconds=estimate.DEFAULT_PATCH["apply"])
#: The action of a package that comes only because another needs it; it is held back with that one.
_NEW = "install"
#: What a try leaves out of its rollout's terms.
_AS_TRY: dict[str, Any] = {
    "mode": "dry-run",
    "clone_only": True,
    "rehearse": True,
    "protect": "none",
    "hooks": [],
    "repair": False,
    "update_images": False,
    "accept_outside_data": [],
    "images": None,
}


def begin(run: Run, target: Target) -> dict[str, Any] | None:
    """Return the state in which a target that has just failed is searched; None if it stays failed."""
    if not run.request.continues or FIRST_PATCH in target.orders or not target_key.parse(target.target).is_container:
        return None
    verdict, own = rollout_verdict.of(target), _history(run, target)
    if verdict.level != "failed" or not verdict.reason(Outcome.ROLLED_BACK, Outcome.REHEARSAL_FAILED):
        return None
    patch = order_store.find(run.tx, target.orders["patch"])
    if patch is None or own.order_id != patch.id or own.search.tries or own.search.has_given_up or own.is_hopeless:
        return None
    changes = [one for one in failure_history.tried(run.tx, patch) if one.action not in {*GONE, _NEW}]
    if len(changes) < 2 or any(is_image(one.name) for one in changes):
        return None
    if not (_can_try(run, agent_store.find(run.tx, patch.agent_id)) and _can_bear(run)):
        return None
    _record(run, target, replace(own.search, tries=Tries(versions=[(one.name, one.version) for one in changes])))
    run.ring.searched += 1
    orders = {FIRST + key: value for key, value in target.orders.items()}
    return {"state": "pending", "step": "patch", "outcome": None, "reason": "", "orders": orders}


def is_open(run: Run, target: Target) -> bool:
    """Return whether the search has taken a target over, and its second patch has not begun."""
    if FIRST_PATCH not in target.orders or SECOND_PATCH in target.orders or target.state not in {"pending", "running"}:
        return False
    last = order_store.find(run.tx, target.orders["patch"]) if "patch" in target.orders else None
    return last is None or last.request_as(PatchSpec).clone_only or (last.started_at is None and last.result is None)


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
    if availability_store.has_rehearsal(run.tx, machine.agent.id, only_tries=not is_try):
        return f"Another rehearsal is in progress on {machine.node}."
    return ""


def obstacle(run: Run, target: Target, needs: timedelta) -> str:
    """Return why an open search cannot go on; ``needs`` is the time for a patch of its target."""
    own = _history(run, target)
    tries = own.search.tries
    if tries is None or own.order_id != target.orders[FIRST_PATCH]:
        return "It was patched meanwhile, or its suspect was released."
    if tries.ended:
        return tries.ended
    if tries.is_complete and not tries.guilty:
        return "No other update can be installed without the suspect."
    if run.progress.state not in ACTIVE or run.ring.skipped:
        return "Its rollout was stopped."
    current, _ = window.current_and_next(run.tx, run.progress, run.now)
    if current is None or run.now + (needs if tries.is_complete else max(needs, TRY)) >= current.end:
        return "The window had no time left."
    return ""


def end(run: Run, target: Target, reason: str) -> tuple[dict[str, str], TargetStep]:
    """Record why a search has ended early; return the orders and the step with which its target had failed."""
    own = _history(run, target)
    if own.order_id == target.orders[FIRST_PATCH]:
        _record(run, target, own.search.without_clones(reason[: clone_try.MAX_REASON] or "An order did not begin."))
    run.ring.searched -= 1
    orders = rollout_store.first_orders(target)
    return orders, "probe" if PROOF in orders else "patch"


def next_order(run: Run, target: Target, machine: Candidate, child: StoredOrder) -> StoredOrder:
    """Turn the draft of a patch into the next try, or into the patch with what has passed. Raises Conflict."""
    search, first = _history(run, target).search, order_store.find(run.tx, target.orders[FIRST_PATCH])
    if first is None or search.tries is None:
        raise Conflict("Its failed patch is gone.")
    if not search.tries.is_complete:
        if not _can_try(run, machine.agent):
            raise Conflict(f"Its node {machine.node} cannot try it on a clone.")
        return replace(child, request=child.request | _AS_TRY | _limit(run, first, search.next_try))
    # It raises if another member of its service needs repair by now; the last try stands for the check.
    after_failure.check_before(run, target, machine, child, order_store.find(run.tx, target.orders["patch"]))
    child = after_failure.with_restarts(run, target, machine, after_failure.with_holds(run, target, machine, child))
    spec = first.request_as(PatchSpec)
    terms = {"follows": first.id, "guilty": [list(version) for version in search.tries.guilty]}
    limits = {"follows_canary": spec.follows_canary, "min_age_hours": spec.min_age_hours}
    return replace(child, request=child.request | terms | limits | _limit(run, first, search.tries.passed))


def second_patch(run: Run, target: Target) -> StoredOrder | None:
    """Return the patch that has followed a target's search, if the target is to be patched once more."""
    if target.step != "patch" or FIRST_PATCH not in target.orders or is_open(run, target):
        return None
    return order_store.find(run.tx, target.orders.get(SECOND_PATCH, target.orders["patch"]))


def in_place_of(second: StoredOrder, child: StoredOrder) -> StoredOrder:
    """Return a patch with what the search has given to the ``second`` one, which it repeats."""
    terms = {name: second.request[name] for name in ("follows", "guilty", "limit") if name in second.request}
    return replace(child, request=child.request | terms)


def record(run: Run, target: Target, order: StoredOrder) -> None:
    """Narrow the search by a try that has ended."""
    own = _history(run, target)
    if own.order_id == target.orders.get(FIRST_PATCH):
        failed = [target.orders[key] for key in (FIRST_PATCH, f"{FIRST}probe") if key in target.orders]
        _record(run, target, clone_try.after(run.tx, own.search, order, failed))


def _can_try(run: Run, agent: agent_store.Agent | None) -> bool:
    return agent is not None and supports(agent, CLONE_ONLY) and policies.allows_rehearsals(run.tx, agent)


def _can_bear(run: Run) -> bool:
    """Return whether the search may put off a halt: the failure is within the budget, or the halt would spare nobody.

    Later rings wait for the search of a canary, and then get only what that has passed with.
    """
    is_canary = run.progress.ring == 0 and len(run.progress.rings) > 1
    if is_canary or run.ring_counts()["failed"] <= rollout_ring.bearable(run.ring):
        return True
    counts = rollout_store.counts(run.tx, run.order.id)
    if any(ring > run.progress.ring for ring in counts):
        return False
    waiting = rollout_store.in_state(run.tx, run.progress, "pending")
    return not any(target.step == "patch" and FIRST_PATCH not in target.orders for target in waiting)


def _limit(run: Run, first: StoredOrder, versions: list[Version]) -> dict[str, Any]:
    """Return the terms that let a patch install only these versions, and the new packages that they may need."""
    new = [(one.name, one.version) for one in failure_history.tried(run.tx, first) if one.action == _NEW]
    entries = sorted({f"{bare_name(name)}={version}" for name, version in (*versions, *new)})
    return {"limit": asdict(VersionLimit(versions=entries))}


def _history(run: Run, target: Target) -> FailureHistory:
    return failure_history.of(patch_status_store.find(run.tx, *target.place))


def _record(run: Run, target: Target, search: Search) -> None:
    failure_history.record_tries(run.tx, target.place, search)
    run.held_back = None
