"""Tries on clones: whether a target gets any, when its node has room for one, and what one has shown.

A broken clone counts only if it shows a failure that the guest showed. Other failures prove nothing, because a clone
has no network. The bisection continues on the guest if clones cannot reproduce the failure, if their results are
inconsistent, or after 20 clones.

A node runs one rehearsal at a time, and a task that waits on the node cannot be withdrawn. A test is therefore
started only while the node has no other open test or rehearsed patch.
"""

from dataclasses import replace

from nanny_ops.control.agents import capability, policies
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching.failure import clone_try, condition, failure_history
from nanny_ops.control.patching.failure.search import evidence
from nanny_ops.control.patching.failure.search.pool import Version, excepting
from nanny_ops.control.patching.failure.search.state import Clones
from nanny_ops.control.patching.package import GONE
from nanny_ops.control.patching.spec import PatchSpec
from nanny_ops.control.patching.store import package_store
from nanny_ops.control.rollouts import after_failure, verification
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store import wait_store
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.control.rollouts.tries import progress
from nanny_ops.protocol.logic import target_key, way_back
from nanny_ops.protocol.logic.way_back import Way
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.package_name import is_for_package_manager
from nanny_ops.protocol.search import Try, TryResult
from nanny_ops.protocol.text.clock import age_seconds

#: Clones after one failure: enough for a wrong guess, and then to halve some hundred updates.
MAX_CLONES = 20


def begin(run: Run, target: Target, patch: StoredOrder) -> bool:
    """Let the tries after a failed patch run on clones if they can; return whether they do."""
    own = progress.history(run, target)
    if not target_key.parse(target.target).is_container or not own.search.pools or condition.is_given_up(own):
        return False
    changes = [one for one in failure_history.tried(run.tx, patch) if one.action not in GONE]
    versions = excepting(((one.name, one.version) for one in changes), evidence.dependencies(changes))
    # A clone has no network for an image or an updater.
    if not versions or not all(is_for_package_manager(name) for name, _ in versions):
        return False
    if not is_allowed(run, agent_store.find(run.tx, patch.agent_id)):
        return False
    clones = Clones(versions=versions, is_shown=patch.outcome == Outcome.REHEARSAL_FAILED)
    progress.save_search(run, target, replace(own.search, clones=clones))
    return True


def left_for_clones(run: Run, target: Target, patch: StoredOrder) -> list[Version]:
    """Return the suspects of an earlier run that the first patch of this one leaves, since clones can try them."""
    if not run.request.tries_on_guest or run.request.policy.include_held or target.orders.rounds:
        return []
    own = after_failure.suspects_of(run).of(target.place)
    versions = [version for pool in own.search.pools for version in pool.versions]
    if not versions or not own.search.has_next_try or not target_key.parse(target.target).is_container:
        return []
    # A newer version, an image or an application is not among the pending packages that a clone could be given.
    pending = {(row.name, row.candidate) for row in package_store.pending_of(run.tx, patch.agent_id, patch.target)}
    agent = agent_store.find(run.tx, patch.agent_id)
    if not pending.issuperset(versions) or agent is None or not is_allowed(run, agent):
        return []
    # If the clones show nothing, the guest must be able to get further tries, or no run would ever try the suspects.
    snapshot = verification.report_of(run, progress.failed_round(run, target).patch).snapshot_name()
    serves_storage = bool(patch.request_as(PatchSpec).served_storages)
    ways = way_back.of(run.request.policy, has_snapshot=bool(snapshot), serves_storage=serves_storage)
    return versions if Way.ROLLBACK in ways else []


def resume(run: Run, target: Target, patch: StoredOrder) -> None:
    """Let the search of an earlier run go on with clones, now that the first patch of this one has passed."""
    run.suspects = None
    if versions := left_for_clones(run, target, patch):
        search = progress.history(run, target).search
        progress.save_search(run, target, replace(search, clones=Clones(versions=[*versions, *search.freed])))


def is_allowed(run: Run, agent: agent_store.Agent | None) -> bool:
    """Return whether a node can make tries on clones, and its owner allows them."""
    return agent is not None and capability.is_current(agent) and policies.allows_rehearsals(run.tx, agent)


def wait_reason(run: Run, target: Target, machine: Candidate) -> str:
    """Return why a try or a rehearsed patch waits for its node; empty if it does not.

    A node runs one rehearsal at a time. An order that waits there has begun, so the end of the window cannot stop it.
    """
    is_try = progress.is_on_clone(run, target)
    is_rehearsed = target.step == "patch" and run.request.policy.rehearse and run.request.policy.mode == "apply"
    if machine.agent is None or not (is_try or is_rehearsed):
        return ""
    if wait_store.has_rehearsal(run.tx, machine.agent.id, only_tries=not is_try):
        return f"Another rehearsal is in progress on {machine.node}."
    return ""


def after_try(run: Run, target: Target, order: StoredOrder) -> Target:
    """Narrow the search by a try that has ended, and return the copy of its target that has this try."""
    own, record = progress.history(run, target), progress.record_of(target)
    if not record.tries or not own.search.is_on_clones:
        return target
    failed = progress.failed_round(run, target)
    search = clone_try.after(run.tx, own.search, order, [key for key in (failed.patch, failed.probe) if key])
    clone = verification.report_of(run, order.id).rehearsal
    result: TryResult = "inconclusive"
    if clone is not None and search.is_on_clones:
        result = "failed" if clone.result == "broken" else "passed"
    done = Try(
        order_id=order.id,
        result=result,
        on_clone=True,
        updates=len(clone.versions) if clone else 0,
        seconds=age_seconds(order.started_at or run.now, run.now),
    )
    tries = [*record.tries, done]
    if search.for_clone and (search == own.search or sum(one.on_clone for one in tries) >= MAX_CLONES):
        search = search.without_clones("The test installations on clones did not finish.")
    progress.save_search(run, target, search)
    return progress.with_record(target, replace(record, tries=tries))


def end(run: Run, target: Target, reason: str) -> None:
    """Record why a target gets no more clones, if it was to get any."""
    search = progress.history(run, target).search
    if search.is_on_clones:
        progress.save_search(run, target, search.without_clones(reason[: clone_try.MAX_REASON]))
