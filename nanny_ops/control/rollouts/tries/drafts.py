"""The order for a try. A patch leaves what the search holds, like any other; this adds what only a try needs."""

from dataclasses import replace

from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching import image, updater
from nanny_ops.control.patching.failure import failure_history
from nanny_ops.control.patching.failure.search import evidence
from nanny_ops.control.patching.failure.search.pool import Version
from nanny_ops.control.patching.package_pattern import bare_name
from nanny_ops.control.patching.spec import PatchSpec, SnapshotLimits
from nanny_ops.control.patching.store import package_store
from nanny_ops.control.rollouts import after_failure, verification, version_limit
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.control.rollouts.tries import bounds, clones, progress
from nanny_ops.errors import Conflict
from nanny_ops.protocol.package_name import is_for_package_manager
from nanny_ops.protocol.patch_order import ANY_AGE, ANY_COUNT, VersionLimit
from nanny_ops.protocol.rollout import RebootRule


def first_patch(run: Run, target: Target, child: StoredOrder) -> StoredOrder:
    """Return the first patch of a run without the suspects that clones are to try."""
    names = sorted({name for name, _ in clones.left_for_clones(run, target, child)})
    if not names:
        return child
    spec = child.request_as(PatchSpec)
    return child if spec.only else child.with_request(replace(spec, exclude=[*spec.exclude, *names]))


def next_try(run: Run, target: Target, machine: Candidate, child: StoredOrder) -> tuple[StoredOrder, bool]:
    """Turn the draft of a patch into the next try; also return whether it is a check instead. Raises Conflict."""
    own = progress.history(run, target)
    search = own.search
    if search.for_clone:
        if not clones.is_allowed(run, machine.agent):
            raise Conflict(f"The node {machine.node} cannot test the updates on a clone.")
        return _on_clone(child, _limit(run, target, search.for_clone)), False
    after_failure.ask_gate(run, machine)
    child, is_check = version_limit.with_limits(run, target, machine, child)
    if is_check:
        return child, True
    spec = replace(child.request_as(PatchSpec), follows=target.orders.rounds[0].patch)
    if search.clones is not None and search.is_on_clones and search.clones.passed:
        guilty = [version for version in own.guilty if version in search.clones.versions]
        spec = replace(spec, guilty=guilty, limit=_limit(run, target, search.clones.passed))
    # A hold needs its update to be listed, and the check after an ordered rollback may not have reached a mirror.
    listed = {row.name for row in package_store.pending_of(run.tx, child.agent_id, child.target)}
    unlisted = sorted({name for name, _ in search.held if is_for_package_manager(name)} - listed)
    return child.with_request(_on_guest(run, target, replace(spec, exclude=[*spec.exclude, *unlisted]))), False


def reboot_rule(run: Run, target: Target) -> RebootRule:
    """Return when a guest is rebooted after its patch. A fault that a reboot has shown would pass without one."""
    if run.request.tries_on_guest and run.request.reboot == "if-required":
        own = after_failure.suspects_of(run).of(target.place)
        if own.failed_at_reboot and own.search.has_next_try:
            return "always"
    return run.request.reboot


def _on_guest(run: Run, target: Target, spec: PatchSpec) -> PatchSpec:
    kept = progress.record_of(target).kept
    if spec.protect == "prefer-snapshot" and run.request.tries_on_guest and bounds.has_way_back(run, target):
        spec = replace(spec, protect="require-snapshot", backup_storage="")
    if kept and spec.snapshot_limits:  # its job must not remove the way back to the evening
        spec = replace(spec, snapshot_limits=SnapshotLimits(ANY_COUNT, ANY_AGE))
    last = order_store.find(run.tx, progress.failed_round(run, target).patch)
    if last is not None and last.request_as(PatchSpec).repair:  # a rollback undoes the repair of an interrupted patch
        spec = replace(spec, repair=True)
    return _without_settled_sets(run, target, spec)


def _without_settled_sets(run: Run, target: Target, spec: PatchSpec) -> PatchSpec:
    """Leave out the updaters that are done, and what has broken the guest although no version was at fault."""
    reports = [verification.report_of(run, one.patch) for one in target.orders.rounds]
    if any(map(image.was_own_fault, reports)):
        spec = replace(
            spec,
            update_images=False,
            images_obstacle="Recreating the guest's Docker containers broke the guest in this run.",
        )
    if any(map(updater.was_outage, reports)):
        spec = replace(
            spec, run_updaters=False, updaters_obstacle="An updater was interrupted in this run, which broke the guest."
        )
    if spec.updaters is not None:
        kept = progress.record_of(target).kept
        results = [result for one in kept for result in verification.report_of(run, one.order_id).updater_results]
        done = [one.name for one in results if one.why in {"", "unproven"}]
        spec = replace(spec, updaters=spec.updaters.leaving(done, "current"))
    return spec


def _on_clone(child: StoredOrder, limit: VersionLimit) -> StoredOrder:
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


def _limit(run: Run, target: Target, versions: list[Version]) -> VersionLimit:
    """Return the limit that lets a patch install only these versions, and the new packages that they may need."""
    failed = order_store.find(run.tx, target.orders.rounds[-1].patch)
    if failed is None:
        raise Conflict("The record of the failed patch no longer exists.")
    new = evidence.dependencies(failure_history.tried(run.tx, failed))
    return VersionLimit(versions=sorted({f"{bare_name(name)}={version}" for name, version in (*versions, *new)}))
