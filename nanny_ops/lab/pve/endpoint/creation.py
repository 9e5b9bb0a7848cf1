"""Endpoints that make guests and remove them: create, template, destroy."""

from functools import partial
from typing import Any

from nanny_ops.lab.pve.api import Api, Route
from nanny_ops.lab.pve.call import Call
from nanny_ops.lab.pve.endpoint import power, restore
from nanny_ops.lab.pve.endpoint.guest import find_guest
from nanny_ops.lab.pve.refusal import Refusal
from nanny_ops.lab.pve.state import identity, setting, snapshot
from nanny_ops.lab.pve.state.cluster import Pool
from nanny_ops.lab.pve.state.guest import WORD, Conf, Guest
from nanny_ops.lab.pve.state.task import Worker
from nanny_ops.lab.pve.state.volume import volumes_of

#: Parameters of a creation that are not settings.
_ABOUT = frozenset(
    {
        *("node", "vmid", "ostemplate", "storage", "pool", "password", "ssh-public-keys", "start", "force", "restore"),
        *("unique", "bwlimit", "ignore-unpack-errors", "rootfs", "archive", "live-restore"),
    }
)


def create(api: Api, call: Call) -> Any:
    """Start a task that creates a container from a template or a backup; what the lab makes is simulated."""
    api.cluster.need_quorum()
    if call.flag("restore"):
        return _restore(api, call)
    need_unused(api, call.vmid)
    rootfs = call.text("rootfs", f"{call.text('storage', 'local')}:4")
    storage, _, size = rootfs.split(",")[0].partition(":")
    need_storage(api, storage)
    if "rootdir" not in api.cluster.storages[storage].content:
        raise call.parameter_error(storage=f"storage '{storage}' does not support container directories")
    pool = find_pool(api, call)
    disk = f"{storage}:{call.vmid}/vm-{call.vmid}-disk-0.raw,size={size or 4}G"
    given = _given(api, call)
    base: Conf = {"arch": "amd64", "ostype": "debian", "memory": 512, "swap": 512, "hostname": f"CT{call.vmid}"}
    if api.cluster.keeps_uids(call.node):
        base["meta"] = f"ctime={int(api.clock())}"
    guest = Guest(call.vmid, "lxc", call.node, base | given | {"rootfs": disk}, created_at=api.clock())
    return power.begin(api, call, "create", partial(_create, api, call, guest, pool))


def create_machine(api: Api, call: Call) -> Any:
    """Start a task that creates a virtual machine, or restores one; a disk such as ``local:8`` is allocated."""
    api.cluster.need_quorum()
    if call.text("archive"):
        return _restore(api, call)
    need_unused(api, call.vmid)
    pool = find_pool(api, call)
    conf = identity.of_new_machine(api.cluster.release, api.clock(), api.rng) | _given(api, call)
    for number, volume in enumerate(volumes_of(conf)):
        size = volume.volid.partition(":")[2]
        if size.isdigit():
            need_storage(api, volume.storage)
            disk = f"{volume.storage}:{call.vmid}/vm-{call.vmid}-disk-{number}.raw"
            conf[volume.key] = f"{str(conf[volume.key]).replace(volume.volid, disk)},size={size}G"
    guest = Guest(call.vmid, "qemu", call.node, conf, created_at=api.clock())

    def work(worker: Worker) -> None:
        worker.spend(1)
        api.cluster.create(guest)
        api.cluster.power.create(guest)
        _finish(api, guest, pool)
        if call.flag("start"):
            power.start_now(api, guest, worker)

    return power.begin(api, call, "create", work)


def _restore(api: Api, call: Call) -> str:
    need_storage(api, call.text("storage", "local"))
    return restore.begin(api, call, _given(api, call), find_pool(api, call))


def _given(api: Api, call: Call) -> Conf:
    """Return the settings among the parameters of a call; each network device has a MAC address."""
    given = {name: setting.typed(call.kind, name, call.text(name)) for name in call.given if name not in _ABOUT}
    for name in filter(setting.is_network, given):
        given[name] = setting.with_mac(call.kind, str(given[name]), setting.fresh_mac(api.rng))
    return given


def _create(api: Api, call: Call, guest: Guest, pool: Pool | None, worker: Worker) -> None:
    template = call.text("ostemplate")
    volume = guest.volumes[0]
    guest.conf["lock"] = "create"
    api.cluster.create(guest)
    try:
        worker.log(f"Formatting '{volume.volid}', fmt=raw size={volume.size} preallocation=off")
        worker.spend(1)
        _need_volume(api, guest, template)
        worker.log(f"extracting archive '{template}'")
        worker.spend(3)
        api.cluster.power.create(guest)
    except BaseException:
        api.cluster.forget(guest.vmid)
        raise
    worker.log("Detected container architecture: amd64")
    if api.cluster.release != "8.4" and not power.may_nest(guest):
        worker.warn(power.NESTING)
    _finish(api, guest, pool)
    if call.flag("start"):
        power.start_now(api, guest, worker)


