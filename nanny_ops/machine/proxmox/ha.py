"""Guests that the HA manager controls.

Starting or stopping such a guest only changes its requested state. The task ``hastart`` or ``hastop`` ends at once; the
manager reads the request in its next round and carries it out in the one after that.
"""

from collections.abc import Mapping
from typing import Any

from nanny_ops.errors import GuestLocked, ProxmoxForbidden, TaskUnfinished
from nanny_ops.machine.proxmox.guest_location import Guest, status_anywhere
from nanny_ops.machine.proxmox.pvesh import Pvesh
from nanny_ops.machine.proxmox.task import PACE, Api, Pace

#: Seconds until the manager has acted: master and node check every 10 s, handle four requests at once, and an idle
#: master needs a minute to become active.
ROUNDS = 120.0
#: Seconds between two status requests.
PAUSE = 2.0
#: State of a guest that the manager could not start or stop; it does not try again.
FAILED = "error"


def manages(status: Mapping[str, Any]) -> bool:
    """Return from a guest's ``status/current`` whether the HA manager controls it; an ignored guest is not managed."""
    return bool((status.get("ha") or {}).get("managed"))


def state(status: Mapping[str, Any]) -> str:
    """Return a guest's HA state, such as ``started``, ``request_stop`` or ``error``; empty if it is not managed."""
    return str((status.get("ha") or {}).get("state") or "")


def check(guest: Guest, status: Mapping[str, Any]) -> None:
    """Raise GuestLocked if the manager would not carry out a start or stop."""
    if state(status) == FAILED:
        clears = f"ha-manager set {guest.sid} --state disabled"
        raise GuestLocked(
            f"The HA manager reports the state 'error' for the {guest}; '{clears}' clears it and stops the guest."
        )


def requested_state(api: Api, guest: Guest) -> str:
    """Return the requested state of a managed guest: ``started``, ``stopped`` or ``disabled``.

    Raises ProxmoxError.
    """
    requested = str(api.get(f"cluster/ha/resources/{guest.sid}").get("state") or "started")
    return "started" if requested == "enabled" else requested


def restore_state(api: Api, guest: Guest, before: str, *, pace: Pace = PACE, local_api: Api | None = None) -> None:
    """Restore the requested state of a managed guest after a start or stop. Raises ProxmoxError.

    The required privilege (Sys.Console) also allows a shell on each node, so the tokens of jobs do not have it. In that
    case ``local_api`` is used, the API of this node as root.
    """
    if requested_state(api, guest) == before and state(status_anywhere(api, guest)) != FAILED:
        return
    try:
        _request_state(api, guest, before, pace)
    except ProxmoxForbidden:
        _request_state(local_api or Pvesh(), guest, before, pace)


def _request_state(api: Api, guest: Guest, requested: str, pace: Pace) -> None:
    """Request a state; the state ``error`` is cleared first, which only ``disabled`` does."""
    path = f"cluster/ha/resources/{guest.sid}"
    if state(status_anywhere(api, guest)) == FAILED:
        api.put(path, state="disabled")
        until = pace.tick() + ROUNDS
        while state(status_anywhere(api, guest)) == FAILED:
            if pace.tick() >= until:
                raise TaskUnfinished(f"The HA manager has not cleared the error of {guest} after {ROUNDS:.0f} s.")
            pace.sleep(PAUSE)
    if requested_state(api, guest) != requested:
        api.put(path, state=requested)
