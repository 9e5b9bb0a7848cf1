"""The endpoint that clones a guest, in the order of pve-container's own steps; a machine gets only their outline.

The new configuration is written before the task begins, with nearly all settings and without disks. The task adds the
disks one by one, then the guest to its pool, and unlocks it last. A task that is killed undoes nothing.
"""

import copy
import re
from dataclasses import dataclass
from typing import Any

from nanny_ops.errors import MachineError
from nanny_ops.lab.pve.api import Api, Route
from nanny_ops.lab.pve.call import Call
from nanny_ops.lab.pve.endpoint import power
from nanny_ops.lab.pve.endpoint.creation import find_pool, need_storage, need_unused
from nanny_ops.lab.pve.endpoint.guest import find_guest
from nanny_ops.lab.pve.refusal import Refusal
from nanny_ops.lab.pve.release import recorded
from nanny_ops.lab.pve.shape.storage import usage
from nanny_ops.lab.pve.state import identity, setting, snapshot, storage
from nanny_ops.lab.pve.state.cluster import Pool
from nanny_ops.lab.pve.state.guest import Conf, Guest
from nanny_ops.lab.pve.state.task import Interrupted, Worker
from nanny_ops.lab.pve.state.volume import Volume, volumes_of

_NOT_COPIED = re.compile(r"template|parent|snaptime|snapstate|lock|unused\d+")
_RUNNING = {
    "8.4": "Cannot do full clones on a running container without snapshots",
    "9.2": "Full clone of a running container is only possible from a snapshot",
}


def clone(api: Api, call: Call) -> Any:
    """Start a task that copies a guest, or one of its snapshots, under another id. Raises Refusal."""
    pool, target = find_pool(api, call), call.text("target", call.node)
    if target not in api.cluster.nodes:
        raise Refusal(500, f"no such cluster node '{target}'")
    api.cluster.need_quorum()
    with api.lock:
        source, reading = find_guest(api, call)
        snapshot.check_lock(source)
        need_unused(api, call.number("newid"))
        name, full = call.text("snapname"), call.flag("full", default=not source.template)
        if call.text("storage") and not full:
            raise Refusal(500, "parameter 'storage' not allowed for linked clones")
        old = snapshot.existing(source, name) if name else source.conf
        if full and reading.running and source.kind == "lxc" and not name:
            raise Refusal(500, _RUNNING[recorded(api.cluster.release)])
        for volume in volumes_of(old):
            _check_volume(api, call, source, volume, full=full)
        fresh = Guest(call.number("newid"), source.kind, target, _settings(api, call, source, old), real=source.real)
        fresh.behaviour, fresh.created_at = copy.deepcopy(source.behaviour), api.clock()
        api.cluster.create(fresh)
        if source.kind == "lxc":
            api.cluster.update(source.vmid, lock="disk")
    return power.begin(api, call, "clone", _Copy(api, call, source, dict(old), fresh, pool, full).run)


def _check_volume(api: Api, call: Call, source: Guest, volume: Volume, *, full: bool) -> None:
    if not volume.storage:
        kind = "device" if volume.volid.startswith("/dev/") else "bind"
        raise Refusal(500, f"unable to clone mountpoint '{volume.key}' (type {kind})")
    name = call.text("storage", volume.storage)
    need_storage(api, name)
    call.caller.need(f"/storage/{name}", "Datastore.AllocateSpace")
    if call.text("target", call.node) != call.node and not api.cluster.storages[name].shared:
        word = "CT" if source.kind == "lxc" else "VM"
        raise Refusal(500, f"can't clone {word} to node '{call.text('target')}' ({word} uses local storage)")
    if not full and not snapshot.can_link(source, volume, api.cluster.storages, call.text("snapname")):
        raise Refusal(500, f"Linked clone feature for '{volume.volid}' is not available")


def _settings(api: Api, call: Call, source: Guest, old: Conf) -> Conf:
    disks = {volume.key for volume in volumes_of(old)}
    new = {key: copy.copy(value) for key, value in old.items() if key not in disks and not _NOT_COPIED.fullmatch(key)}
    for key in filter(setting.is_network, old):
        call.caller.need(setting.bridge_path(str(old[key])), "SDN.Use")
    if source.kind == "qemu":
        new.setdefault("smbios1", "")  # a clone gets a UUID even if its source has none
        new["name"] = call.text("name", f"Copy-of-VM-{source.name}")
    elif call.text("hostname"):
        new["hostname"] = call.text("hostname")
    if call.text("description"):
        new["description"] = snapshot.lines(call.text("description"))
    identity.make_unique(source.kind, new, api.rng)
    identity.renew_generation(new, api.rng)
    return new | {"lock": "create" if source.kind == "lxc" else "clone"}


@dataclass(frozen=True)
class _Copy:
    api: Api
    call: Call
    source: Guest
    old: Conf
    fresh: Guest
    pool: Pool | None
    full: bool

    def run(self, worker: Worker) -> None:
        cluster, vmid = self.api.cluster, self.fresh.vmid
        try:
            for volume in volumes_of(self.old):
                self._copy(volume, worker)
            cluster.power.clone(self.source, self.call.text("snapname"), self.fresh)
            if self.pool is not None:
                self.pool.vmids.add(vmid)
            worker.spend(0)  # here it mounts the new disks, to empty the machine ID
        except (Refusal, MachineError, Interrupted) as error:
            self._unlock_source()
            cluster.destroy(vmid)
            why = error.text if isinstance(error, Refusal) else str(error) or "interrupted by signal"
            raise Refusal(500, f"clone failed: {why}") from error
        self._unlock_source()
        cluster.update(vmid, lock=None)

    def _copy(self, volume: Volume, worker: Worker) -> None:
        """Make a disk; until it is complete no configuration names it, and only its storage lists it."""
        cluster, fresh = self.api.cluster, self.fresh
        place = cluster.storages[self.call.text("storage", volume.storage)]
        name = re.sub(rf"\b{self.source.vmid}\b", str(fresh.vmid), volume.volid.partition(":")[2])
        volid = f"{place.name}:{name.replace('base-', 'vm-')}"
        how = "full clone of mountpoint" if self.full else "linked clone of mount point"
        worker.log(f"create {how} {volume.key} ({volume.volid})")
        total, used = usage(place, cluster.nodes[self.source.node])
        if self.full and volume.size // 4 > total - used:  # the lab's disks are a quarter full
            raise Refusal(500, "command 'rsync' failed: exit code 11")
        content = "rootdir" if fresh.kind == "lxc" else "images"
        loose = storage.Volume(volid, content, volume.form, volume.size, int(self.api.clock()), fresh.vmid)
        listed = place.volumes.setdefault("" if place.shared else self.source.node, [])
        listed.append(loose)
        try:
            worker.spend(2 if self.full else 0.2)
        except Interrupted:
            listed.remove(loose)
            raise
        listed.remove(loose)
        cluster.update(fresh.vmid, **{volume.key: str(self.old[volume.key]).replace(volume.volid, volid)})

    def _unlock_source(self) -> None:
        if self.source.lock == "disk":
            self.api.cluster.update(self.source.vmid, lock=None)


ROUTES = tuple(Route("POST", f"/nodes/{{node}}/{kind}/{{vmid}}/clone", clone) for kind in ("lxc", "qemu"))
