"""Endpoints that start and stop guests; most errors appear only in the task."""

import threading
from collections.abc import Callable
from functools import partial
from typing import Any

from nanny_ops.errors import MachineError
from nanny_ops.lab.pve.api import Api, Route
from nanny_ops.lab.pve.call import Call
from nanny_ops.lab.pve.endpoint.guest import find_guest
from nanny_ops.lab.pve.refusal import Refusal
from nanny_ops.lab.pve.state.access import ROOT
from nanny_ops.lab.pve.state.availability import HaResource
from nanny_ops.lab.pve.state.cluster import Cluster
from nanny_ops.lab.pve.state.guest import WORD, Guest
from nanny_ops.lab.pve.state.snapshot import check_lock
from nanny_ops.lab.pve.state.task import Work, Worker

#: Seconds that a guest gets to shut down unless the request says otherwise.
SHUTDOWN_TIMEOUT = 60
#: Seconds between a machine's end and its start by a reboot.
AFTER_CLEANUP = 2.0
#: The warning of 9.x for a container that may need nesting and is not allowed it.
NESTING = "Systemd 252 detected. You may need to enable nesting."
#: The log of a container whose init cannot run. Its first line is harmless, since that mount is optional.
FAILED_INIT = (
    (
        'safe_mount: 1334 No such file or directory - Failed to mount "/sys/fs/fuse/connections" onto '
        '"/usr/lib/x86_64-linux-gnu/lxc/rootfs/sys/fs/fuse/connections"'
    ),
    "sync_wait: 34 An error occurred in another process (expected sequence number 7)",
)


def start(api: Api, call: Call) -> Any:
    """Start a task that starts a guest."""
    _check_skiplock(call)
    api.cluster.need_quorum()
    if call.kind == "lxc" and _is_running(api, call):
        raise Refusal(500, f"CT {call.vmid} already running")
    if resource := managed(api.cluster, call.vmid):
        if _is_running(api, call):
            raise Refusal(500, f"VM {call.vmid} already running")
        return _request(api, call, "start", partial(_request_start, api, resource))
    return begin(api, call, "start", partial(_start, api, call))


def managed(cluster: Cluster, vmid: int) -> HaResource | None:
    """Return a guest's HA resource; None if it is not managed."""
    ha_resource = next((resource for resource in cluster.ha.values() if resource.vmid == vmid), None)
    return ha_resource if ha_resource is not None and ha_resource.managed else None


def _request(api: Api, call: Call, verb: str, work: Work) -> str:
    """Start a task that only asks the HA manager, and ends before that has done anything."""

    def ask(worker: Worker) -> None:
        worker.log(f"Requesting HA {verb} for {WORD[call.kind]} {call.vmid}")
        work(worker)

    return api.tasks.begin(call.node, f"ha{verb}", call.vmid, call.caller.who, ask)


def _request_start(api: Api, resource: HaResource, _worker: Worker) -> None:
    if resource.state == "error":
        command = f"ha-manager set {resource.sid} --state started"
        raise Refusal(500, f"command '{command}' failed: exit code 255")
    api.cluster.update_ha(resource.sid, wanted="started")


def _request_stop(api: Api, resource: HaResource, timeout: int, _worker: Worker) -> None:
    api.cluster.update_ha(resource.sid, requested_timeout=timeout)


def _start(api: Api, call: Call, worker: Worker) -> None:
    start_checked(api, find_guest(api, call)[0], worker, skiplock=call.flag("skiplock"))


def start_checked(api: Api, guest: Guest, worker: Worker, *, skiplock: bool = False) -> None:
    """Start a guest. Raises Refusal for a template, a locked guest and one that runs."""
    if guest.template:
        raise Refusal(500, f"you can't start a {'CT' if guest.kind == 'lxc' else 'vm'} if it's a template")
    if not skiplock:
        check_lock(guest, "mounted")
    if api.cluster.power.read(guest).running:
        raise Refusal(500, f"{WORD[guest.kind]} {guest.vmid} already running")
    start_now(api, guest, worker)


