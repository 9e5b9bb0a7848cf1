"""Endpoints for a guest's snapshots; most errors appear only in the task."""

from dataclasses import replace
from functools import partial
from typing import Any

from nanny_ops.lab.pve import conf
from nanny_ops.lab.pve.api import Api, Route
from nanny_ops.lab.pve.call import Call
from nanny_ops.lab.pve.endpoint import power
from nanny_ops.lab.pve.endpoint.guest import find_guest
from nanny_ops.lab.pve.refusal import Refusal
from nanny_ops.lab.pve.schema.parameter import Value
from nanny_ops.lab.pve.shape.storage import usage
from nanny_ops.lab.pve.state import identity, snapshot
from nanny_ops.lab.pve.state.access import ROOT, Caller
from nanny_ops.lab.pve.state.guest import WORD, Guest
from nanny_ops.lab.pve.state.task import Worker

#: Seconds to wait for the lock that migrations and snapshots need.
LOCK_TIMEOUT = 10.0
#: Seconds that a container needs to start after a rollback to a time when it ran: its file system has to be sure
#: that nobody else has it mounted.
HELD_AFTER_ROLLBACK = 45.0


def listing(api: Api, call: Call) -> Any:
    """Return a guest's snapshots."""
    guest, reading = find_guest(api, call)
    return api.shuffled(snapshot.rows(guest, conf.digest(guest), running=reading.running))


def index(_api: Api, _call: Call) -> Any:
    """Return the index of a snapshot's path."""
    return [{"cmd": "rollback"}, {"cmd": "config"}]


def config(api: Api, call: Call) -> Any:
    """Return the configuration that a snapshot holds."""
    return snapshot.existing(find_guest(api, call)[0], call.text("snapname"))


def describe(api: Api, call: Call) -> None:
    """Change a snapshot's description."""
    guest = find_guest(api, call)[0]
    with api.lock:
        snapshot.check_lock(guest)
        kept = snapshot.existing(guest, call.text("snapname"))
        if "description" in call.given:
            kept["description"] = snapshot.lines(call.text("description"))
        api.cluster.save(guest, api.tasks.daemon_pid(call.node))


def create(api: Api, call: Call) -> Any:
    """Start a task that takes a snapshot."""
    snapshot.check_name(call.kind, call.text("snapname"))
    return power.begin(api, call, "snapshot", partial(_create, api, call))


def _create(api: Api, call: Call, worker: Worker, *, volumes_only: bool = False) -> None:
    guest, reading = find_guest(api, call)
    name = call.text("snapname")
    with api.lock:
        snapshot.check_new(guest, name, api.cluster.storages, volumes_only=volumes_only)
        _lock(api, guest, "snapshot", worker)
    try:
        if guest.kind == "qemu" and reading.running and not guest.behaviour.saves_state:
            _cannot_save(guest, worker)
        _reserve(api, guest, len(guest.snapshots) + 1, name)
        worker.spend(1)
        api.cluster.power.keep(guest, name)
        snapshot.take(guest, name, call.text("description"), api.clock())
    finally:
        _reserve(api, guest, len(guest.snapshots))
        _unlock(api, guest, worker)


def _reserve(api: Api, guest: Guest, count: int, new: str = "") -> None:
    """Reserve the room for a number of snapshots on thick storages. Raises Refusal if a ``new`` one does not fit."""
    with api.lock:
        for volume in guest.volumes:
            if (storage := api.cluster.storages.get(volume.storage)) is None:
                continue
            reserved, size = storage.reserved_on(guest.node), snapshot.reservation(guest, volume, storage, count)
            total, used = usage(storage, api.cluster.nodes[guest.node])
            if new and (more := size - reserved.get(volume.volid, 0)) > max(0, total - used):
                if storage.kind == "lvm":
                    raise Refusal(500, f"not enough free space ({(total - used) >> 10} < {more >> 10})")
                dataset = volume.volid.replace(":", "/")
                raise Refusal(500, f"zfs error: cannot create snapshot '{dataset}@{new}': out of space")
            reserved[volume.volid] = size


def _cannot_save(guest: Guest, worker: Worker) -> None:
    text = f"VM {guest.vmid} qmp command '{{}}' failed - The command {{}} has not been found"
    worker.log(text.format("savevm-end", "savevm-end"))
    worker.log("snapshot create failed: starting cleanup")
    raise Refusal(500, text.format("savevm-start", "savevm-start") + " ")


def delete(api: Api, call: Call) -> Any:
    """Start a task that deletes a snapshot."""
    return power.begin(api, call, "delsnapshot", partial(_delete, api, call))


def _delete(api: Api, call: Call, worker: Worker, *, volumes_only: bool = False) -> None:
    guest = find_guest(api, call)[0]
    name = call.text("snapname")
    _await_turn(api, guest, worker, "Failed to obtain guest migration lock - replication running?")
    with api.lock:
        snapshot.existing(guest, name)
        if not call.flag("force"):
            _check_not_needed(api, guest, name)
        snapshot.check_lock(guest)
        _lock(api, guest, "snapshot-delete", worker)
        guest.snapshots[name]["snapstate"] = "delete"
    if not call.flag("force"):
        snapshot.check_not_held(guest, name, api.cluster.storages)  # a failure leaves the lock and the snapshot's state
    for error in [] if volumes_only else snapshot.bind_errors(guest, name, "delete"):
        if not call.flag("force"):
            api.cluster.save(guest, worker.task.pid)
            raise Refusal(500, error)
        worker.log(error)
    try:
        worker.spend(1)
        api.cluster.power.drop(guest, name)
        snapshot.delete(guest, name)
        _reserve(api, guest, len(guest.snapshots))
    finally:
        _unlock(api, guest, worker)


