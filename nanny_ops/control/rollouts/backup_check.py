"""A dry run before a patch that needs a backup, so that a guest without updates does not get one in every run.

Unlike a snapshot, a backup is not removed when the patch has changed nothing. Only rollouts that leave the storage to
the control plane do this: who names a storage may want the backup for its own sake.
"""

from nanny_ops.control.failures import condition, failure_history
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.holds import pinning
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import image, updater
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.protocol.patch_order import ANY_STORAGE


def applies(run: Run, target: Target, child: StoredOrder) -> bool:
    """Return whether a target's patch would begin with a backup that it does not need without updates."""
    policy = run.request.policy
    if (policy.mode, policy.protect, policy.backup_storage) != ("apply", "prefer-snapshot", ANY_STORAGE):
        return False
    if policy.script_id or policy.hooks:  # they may have work that no list of packages shows
        return False
    status = patch_status_store.find(run.tx, *target.place)
    if policy.update_images and image.pending(run.tx, status):
        return False
    # Without a snapshot, an updater runs only for an application that the admin has accepted.
    if policy.run_updaters and policy.accept_outside_data and updater.pending(status):
        return False
    if condition.needs_repair_check(failure_history.of(status)):
        return False  # its check has to bring probes
    spec = child.request_as(PatchSpec)
    if pinning.are_due(status, spec):  # no dry run writes them
        return False
    return bool(spec.backup_storage) and not spec.expects_snapshot