def start_now(api: Api, guest: Guest, worker: Worker) -> None:
    """Start a guest with its pending settings applied.

    Raises Refusal; a container that fails to start may stay ``mounted``.
    """
    with api.lock:
        if guest.pending:
            guest.apply_pending()
            api.cluster.save(guest, worker.task.pid)
    check_start(api, guest, guest.node)
    worker.spend(1)
    try:
        api.cluster.power.start(guest)
    except MachineError as error:
        if guest.kind == "lxc":
            for line in FAILED_INIT:
                worker.log(line)
            guest.conf["lock"] = "mounted"
            api.cluster.save(guest, worker.task.pid)
            raise Refusal(500, f"startup for container '{guest.vmid}' failed") from error
        raise
    if api.cluster.release != "8.4" and guest.kind == "lxc" and not may_nest(guest):
        worker.warn(NESTING)


def check_start(api: Api, guest: Guest, node: str) -> None:
    """Raise Refusal if a guest does not start on a node."""
    if script := str(guest.conf.get("hookscript", "")):
        storage = api.cluster.storages.get(script.partition(":")[0])
        if storage is None or script not in {volume.volid for volume in storage.volumes_on(node)}:
            raise Refusal(500, f"hookscript error for {guest.vmid} on pre-start: script '{script}' does not exist")
    if node in guest.behaviour.fails_on:
        container = f"startup for container '{guest.vmid}' failed"
        raise Refusal(500, container if guest.kind == "lxc" else "start failed: QEMU exited with code 1")


def may_nest(guest: Guest) -> bool:
    """Return whether a container's features allow nesting."""
    return "nesting=1" in str(guest.conf.get("features", "")).split(",")


def stop(api: Api, call: Call) -> Any:
    """Start a task that stops a guest at once."""
    _check_skiplock(call)
    _require_running(api, call)
    if resource := managed(api.cluster, call.vmid):
        return _request(api, call, "stop", partial(_request_stop, api, resource, 0))
    return begin(api, call, "stop", partial(_stop, api, call))


def _stop(api: Api, call: Call, worker: Worker) -> None:
    guest = find_guest(api, call)[0]
    if not call.flag("skiplock"):
        check_lock(guest)
    worker.spend(0.5)
    api.cluster.power.stop(guest)
    guest.paused = False


def shutdown(api: Api, call: Call) -> Any:
    """Start a task that asks a guest to end."""
    _check_skiplock(call)
    _require_running(api, call)
    if resource := managed(api.cluster, call.vmid):
        timeout = call.number("timeout", SHUTDOWN_TIMEOUT)  # the manager decides whether to use force
        return _request(api, call, "stop", partial(_request_stop, api, resource, timeout))
    return begin(api, call, "shutdown", partial(_shutdown, api, call))


def _shutdown(api: Api, call: Call, worker: Worker) -> None:
    guest, reading = find_guest(api, call)
    if not call.flag("skiplock"):
        check_lock(guest)
    if reading.running:
        end(api, guest, worker, call.number("timeout", SHUTDOWN_TIMEOUT), force=call.flag("forceStop"))


def end(api: Api, guest: Guest, worker: Worker, timeout: float, *, force: bool) -> None:
    """Ask a guest to end within ``timeout`` seconds, and with ``force`` stop it then. Raises Refusal.

    Without it a container is waited for as long again, and five seconds more.
    """
    needs = guest.behaviour.shutdown_seconds
    patience = timeout if force or guest.kind == "qemu" else 2 * timeout + 5
    worker.spend(min(max(1.0, needs), patience))
    if needs <= patience and api.cluster.power.shutdown(guest, timeout):
        return
    if needs <= patience:
        worker.spend(patience)
    if force:
        api.cluster.power.stop(guest)
        return
    if needs > patience:
        api.tasks.spawn(partial(_end_late, api, guest, needs - patience))
    text = "VM quit/powerdown failed - got timeout" if guest.kind == "qemu" else "container did not stop"
    raise Refusal(500, text)


def _end_late(api: Api, guest: Guest, seconds: float) -> None:
    """Stop a guest that was asked to shut down, after the wait for it has timed out."""
    api.tasks.pace.wait(seconds, threading.Event())
    api.cluster.power.stop(guest)


def reboot(api: Api, call: Call) -> Any:
    """Start a task that ends a guest and starts it again."""
    if not _is_running(api, call):
        raise Refusal(500, f"VM {call.vmid} not running")  # of a container too
    return begin(api, call, "reboot", partial(_reboot, api, call))


