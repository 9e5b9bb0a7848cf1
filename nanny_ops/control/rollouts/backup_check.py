"""A dry run before a patch that needs a backup, so that a guest without updates does not get one in every run.

Unlike a snapshot, a backup is not removed when the patch has changed nothing. Only rollouts that leave the storage to
the control plane do this: who names a storage may want the backup for its own sake.
"""

from nanny_ops.control.agents import policies
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.fleet.store import patch_status_store, proxmox_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching import backup_storage, forecast_protection, image, updater
from nanny_ops.control.patching.failure import condition, failure_history
from nanny_ops.control.patching.spec import PatchSpec
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.protocol.logic.careful import ANY_STORAGE
from nanny_ops.protocol.pve.volume import can_skip_mounts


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
    guest = proxmox_store.known_guest(run.tx, target.scope, child.vmid) if child.vmid else None
    if guest is None or not child.request_as(PatchSpec).backup_storage:
        return False
    storages = backup_storage.on_node(run.tx, guest)
    is_allowed = can_skip_mounts(guest.body) and _allows_bind_snapshots(run, child)
    return forecast_protection.of_disks(guest.body, storages, bind_snapshots=is_allowed).kind != "snapshot"


def _allows_bind_snapshots(run: Run, child: StoredOrder) -> bool:
    agent = agent_store.get(run.tx, child.agent_id, [child.team_id])
    policy = policies.get_policy(run.tx, agent) if agent else None
    return bool(policy and policy.bind_snapshots)
