"""Endpoints that move guests to other nodes; a container's disk is copied, a running machine's memory is not."""

import time
from dataclasses import replace
from functools import partial
from typing import Any

from nanny_ops.lab.pve.api import Api, Route
from nanny_ops.lab.pve.call import Call
from nanny_ops.lab.pve.endpoint import power
from nanny_ops.lab.pve.endpoint.guest import find_guest
from nanny_ops.lab.pve.refusal import Refusal
from nanny_ops.lab.pve.state.guest import WORD, Guest
from nanny_ops.lab.pve.state.snapshot import check_lock
from nanny_ops.lab.pve.state.task import Worker
from nanny_ops.lab.pve.state.volume import Volume

#: Copy rate of disks in bytes per second.
COPIED = 120_000_000


def where(api: Api, call: Call) -> Any:
    """Return the nodes that a guest could move to."""
    guest, reading = find_guest(api, call)
    others = [node.name for node in api.cluster.nodes.values() if node.online and node.name != guest.node]
    running = int(reading.running)
    if guest.kind == "lxc":
        return {"running": running, "allowed-nodes": others, "not-allowed-nodes": {}}
    disks = [{"volid": volume.volid, "size": volume.size, "cdrom": 0} for volume in _local(api, guest)]
    nothing: dict[str, Any] = {"local_resources": [], "mapped-resources": [], "mapped-resource-info": {}}
    return nothing | {"running": running, "local_disks": disks, "allowed_nodes": others, "not_allowed_nodes": {}}


def migrate(api: Api, call: Call) -> Any:
    """Start a task that moves a guest."""
    target = call.text("target")
    if target == call.node:
        raise call.parameter_error(target="target is local node.")
    if target not in api.cluster.nodes:
        raise Refusal(500, f"no such cluster node '{target}'")
    guest, reading = find_guest(api, call)
    if reading.running and not call.flag("online") and not call.flag("restart"):
        description = "container without --online or --restart" if guest.kind == "lxc" else "VM without --online"
        raise Refusal(500, f"can't migrate running {description}")
    sid = f"{'ct' if guest.kind == 'lxc' else 'vm'}:{guest.vmid}"
    if sid in api.cluster.ha and api.cluster.ha[sid].managed:
        return api.tasks.begin(call.node, "hamigrate", guest.vmid, call.caller.who, partial(_request, api, sid, target))
    kind = "vzmigrate" if guest.kind == "lxc" else "qmigrate"
    return api.tasks.begin(call.node, kind, guest.vmid, call.caller.who, partial(_migrate, api, call))


def _request(api: Api, sid: str, target: str, worker: Worker) -> None:
    worker.log(f"Requesting HA migration for {sid.upper().replace(':', ' ')} to node {target}")
    api.cluster.ha[sid] = replace(api.cluster.ha[sid], target=target)


def _local(api: Api, guest: Guest) -> list[Volume]:
    shared = {name for name, storage in api.cluster.storages.items() if storage.shared}
    return [volume for volume in guest.volumes if volume.storage not in shared]


def _migrate(api: Api, call: Call, worker: Worker) -> None:
    start_time = api.clock()

    def say(line: str) -> None:
        worker.log(f"{time.strftime('%Y-%m-%d %H:%M:%S', time.gmtime(api.clock()))} {line}")

    try:
        _move(api, call, worker, say)
    except Refusal as error:
        say(f"ERROR: migration aborted (duration {_span(api.clock() - start_time)}): {error.text}")
        raise Refusal(500, "migration aborted") from error
    say(f"migration finished successfully (duration {_span(api.clock() - start_time)})")


def _move(api: Api, call: Call, worker: Worker, say: Any) -> None:
    guest, reading = find_guest(api, call)
    target = api.cluster.nodes[call.text("target")]
    check_lock(guest)
    if not target.online:
        raise Refusal(500, f"ssh: connect to host {target.ip} port 22: No route to host")
    if guest.kind == "qemu" and reading.running and _local(api, guest) and not call.flag("with-local-disks"):
        raise Refusal(500, "can't live migrate attached local disks without with-local-disks option")
    restart = reading.running and call.flag("restart") and guest.kind == "lxc"
    if restart:
        say(f"shutdown {WORD[guest.kind]} {guest.vmid}")
        power.end(api, guest, worker, power.SHUTDOWN_TIMEOUT, force=True)
    say(f"starting migration of {WORD[guest.kind]} {guest.vmid} to node '{target.name}' ({target.ip})")
    for volume in guest.volumes:
        if (storage := api.cluster.storages.get(volume.storage)) and not storage.on(target.name):
            raise Refusal(500, f"storage '{storage.name}' is not available on node '{target.name}'")
    _copy(api, guest, worker, say)
    say("start final cleanup")
    with api.lock:
        guest.conf.pop("lock", None)
        api.cluster.migrate(guest.vmid, target.name)
    if restart:
        say("start container on target node")
        power.start_now(api, guest, worker)


def _copy(api: Api, guest: Guest, worker: Worker, say: Any) -> None:
    with api.lock:
        guest.conf["lock"] = "migrate"
        api.cluster.save(guest, worker.task.pid)
    try:
        for volume in _local(api, guest):
            say(f"found local volume '{volume.volid}' (in current VM config)")
            worker.spend(volume.size / COPIED)
            say(f"volume '{volume.volid}' is '{volume.volid}' on the target")
    except BaseException:
        guest.conf.pop("lock", None)
        raise


def _span(seconds: float) -> str:
    return time.strftime("%H:%M:%S", time.gmtime(seconds))


ROUTES = (
    Route("GET", "/nodes/{node}/lxc/{vmid}/migrate", where),
    Route("GET", "/nodes/{node}/qemu/{vmid}/migrate", where),
    Route("POST", "/nodes/{node}/lxc/{vmid}/migrate", migrate),
    Route("POST", "/nodes/{node}/qemu/{vmid}/migrate", migrate),
)
