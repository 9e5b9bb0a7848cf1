"""Refuse a rehearsal whose isolation, room or removal is not certain, before anything is changed."""

from collections import Counter
from collections.abc import Iterator

from nanny_ops.errors import ProxmoxError
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.pve_guest import PveGuest
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.proxmox import ha
from nanny_ops.machine.proxmox.guest import replications, to_int
from nanny_ops.machine.proxmox.guest_location import Guest
from nanny_ops.machine.rehearsal import isolation
from nanny_ops.machine.rehearsal.isolation import Conf
from nanny_ops.protocol.agents.policy import how_to_allow_feature
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.pve.protection import snapshot_reserve
from nanny_ops.protocol.pve.pve_access import FOR_CLONES
from nanny_ops.protocol.rehearsal import POOL

#: The line with which a script says that it has --download-only and --no-refresh.
SCRIPT_MARK = b"# nanny-ops: rehearsal"
#: Types of storage whose snapshots have linked clones; those of ZFS are copied.
LINKING, COPYING = frozenset({"lvmthin", "rbd", "btrfs"}), frozenset({"zfspool"})
#: Memory in MiB that the node keeps, and that Proxmox VE gives a container which names none.
MEMORY_RESERVE, DEFAULT_MEMORY = 256, 512
_HOW = how_to_allow_feature("rehearsals")


def refusal(*reasons: str) -> StepFailed:
    """Return the failure of a rehearsal that has shown nothing."""
    reason = f"The patch was not rehearsed, and the guest was not changed. {' '.join(reasons)}"
    return StepFailed(Outcome.NOT_REHEARSED, reason[:3000], says_unchanged=True)


def check_order(context: JobContext) -> PveGuest:
    """Return the guest of an order that can be rehearsed at all. Raises StepFailed."""
    job = context.job
    if job.vmid is None or job.guest != "lxc":
        why = "A host has no clone." if job.vmid is None else "The clone of a VM is on the bridge when it starts."
        raise refusal(f"Only containers are rehearsed. {why}")
    if context.pve is None:
        raise refusal(f"Proxmox VE cannot be asked for a clone: {context.no_pve}")
    if context.plan.release_upgrade is None and SCRIPT_MARK not in job.script.split(b"\n"):
        raise refusal("Its script cannot install without a network; of the shipped scripts only that for apt can.")
    if "--repair" in job.argv:
        raise refusal("A repair would change the guest before the rehearsal. Run the repair first.")
    if job.images is not None and job.images.update:
        raise refusal("Updates of container images cannot be rehearsed. Update the images separately.")
    return context.pve


def check_guest(pve: PveGuest, conf: Conf) -> bool:
    """Return whether the clone can be a linked one. Raises StepFailed, ProxmoxError."""
    if reasons := [*isolation.obstacles(conf)] or [*_lacking_privileges(pve)]:
        raise refusal(*reasons)
    needed: Counter[str] = Counter()
    for volume, size in isolation.disks(conf):
        if not size:
            raise refusal(f"Its disk {volume} has no size, so its clone could fill the storage.")
        needed[volume.partition(":")[0]] += size
    types = {_check_storage(pve, storage, size) for storage, size in needed.items()}
    _check_memory(pve, to_int(conf.get("memory", DEFAULT_MEMORY)))
    if not types <= LINKING and ha.manages(pve.status()):
        raise refusal(
            "The guest is locked while ZFS copies it, and HA could not recover the guest if its node failed during "
            "that time."
        )
    if types & COPYING:
        _check_replication(pve)
    return types <= LINKING


def check_snapshot(pve: PveGuest, guest: Guest, name: str) -> None:
    """Check what the clone will really get, since the guest may have changed. Raises StepFailed, ProxmoxError."""
    conf = pve.api.get(f"{guest.path}/snapshot/{name}/config")
    if reasons := [*isolation.obstacles(conf)]:
        raise refusal(*reasons)
    if int(conf.get("onboot", 0)):
        raise refusal("Its snapshot has onboot, so a reboot of the node could start the clone on the network.")


def _lacking_privileges(pve: PveGuest) -> Iterator[str]:
    """Yield what the token lacks; with too few privileges it could make a clone that it cannot see or remove."""
    if POOL not in {row.get("poolid") for row in pve.api.get("pools") or []}:
        yield f"The pool {POOL} does not exist, or the API token of jobs may not see it. {_HOW}"
        return
    for path, names in (("/vms", ("VM.Audit",)), (f"/vms/{pve.vmid}", ("VM.Clone",)), (f"/pool/{POOL}", FOR_CLONES)):
        held = pve.api.get("access/permissions", path=path).get(path, {})
        if lacking := [name for name in names if name not in held]:
            yield f"The API token of jobs lacks {', '.join(lacking)} on {path}. {_HOW}"
            return


def _check_storage(pve: PveGuest, storage: str, size: int) -> str:
    """Return the type of a storage that has room for all that the clone could ever write."""
    try:
        status = pve.api.get(f"nodes/{pve.node}/storage/{storage}/status")
    except ProxmoxError as error:
        raise refusal(f"The free space of storage {storage} is unknown: {error.message}") from error
    if (kind := str(status.get("type"))) not in LINKING | COPYING:
        raise refusal(f"Storage {storage} has the type {kind}; a rehearsal needs LVM-thin, ZFS, Ceph RBD or Btrfs.")
    free, wanted = to_int(status.get("avail")), size + snapshot_reserve(to_int(status.get("total")))
    if free < wanted:
        raise refusal(f"Storage {storage} has {free >> 20} MiB left; the clone and a reserve need {wanted >> 20} MiB.")
    return kind


def _check_replication(pve: PveGuest) -> None:
    """Proxmox VE removes no snapshot of a guest while one of its replication jobs, even a disabled one, has none."""
    for job in replications(pve.api.get(f"nodes/{pve.node}/replication") or []).get(pve.vmid, []):
        if not job["last_sync"]:
            raise refusal(
                f"Its replication {job['id']} has never succeeded, so the snapshot for its clone could not be removed. "
                "Run or delete that job."
            )


def _check_memory(pve: PveGuest, limit: int) -> None:
    memory = pve.api.get(f"nodes/{pve.node}/status").get("memory") or {}
    free = to_int(memory.get("available", to_int(memory.get("total")) - to_int(memory.get("used")))) >> 20
    if free < limit + MEMORY_RESERVE:
        raise refusal(f"The node has {free} MiB of memory left, and the clone may use {limit} MiB.")