def _need_volume(api: Api, guest: Guest, volid: str) -> None:
    storage = api.cluster.storages.get(volid.partition(":")[0])
    volumes = [volume for rows in storage.volumes.values() for volume in rows] if storage else []
    if volid not in {volume.volid for volume in volumes}:
        raise Refusal(500, f"unable to create CT {guest.vmid} - volume '{volid}' does not exist")


def _finish(api: Api, guest: Guest, pool: Pool | None) -> None:
    with api.lock:
        guest.conf.pop("lock", None)
        api.cluster.records.write(guest)
        if pool is not None:
            pool.vmids.add(guest.vmid)


def destroy(api: Api, call: Call) -> Any:
    """Start a task that removes a guest; preconditions are checked first, and again by the task."""
    _check_removable(api, call)
    return power.begin(api, call, "destroy", partial(_destroy, api, call))


def _check_removable(api: Api, call: Call) -> Guest:
    guest, reading = find_guest(api, call)
    word = WORD[guest.kind]
    if guest.protected:
        raise Refusal(500, f"can't remove {word} {guest.vmid} - protection mode enabled")
    if not call.flag("skiplock"):  # only the call for machines has that
        snapshot.check_lock(guest)
    if not call.flag("purge") and any(resource.vmid == guest.vmid for resource in api.cluster.ha.values()):
        raise Refusal(500, f"unable to remove {word} {guest.vmid} - used in HA resources and purge parameter not set.")
    if reading.running and guest.kind == "qemu":
        raise Refusal(500, f"VM {guest.vmid} is running - destroy failed")
    if reading.running and not call.flag("force"):
        raise Refusal(500, f"unable to destroy CT {guest.vmid} - container is running")
    return guest


def _destroy(api: Api, call: Call, worker: Worker) -> None:
    """Remove disks, then grants and the place in a pool; until the end a lone lock keeps the id from being used."""
    guest, cluster = _check_removable(api, call), api.cluster
    cluster.power.stop(guest)
    worker.spend(1)
    cluster.power.destroy(guest)
    guest.conf, guest.snapshots, guest.pending = {}, {}, {}
    cluster.update(guest.vmid, lock="destroyed")
    worker.spend(0)
    for pool in cluster.pools.values():
        pool.vmids.discard(guest.vmid)
    api.access.grants[:] = [grant for grant in api.access.grants if grant.path != f"/vms/{guest.vmid}"]
    if call.flag("purge"):
        worker.log(f"purging {WORD[guest.kind]} {guest.vmid} from related configurations..")
        cluster.ha = {sid: resource for sid, resource in cluster.ha.items() if resource.vmid != guest.vmid}
    cluster.forget(guest.vmid)


def template(api: Api, call: Call) -> Any:
    """Turn a guest into a template: a container at once, a machine by a task."""
    guest, reading = find_guest(api, call)
    word = "CT" if guest.kind == "lxc" else "VM"
    snapshot.check_lock(guest)
    if guest.snapshots:
        raise Refusal(500, f"unable to create template, because {word} contains snapshots")
    if guest.template:
        raise Refusal(500, f"you can't convert a {word} to template, it already is one")
    if reading.running:
        raise Refusal(500, f"you can't convert a {word} to template if the {word} is running")
    if guest.kind == "lxc":
        return _template(api, guest, api.tasks.daemon_pid(call.node))
    return power.begin(api, call, "template", lambda worker: _template(api, guest, worker.task.pid))


def _template(api: Api, guest: Guest, pid: int) -> None:
    with api.lock:
        for volume in guest.volumes:
            guest.conf[volume.key] = str(guest.conf[volume.key]).replace("/vm-", "/base-")
        guest.conf["template"] = 1
        api.cluster.save(guest, pid)


def need_unused(api: Api, vmid: int) -> None:
    """Raise Refusal if a guest has this id, or ``next-id`` forbids it."""
    if taken := api.cluster.guests.get(vmid):
        raise Refusal(500, f"{WORD[taken.kind]} {vmid} already exists on node '{taken.node}'")
    rule = api.cluster.next_id
    if rule.get("enforce") and vmid not in api.cluster.offered_vmids:
        raise Refusal(500, f"guest ID {vmid} is outside the allowed range")  # the real words are not known
    if rule.get("enforce") and rule.get("unique") and vmid in api.cluster.used_vmids:
        raise Refusal(500, f"guest ID {vmid} was used before")


def need_storage(api: Api, name: str) -> None:
    """Raise Refusal unless a storage exists."""
    if name not in api.cluster.storages:
        raise Refusal(500, f"storage '{name}' does not exist")


def find_pool(api: Api, call: Call) -> Pool | None:
    """Return the pool that a call names, if any. Raises Refusal."""
    name = call.text("pool")
    if name and name not in api.cluster.pools:
        raise Refusal(500, f"pool '{name}' does not exist")
    return api.cluster.pools[name] if name else None


ROUTES = (
    Route("POST", "/nodes/{node}/lxc", create),
    Route("POST", "/nodes/{node}/qemu", create_machine),
    Route("DELETE", "/nodes/{node}/lxc/{vmid}", destroy),
    Route("DELETE", "/nodes/{node}/qemu/{vmid}", destroy),
    *(Route("POST", f"/nodes/{{node}}/{kind}/{{vmid}}/template", template) for kind in ("lxc", "qemu")),
)
