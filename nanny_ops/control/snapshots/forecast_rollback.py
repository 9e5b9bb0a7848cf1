"""Why a guest with a snapshot cannot be rolled back, by what the agents last reported."""

from collections import defaultdict
from collections.abc import Iterator

from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.dependencies import store
from nanny_ops.control.fleet.store.proxmox_store import Guest
from nanny_ops.control.snapshots import backup_storage, guest_disks
from nanny_ops.protocol.patch_order import PatchOptions
from nanny_ops.protocol.pve import protection, shared_volume
from nanny_ops.protocol.pve.shared_volume import Users

NO_ROLLBACK = "If no downgrade repairs a failure, you are alerted, and the guest is not rolled back automatically."


def rollback_warnings(tx: Tx, options: PatchOptions, agent: Agent, guest: Guest) -> Iterator[str]:
    """Yield the warning for the plan of a patch that takes a snapshot."""
    if options.rollback != "auto":
        return
    if obstacle := _shared_volumes(tx, guest) or _why_not_kept(tx, agent, guest, options.backup_storage):
        yield f"{obstacle} {NO_ROLLBACK}"


def refusals(tx: Tx, agent: Agent, guest: Guest, wanted_storage: str) -> Iterator[str]:
    """Yield the warnings for the preview of a rollback that a person requests."""
    if shared := _shared_volumes(tx, guest):
        yield f"{shared} Stop the other guests first; the node refuses the rollback while one is running."
    if not_kept := _why_not_kept(tx, agent, guest, wanted_storage):
        yield f"{not_kept} The node refuses the rollback."


def _shared_volumes(tx: Tx, guest: Guest) -> str:
    """Return a sentence that names the guest's volumes that other guests use; empty if there are none."""
    is_local = all(setup.type in shared_volume.LOCAL for setup in guest_disks.setups_in_use(tx, guest))
    users = tx.found(("users of volumes", guest.scope), lambda: _users(tx, guest))[guest.node if is_local else ""]
    return shared_volume.describe(users.beside(_name(guest), shared_volume.volumes_of(guest.body).values()))


def _why_not_kept(tx: Tx, agent: Agent, guest: Guest, wanted_storage: str) -> str:
    """Return why the state before a rollback cannot be kept; empty if nothing is known against that."""
    if not (why := protection.why_only_backup(guest_disks.setups_in_use(tx, guest))):
        return ""
    lack = protection.why_no_backup(guest.body, backup_storage.of_guest(tx, agent, guest, wanted_storage))
    return lack and f"The guest's state cannot be kept before a rollback. {why} {lack}"


def _users(tx: Tx, guest: Guest) -> dict[str, Users]:
    """Return the users of volumes on each node, and under the empty name those of the whole cluster."""
    found: dict[str, Users] = defaultdict(Users)
    for other in store.guests_of(tx, guest.team_id, guest.scope):
        for place in ("", other.node):
            found[place].add_guest(_name(other), other.body)
    return found


def _name(guest: Guest) -> str:
    return f"{guest.name} ({guest.vmid})"