def _reboot(api: Api, call: Call, worker: Worker) -> None:
    """Reboot, also a guest that the HA manager manages.

    A container is killed when its time is over; one that is locked, or without quorum, ends and then does not start. A
    machine is never killed, and it is started by a separate request after this one has ended.
    """
    guest = find_guest(api, call)[0]
    timeout = call.number("timeout", SHUTDOWN_TIMEOUT)
    if guest.kind == "qemu":
        check_lock(guest)
        end(api, guest, worker, timeout, force=False)
        api.tasks.spawn(partial(_restart, api, guest))
        return
    end(api, guest, worker, timeout, force=True)
    if guest.lock not in {"", "mounted"} or not api.cluster.quorate:
        raise Refusal(500, f"startup for container '{guest.vmid}' failed")
    start_now(api, guest, worker)


def _restart(api: Api, guest: Guest) -> None:
    """Start a machine as ``qm cleanup`` does once its process has ended."""
    api.tasks.pace.wait(AFTER_CLEANUP, threading.Event())
    if api.cluster.quorate:
        api.tasks.begin(guest.node, "qmstart", guest.vmid, ROOT, partial(start_checked, api, guest))


def suspend(api: Api, call: Call) -> Any:
    """Start a task that suspends a guest: containers cannot be, and no machine is written to disk."""
    _check_skiplock(call)
    if not _is_running(api, call):
        raise Refusal(500, f"{'CT' if call.kind == 'lxc' else 'VM'} {call.vmid} not running")
    return begin(api, call, "suspend", partial(_suspend, api, call))


def _suspend(api: Api, call: Call, worker: Worker) -> None:
    guest = find_guest(api, call)[0]
    check_lock(guest)
    worker.spend(1)
    if call.flag("todisk"):
        raise Refusal(500, "the lab writes no machine to disk")
    if guest.kind == "qemu":
        guest.paused = True
        return
    worker.log(f"lxc-checkpoint: {guest.vmid}: criu_version_ok: No such file or directory - execing criu failed")
    worker.log(f"lxc-checkpoint: {guest.vmid}: checkpoint: Checkpointing {guest.vmid} failed")
    command = f"lxc-checkpoint -n {guest.vmid} -s -D /var/lib/vz/dump"
    raise Refusal(500, f"command '{command}' failed: exit code 1")


def resume(api: Api, call: Call) -> Any:
    """Start a task that resumes a suspended machine."""
    return begin(api, call, "resume", partial(_resume, api, call, "resume"))


def reset(api: Api, call: Call) -> Any:
    """Start a task that resets a machine, as its button does."""
    return begin(api, call, "reset", partial(_resume, api, call, "reset"))


def _resume(api: Api, call: Call, verb: str, worker: Worker) -> None:
    guest, reading = find_guest(api, call)
    check_lock(guest)
    if not reading.running:
        raise Refusal(500, f"{WORD[guest.kind]} {guest.vmid} not running")
    worker.spend(0.5)
    if verb == "reset":
        api.cluster.power.stop(guest)
        api.cluster.power.start(guest)
    guest.paused = False


def _check_skiplock(call: Call) -> None:
    if call.flag("skiplock") and not call.caller.is_root:
        raise call.parameter_error(skiplock="Only root may use this option.")


def _require_running(api: Api, call: Call) -> None:
    if call.kind == "lxc" and not _is_running(api, call):
        raise Refusal(500, f"CT {call.vmid} not running")


def _is_running(api: Api, call: Call) -> bool:
    local_guests = api.cluster.list_guests(node=call.node, kind=call.kind)
    return any(guest.vmid == call.vmid and api.cluster.power.read(guest).running for guest in local_guests)


def begin(api: Api, call: Call, verb: str, work: Work) -> str:
    """Start a task about the guest in the path and return its UPID."""
    kind = ("vz" if call.kind == "lxc" else "qm") + verb
    return api.tasks.begin(call.node, kind, call.vmid, call.caller.who, work)


_CALLS: tuple[tuple[str, Callable[[Api, Call], Any]], ...] = (
    ("start", start),
    ("stop", stop),
    ("shutdown", shutdown),
    ("reboot", reboot),
    ("suspend", suspend),
)
ROUTES = tuple(
    Route("POST", f"/nodes/{{node}}/{kind}/{{vmid}}/status/{verb}", answer)
    for kind in ("lxc", "qemu")
    for verb, answer in _CALLS
) + tuple(
    Route("POST", f"/nodes/{{node}}/qemu/{{vmid}}/status/{verb}", answer)
    for verb, answer in (("resume", resume), ("reset", reset))
)
