"""What it means that a guest is not reported as running: it is stopped, down for a moment, or its status is missing."""

from nanny_ops.control.fleet.store.selection_store import DownGuest

#: What Proxmox VE lists for the guests of a node whose pvestatd has not reported for five minutes.
UNKNOWN = "unknown"
#: The locks of tasks that stop a guest and start it again, each with its cause in words.
_LOCKS = {"backup": "its backup", "migrate": "its migration", "rollback": "a rollback"}
#: The states in which the HA manager wants a guest to run, and will start it.
_HA_STARTS = frozenset(
    {"started", "starting", "request_start", "request_start_balance", "migrate", "relocate", "fence", "recovery"}
)
#: The statuses of QEMU during a live migration.
_MIGRATING = frozenset({"inmigrate", "postmigrate", "finish-migrate"})


def without_status(node: str) -> str:
    """Return what to say of a guest with the status ``unknown``, which may well be running."""
    return f"Proxmox VE reports no status for it; check pvestatd on {node}."


def not_running(status: str, node: str) -> str:
    """Return why nothing can be done in a guest with another status than ``running``."""
    return without_status(node) if status == UNKNOWN else "The guest is not running."


def suspension(guest: DownGuest) -> str:
    """Return why a VM that somebody has paused or hibernated is never started; empty for any other guest."""
    if guest.lock == "suspended":
        return "The guest is hibernated, and a patch would discard its saved session; resume the guest first."
    if guest.status in {"paused", "suspended"} and not interruption(guest):
        return f"The guest is {guest.status}; resume it first."
    return ""


def interruption(guest: DownGuest) -> str:
    """Return why a guest is down only until a task or the HA manager starts it again; empty if nothing shows that.

    A guest that was stopped before its backup or migration looks the same, and is known as stopped only afterwards.
    """
    if guest.status == UNKNOWN:
        return ""
    if guest.lock in _LOCKS:
        return f"The guest is down for {_LOCKS[guest.lock]}."
    if guest.status in _MIGRATING:
        return "The guest is down for its migration."
    if guest.status == "stopped" and guest.ha_state in _HA_STARTS:
        return "The guest is down until HA starts it."
    return ""
