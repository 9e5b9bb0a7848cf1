"""The restore of a guest from a backup, under a free VMID or over a stopped guest.

A backup of the lab holds the configuration and no files, so a restored guest has the files of a new simulated one.
"""

import itertools
import re

from nanny_ops.lab.pve.api import Api
from nanny_ops.lab.pve.call import Call
from nanny_ops.lab.pve.endpoint import power
from nanny_ops.lab.pve.refusal import Refusal
from nanny_ops.lab.pve.state import identity, snapshot
from nanny_ops.lab.pve.state.cluster import Pool
from nanny_ops.lab.pve.state.guest import WORD, Conf, Guest
from nanny_ops.lab.pve.state.task import Worker
from nanny_ops.lab.pve.state.volume import volumes_of

_NOT_RESTORED = re.compile(r"lock|parent|unused\d+")


def begin(api: Api, call: Call, given: Conf, pool: Pool | None) -> str:
    """Start the task; ``given`` are settings that replace those of the backup. Raises Refusal."""
    old = _overwritten(api, call)

    def work(worker: Worker) -> None:
        conf = _restored(api, call, old) | given | {"lock": "create"}
        guest = Guest(call.vmid, call.kind, call.node, conf, created_at=api.clock())
        backup_uid = identity.uid_in(conf)
        with api.lock:
            if old is not None:
                _check_same_guest(call, old, backup_uid)
                guest.uid = old.uid
                api.cluster.destroy(old.vmid)
            api.cluster.create(guest)
        try:
            worker.spend(4)
            api.cluster.power.create(guest)
        except BaseException:
            api.cluster.forget(guest.vmid)
            raise
        if not (old and old.uid) and not call.flag("unique"):
            _adopt(api, guest, backup_uid)
        api.cluster.update(guest.vmid, lock=None)
        if pool is not None:
            pool.vmids.add(guest.vmid)
        if call.flag("start"):
            power.start_now(api, guest, worker)

    return power.begin(api, call, "restore", work)


def _check_same_guest(call: Call, old: Guest, backup_uid: str) -> None:
    """Raise Refusal for the backup of another guest; the lab lacks the parameter that allows it."""
    if old.uid and backup_uid and old.uid != backup_uid:
        raise _refusal(call, f"backup belongs to another guest: its uid '{backup_uid}' differs from uid '{old.uid}'")


def _adopt(api: Api, guest: Guest, backup_uid: str) -> None:
    """Give a guest the identity in its backup, unless another guest of the cluster has that."""
    if backup_uid and all(other.uid != backup_uid for other in api.cluster.list_guests()):
        guest.uid = backup_uid


def _refusal(call: Call, why: str) -> Refusal:
    return Refusal(500, f"unable to restore {WORD[call.kind]} {call.vmid} - {why}")


def _overwritten(api: Api, call: Call) -> Guest | None:
    """Return the guest that has the VMID now. Raises Refusal if it may not be overwritten."""
    old = api.cluster.guests.get(call.vmid)
    if old is None:
        return None
    if not call.flag("force") or (old.kind, old.node) != (call.kind, call.node):
        taken = f"{WORD[old.kind]} {old.vmid} already exists on node '{old.node}'"
        raise Refusal(500, taken) if call.kind == "lxc" else _refusal(call, taken)
    if api.cluster.power.read(old).running:
        if call.kind == "lxc":
            raise Refusal(500, "can't overwrite running container")
        raise _refusal(call, "vm is running")
    if old.protected:
        raise _refusal(call, "protection mode enabled")
    snapshot.check_lock(old)
    return old


def _restored(api: Api, call: Call, old: Guest | None) -> Conf:
    """Return the configuration of the backup, as the restore changes it. Raises Refusal."""
    volid = call.text("ostemplate" if call.kind == "lxc" else "archive")
    storage = api.cluster.storages.get(volid.partition(":")[0])
    backups = {volume.volid: volume for volume in storage.volumes_on(call.node)} if storage else {}
    if volid not in backups:
        raise _refusal(call, f"volume '{volid}' does not exist")
    if not backups[volid].conf or f"vzdump-{call.kind}-" not in volid:
        raise _refusal(call, "ERROR: archive contains no configuration file")
    conf = {key: value for key, value in backups[volid].conf.items() if not _NOT_RESTORED.fullmatch(key)}
    if call.flag("unique"):
        identity.make_unique(call.kind, conf, api.rng)
    identity.renew_generation(conf, api.rng)
    _allocate_disks(call, conf, old)
    return conf


def _allocate_disks(call: Call, conf: Conf, old: Guest | None) -> None:
    """Give each disk the first free name. An overwritten container still has its volumes then, and a machine not."""
    taken = {volume.volid for volume in old.volumes} if old is not None and old.kind == "lxc" else set()
    for volume in volumes_of(conf):
        if not volume.storage:
            continue
        storage = call.text("storage", "local" if call.kind == "lxc" else volume.storage)
        form = "qcow2" if volume.form == "qcow2" else "raw"
        names = (f"{storage}:{call.vmid}/vm-{call.vmid}-disk-{number}.{form}" for number in itertools.count())
        volid = next(name for name in names if name not in taken)
        taken.add(volid)
        conf[volume.key] = str(conf[volume.key]).replace(volume.volid, volid)
