"""The order for a try. A patch leaves the held versions, like any other; this adds what only a try needs."""

from dataclasses import replace

from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.holds import withholding
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.spec import PatchSpec, SnapshotLimits
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.rollouts import after_failure, version_limit
from nanny_ops.control.rollouts.repeat import progress, rest
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.control.update_status.store import package_store
from nanny_ops.protocol.image_name import is_image
from nanny_ops.protocol.package_name import is_for_package_manager
from nanny_ops.protocol.patch_order import ANY_AGE, ANY_COUNT
from nanny_ops.protocol.rollout import RebootRule
from nanny_ops.protocol.updater import is_application


def next_try(run: Run, target: Target, machine: Candidate, child: StoredOrder) -> tuple[StoredOrder, bool]:
    """Turn the draft of a patch into the next try; also return whether it is a check instead. Raises Conflict."""
    after_failure.ask_gate(run, machine)
    child, is_check = version_limit.with_limits(run, target, machine, child)
    if is_check:
        return child, True
    record = progress.record_of(target)
    spec = replace(child.request_as(PatchSpec), follows=target.orders.rounds[0].patch)
    # A hold needs its update to be listed, and the check after an ordered rollback may not have reached a mirror.
    listed = {row.name for row in package_store.pending_of(run.tx, child.agent_id, child.target)}
    left = {name for name, _ in progress.history(run, target).held} - listed
    if record.rollbacks:
        updates = rest.of(run, target)
        spec = _after_rollback(spec, updates)
        left |= (listed | updates.later) - updates.now - set(spec.excluded)
    spec = withholding.with_postponed(replace(spec, postponed=sorted(filter(is_for_package_manager, left))))
    if record.kept and spec.snapshot_limits:  # its job must not remove the way back to the evening
        spec = replace(spec, snapshot_limits=SnapshotLimits(ANY_COUNT, ANY_AGE))
    failed = order_store.find(run.tx, progress.failed_round(target).patch)
    if failed is not None and failed.request_as(PatchSpec).repair:  # a rollback undoes the repair of an interruption
        spec = replace(spec, repair=True)
    return child.with_request(_without_finished_updaters(run, target, spec)), False


def reboot_rule(run: Run, target: Target) -> RebootRule:
    """Return when a guest is rebooted after its patch. A fault that a reboot has shown would pass without one."""
    if run.request.continues and run.request.reboot == "if-required":
        own = after_failure.suspects_of(run).of(target.place)
        if own.failed_at_reboot and own.in_a_row:
            return "always"
    return run.request.reboot


def _after_rollback(spec: PatchSpec, updates: rest.Rest) -> PatchSpec:
    """Forbid a second rollback, and so leave out what only a rollback could undo."""
    why = "The guest was rolled back in this run, and a downgrade could not undo such an update."
    if spec.update_images:
        spec = replace(spec, update_images=False, images_obstacle="" if updates.has_none_left(is_image) else why)
    if spec.run_updaters:
        spec = replace(spec, run_updaters=False, updaters_obstacle="" if updates.has_none_left(is_application) else why)
    return replace(spec, was_rolled_back=True, protect="require-snapshot", backup_storage="")  # a downgrade needs one


def _without_finished_updaters(run: Run, target: Target, spec: PatchSpec) -> PatchSpec:
    if spec.updaters is None:
        return spec
    kept = progress.record_of(target).kept
    results = [result for one in kept for result in patch_store.read_report(run.tx, one.order_id).updater_results]
    done = [one.name for one in results if one.why in {"", "unproven"}]
    return replace(spec, updaters=spec.updaters.leaving(done, "current"))
