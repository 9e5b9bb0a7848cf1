"""Make a clone that nothing starts before it is isolated.

Proxmox VE copies ``onboot`` with all other settings, and a node that rebooted just after the copy would start the clone
with its original's address. A clone gets the settings of its snapshot, so the original has no ``onboot`` while that
snapshot is taken. Each change is recorded first; :mod:`nanny_ops.machine.rehearsal.removal` undoes it after a crash.
"""

import re
import secrets
import zlib
from contextlib import suppress
from dataclasses import replace

from nanny_ops.errors import ProxmoxError, ProxmoxForbidden
from nanny_ops.machine.launch import pending_clone
from nanny_ops.machine.launch.pending_clone import PendingClone
from nanny_ops.machine.procedure import protection_check
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.pve_guest import PveGuest
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.proxmox import power, snapshot, task
from nanny_ops.machine.proxmox.guest_location import Guest
from nanny_ops.machine.proxmox.task import Upid
from nanny_ops.machine.rehearsal import admission, isolation, removal
from nanny_ops.machine.rehearsal.node import Node
from nanny_ops.protocol import rehearsal
from nanny_ops.protocol.pve.volume import TRUE
from nanny_ops.protocol.snapshot import REHEARSAL

#: IDs of clones. They are far from those that Proxmox VE offers, and fit the names of interfaces.
FIRST_VMID, VMIDS, VMIDS_OF_A_NODE = 900_000, 100_000, 10
#: Proxmox VE offers its next ID to all who ask, and reserves it for none; a clone tries this many.
VMID_ATTEMPTS = 10
_VMID_TAKEN = re.compile(r"\d+ already exists|guest ID \d+ was used before")