def _check_not_needed(api: Api, guest: Guest, name: str) -> None:
    """Raise Refusal while a replication has no snapshot of its own to go on from."""
    for job in api.cluster.replications.values():
        if job.vmid == guest.vmid and job.undone_sync == job.last_sync:
            raise Refusal(500, f"snapshot '{name}' needed by replication job '{job.job_id}' - run replication first")


def rollback(api: Api, call: Call) -> Any:
    """Start a task that rolls a guest back to a snapshot; a running one is stopped."""
    return power.begin(api, call, "rollback", partial(_rollback, api, call))


def _rollback(api: Api, call: Call, worker: Worker, *, volumes_only: bool = False) -> None:
    guest = find_guest(api, call)[0]
    name = call.text("snapname")
    held = f"can't lock file '/var/lock/pve-manager/pve-migrate-{guest.vmid}' - got timeout"
    _await_turn(api, guest, worker, held)
    if guest.template:
        raise Refusal(500, f"can't rollback a {WORD[guest.kind]} that is a template")
    with api.lock:
        snapshot.check_newest(guest, name, api.cluster.storages)
        if not volumes_only and (errors := snapshot.bind_errors(guest, name, "rollback")):
            raise Refusal(500, errors[0])
        snapshot.check_complete(guest, name)
        snapshot.check_lock(guest)
        _lock(api, guest, "rollback", worker)
    # From here on, a failure leaves the guest stopped and locked.
    if api.cluster.power.read(guest).running:
        api.cluster.power.stop(guest)
    worker.spend(1)
    _remove_replication_snapshots(api, guest, name)
    _check_room_beside_wiped(api, guest)
    snapshot.roll_back_volumes(guest, name, api.cluster.storages, worker.log)
    api.cluster.power.restore(guest, name)
    snapshot.roll_back(guest, name)
    identity.renew_generation(guest.conf, api.rng)
    _unlock(api, guest, worker)
    if call.flag("start"):
        _start_again(api, call, guest)


def _remove_replication_snapshots(api: Api, guest: Guest, name: str) -> None:
    for key, job in list(api.cluster.replications.items()):
        if job.vmid == guest.vmid and job.last_sync > guest.snapshots[name]["snaptime"]:
            api.cluster.replications[key] = replace(job, undone_sync=job.last_sync)


def _check_room_beside_wiped(api: Api, guest: Guest) -> None:
    """Raise Refusal if LVM has no room for a new volume while the old one waits to be wiped; not recorded."""
    for volume in guest.volumes:
        storage = api.cluster.storages.get(volume.storage)
        if storage is not None and storage.kind == "lvm" and storage.options.get("saferemove", "0") != "0":
            total, used = usage(storage, api.cluster.nodes[guest.node])
            if volume.size > total - used:
                raise Refusal(500, f"can't allocate new volume {volume.volid}: not enough free space")


def without_binds(api: Api, node: str, verb: str, vmid: str, name: str, description: str = "") -> str:
    """Start root's task as the agent's ``snapshot_task.pl`` does, which hides bind mounts; return its UPID."""
    tasks = {"create": ("snapshot", _create), "rollback": ("rollback", _rollback), "delete": ("delsnapshot", _delete)}
    kind, work = tasks[verb.removeprefix("force-")]
    given: dict[str, Value] = {"node": node, "vmid": vmid, "snapname": name, "description": description}
    given["force"] = "1" if verb == "force-delete" else "0"
    match = api.table.find("POST", f"/nodes/{node}/lxc/{vmid}/snapshot")
    assert match is not None
    call = Call(match.described, Caller(api.access, ROOT, api.cluster.pool_of()), given, node, api.clock())
    return power.begin(api, call, kind, partial(work, api, call, volumes_only=True))


def _start_again(api: Api, call: Call, guest: Guest) -> None:
    """Start a second task that starts the guest; meanwhile nothing else can be done to its snapshots."""
    guest.busy_until = api.clock() + HELD_AFTER_ROLLBACK * api.tasks.pace.factor

    def work(worker: Worker) -> None:
        power.start_now(api, guest, worker)
        worker.spend(HELD_AFTER_ROLLBACK)

    power.begin(api, call, "start", work)


def _await_turn(api: Api, guest: Guest, worker: Worker, message: str) -> None:
    if guest.busy_until <= api.clock():
        return
    worker.log("trying to acquire lock...")
    worker.spend(LOCK_TIMEOUT)
    if guest.busy_until > api.clock():
        raise Refusal(500, message)


def _lock(api: Api, guest: Guest, lock: str, worker: Worker) -> None:
    guest.conf["lock"] = lock
    try:
        api.cluster.save(guest, worker.task.pid)
    except Refusal:
        del guest.conf["lock"]
        raise


def _unlock(api: Api, guest: Guest, worker: Worker) -> None:
    with api.lock:
        guest.conf.pop("lock", None)
        api.cluster.save(guest, worker.task.pid)


_CALLS = (
    ("GET", "", listing),
    ("POST", "", create),
    ("GET", "/{snapname}", index),
    ("DELETE", "/{snapname}", delete),
    ("GET", "/{snapname}/config", config),
    ("PUT", "/{snapname}/config", describe),
    ("POST", "/{snapname}/rollback", rollback),
)
ROUTES = tuple(
    Route(method, f"/nodes/{{node}}/{kind}/{{vmid}}/snapshot{path}", answer)
    for kind in ("lxc", "qemu")
    for method, path, answer in _CALLS
)
