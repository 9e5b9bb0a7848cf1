"""Endpoints that start or stop all guests of a node."""

from typing import Any

from nanny_ops.lab.pve.api import Api, Route
from nanny_ops.lab.pve.call import Call
from nanny_ops.lab.pve.endpoint import power
from nanny_ops.lab.pve.refusal import Refusal
from nanny_ops.lab.pve.state.guest import WORD, Guest
from nanny_ops.lab.pve.state.snapshot import check_lock
from nanny_ops.lab.pve.state.task import Worker

#: Seconds that each guest gets to shut down.
SHUTDOWN_TIMEOUT = 180


def start_all(api: Api, call: Call) -> Any:
    """Start a task that starts the guests that start with their node, or with ``force`` all of those named."""
    _check(call)
    return api.tasks.begin(call.node, "startall", "", call.caller.who, lambda worker: _start(api, call, worker))


def _start(api: Api, call: Call, worker: Worker) -> None:
    api.cluster.need_quorum()
    for guest in _selected(api, call):
        wanted = call.flag("force") or guest.onboot
        if not wanted or guest.template or api.cluster.power.read(guest).running:
            continue
        if power.managed(api.cluster, guest.vmid):
            continue
        worker.log(f"Starting {WORD[guest.kind]} {guest.vmid}")
        try:
            power.start_checked(api, guest, worker)
        except Refusal as error:
            worker.log(f"Starting {WORD[guest.kind]} {guest.vmid} failed: {error.text}")


def stop_all(api: Api, call: Call) -> Any:
    """Start a task that shuts the guests down."""
    _check(call)
    return api.tasks.begin(call.node, "stopall", "", call.caller.who, lambda worker: _stop(api, call, worker))


def _stop(api: Api, call: Call, worker: Worker) -> None:
    timeout = call.number("timeout", SHUTDOWN_TIMEOUT)
    for guest in _selected(api, call):
        if not api.cluster.power.read(guest).running:
            continue
        worker.log(f"Stopping {WORD[guest.kind]} {guest.vmid} (timeout = {timeout} seconds)")
        try:
            check_lock(guest)
            power.end(api, guest, worker, timeout, force=call.flag("force-stop", default=True))
        except Refusal as error:
            worker.log(f"Stopping {WORD[guest.kind]} {guest.vmid} failed: {error.text}")


def _selected(api: Api, call: Call) -> list[Guest]:
    named = _named(call)
    local_guests = sorted(api.cluster.list_guests(node=call.node), key=lambda guest: guest.vmid)
    return [guest for guest in local_guests if not named or guest.vmid in named]


def _named(call: Call) -> set[int]:
    return {int(vmid) for vmid in call.text("vms").replace(",", " ").split()}


def _check(call: Call) -> None:
    """Raise Refusal unless the caller may start and stop everything, or all that is named."""
    if call.caller.may("/", "VM.PowerMgmt"):
        return
    for vmid in _named(call):
        call.caller.need(f"/vms/{vmid}", "VM.PowerMgmt")
    if not _named(call):
        call.caller.need("/", "VM.PowerMgmt")


ROUTES = (
    Route("POST", "/nodes/{node}/startall", start_all),
    Route("POST", "/nodes/{node}/stopall", stop_all),
)