def vmids_of(node: str) -> range:
    """Return the IDs of a node's clones.

    They are few, since Proxmox VE keeps over a megabyte of statistics for each ID that a guest ever had. They follow
    from the node's name, so that two nodes do not choose the same one at the same moment.
    """
    first = FIRST_VMID + zlib.crc32(node.encode()) % (VMIDS // VMIDS_OF_A_NODE) * VMIDS_OF_A_NODE
    return range(first, first + VMIDS_OF_A_NODE)


def make(context: JobContext, node: Node, pve: PveGuest) -> PendingClone:
    """Return an isolated clone, which is stopped. Raises StepFailed, MachineError, OSError."""
    original = pve.find()
    power.await_idle(node.api, original, snapshot.IDLE, pace=node.pace)
    conf = node.api.get(f"{original.path}/config", current=1)
    is_linked = admission.check_guest(pve, conf)  # again, since the download has taken time and room
    protection_check.before_snapshot(context, pve)
    storages, mark = snapshot.storages_of(original, conf), secrets.token_hex(16)
    clone = PendingClone(
        order_id=context.job.job_id,
        node=pve.node,
        original=pve.vmid,
        hostname=str(conf.get("hostname", "")),
        onboot=bool(int(conf.get("onboot", 0))),
        snapshot=snapshot.name_for(_purpose(mark)),
        vmid=_unused_vmid(node, pve.node, storages),
        mark=mark,
        storages=storages,
    )
    _take_snapshot(node, original, clone)
    admission.check_snapshot(pve, original, clone.snapshot)
    is_linked = is_linked and _has_linked_clones(node, original, clone.snapshot)
    for attempt in range(1, VMID_ATTEMPTS + 1):
        context.journal.note(clone=clone.vmid)
        try:
            _copy(context, node, original, clone, is_linked=is_linked)
            break
        except ProxmoxError as error:
            if attempt == VMID_ATTEMPTS or not _VMID_TAKEN.search(str(error.details.get("reason"))):
                raise
        clone = replace(clone, vmid=_unused_vmid(node, pve.node, storages))
    _isolate(context, node, clone)
    return clone


def _purpose(mark: str) -> str:
    return f"{REHEARSAL}{mark[:8]}"


def _unused_vmid(node: Node, name: str, storages: list[str]) -> int:
    """Return an ID that no guest has and no volume, so that all volumes of that ID will be the clone's."""
    used = {int(row["vmid"]) for row in node.api.get("cluster/resources", type="vm")}
    used |= {clone.vmid for clone in pending_clone.list_pending(node.folder)}  # their removal is still being tried
    rule = node.api.get("cluster/options").get("next-id") or {}
    if str(rule.get("enforce")) in TRUE:
        vmids = [int(node.api.get("cluster/nextid"))]
        lack = f"The option next-id gives its clone the ID {vmids[0]}, but disks or a clone are left under that ID."
    else:
        vmids = list(vmids_of(name))
        lack = f"Its clone needs an ID from {vmids[0]} to {vmids[-1]}, and guests or disks have them all."
    for vmid in vmids:
        if vmid not in used and not any(removal.volumes(node, name, storage, vmid) for storage in storages):
            return vmid
    raise admission.refusal(lack)


def _take_snapshot(node: Node, original: Guest, clone: PendingClone) -> None:
    pending_clone.save(node.folder, replace(clone, onboot_off=clone.onboot))
    if clone.onboot:
        node.root.put(f"{original.path}/config", onboot=0)
    description = "The source of a clone for nanny-ops, which removes it. Do not roll back to it."
    snapshot.create(node.api, original, _purpose(clone.mark), description, pace=node.pace)
    if clone.onboot:
        node.root.put(f"{original.path}/config", onboot=1)
        pending_clone.save(node.folder, clone)


def _has_linked_clones(node: Node, original: Guest, name: str) -> bool:
    """Ask Proxmox VE, since on Btrfs it depends on the form of the disks."""
    return bool(node.api.get(f"{original.path}/feature", feature="clone", snapname=name).get("hasFeature"))


def _copy(context: JobContext, node: Node, original: Guest, clone: PendingClone, *, is_linked: bool) -> None:
    pending_clone.save(node.folder, replace(clone, copying=True))
    parameters = {
        "newid": clone.vmid,
        "snapname": clone.snapshot,
        "full": int(not is_linked),
        "pool": rehearsal.POOL,
        "hostname": rehearsal.first_name(clone.original),
        "description": f"A clone of container {clone.original} for task {clone.order_id} of nanny-ops, which "
        f"destroys it. Do not connect it to a network. Mark {clone.mark}",
    }
    upid = Upid.parse(node.api.post(f"{original.path}/clone", **parameters))
    try:
        task.follow(node.api, upid, rehearsal.COPY, pace=node.pace, watch=context.check_cancelled)
    except (StepFailed, ProxmoxError):
        with suppress(ProxmoxError):  # an aborted task undoes its work; the removal waits for one that goes on
            task.abort(node.api, upid, pace=node.pace)
        raise
    pending_clone.save(node.folder, clone)


def _isolate(context: JobContext, node: Node, clone: PendingClone) -> None:
    path = f"{Guest(clone.node, 'lxc', clone.vmid).path}/config"
    conf = node.api.get(path)
    if not removal.has_mark(conf, clone):
        raise admission.refusal(f"Guest {clone.vmid} is not the clone that was just made.")
    if changes := isolation.changes(conf):
        node.api.put(path, digest=conf["digest"], **changes)
    try:
        _rename(node, path, clone)
    except ProxmoxError as error:
        context.notes.append(f"The clone had another host name than its original: {error.message}")
    if leaks := isolation.leaks(node.api.get(path, current=1), clone.vmid):
        raise admission.refusal("Its clone could not be isolated.", *leaks)


def _rename(node: Node, path: str, clone: PendingClone) -> None:
    """Give a clone its original's host name, under which some services keep their data, and the tag that marks it."""
    names = {"tags": rehearsal.TAG} | ({"hostname": clone.hostname} if clone.hostname else {})
    try:
        node.api.put(path, **names)
    except ProxmoxForbidden:
        # Where the cluster restricts tags, changing them needs a privilege on all of it, which the token must not have.
        conf = node.api.get(path)
        if not removal.has_mark(conf, clone):
            raise
        node.root.put(path, digest=conf["digest"], **names)
