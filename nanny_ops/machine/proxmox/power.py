"""Start, stop, shut down and reboot a guest through the API, and check the result.

A successful task is not enough: the guest's status is checked afterwards, which changes with a delay if the HA manager
controls the guest. A reboot of a locked guest, or in a cluster without quorum, would leave it stopped, so both are
checked first.
"""

import contextlib
import logging
from collections.abc import Callable
from typing import Any

from nanny_ops.errors import (
    GuestLeftStopped,
    GuestLocked,
    GuestRunning,
    GuestStopped,
    NoQuorum,
    ProxmoxError,
    ProxmoxGone,
    ProxmoxUnreachable,
    TaskFailed,
    TaskUnfinished,
)
from nanny_ops.machine.proxmox import ha, quorum
from nanny_ops.machine.proxmox.guest_location import Guest as Guest
from nanny_ops.machine.proxmox.guest_location import locate as locate
from nanny_ops.machine.proxmox.guest_location import status_anywhere
from nanny_ops.machine.proxmox.task import PACE, READ_ONLY_TASKS, Api, Pace, TaskEnd, Upid, abort, follow

log = logging.getLogger(__name__)
#: Extra seconds for a task beyond the time limit of the guest.
MARGIN = 60.0
#: Time limit of a start in seconds; after a rollback it waits 45 s for the file system's multi-mount protection.
START = 180.0
#: Time limit of a shutdown in seconds.
SHUTDOWN = 120
#: Tolerance in seconds when uptimes, which are whole seconds, are compared with the clock.
ROUNDING = 2
#: Seconds between two checks of a busy guest.
PAUSE = 1.0


def current(api: Api, guest: Guest) -> dict[str, Any]:
    """Return the guest's current status: ``status``, ``lock`` if there is one, ``uptime`` in seconds ..."""
    status: dict[str, Any] = api.get(f"{guest.path}/status/current")
    return status


def start(api: Api, guest: Guest, *, seconds: float = START, pace: Pace = PACE) -> TaskEnd | None:
    """Start a guest and check that it is running; return None if it was running already.

    The HA manager may start it on another node, to balance the load or after a failed start; :func:`locate` says where.
    Raises NoQuorum, GuestLocked, TaskFailed, TaskUnfinished and what the client raises.
    """
    try:
        end = follow(api, Upid.parse(api.post(f"{guest.path}/status/start")), seconds, pace=pace)
    except GuestRunning:
        return None
    _confirm_state(api, guest, "running", end, seconds, pace)
    return end


def stop(api: Api, guest: Guest, *, seconds: float = MARGIN, pace: Pace = PACE) -> TaskEnd | None:
    """Stop a guest at once and check that it is stopped; return None if it was not running.

    Raises GuestLocked, TaskFailed, TaskUnfinished and what the client raises.
    """
    return _down(api, guest, "stop", {}, seconds, pace)


def shutdown(
    api: Api, guest: Guest, *, timeout: int = SHUTDOWN, force: bool = False, pace: Pace = PACE
) -> TaskEnd | None:
    """Shut a guest down within ``timeout`` seconds, with ``force`` stop it then; return None if it was not running.

    Raises GuestLocked, TaskFailed (it did not end) and what the client raises.
    """
    try:
        return _down(api, guest, "shutdown", {"timeout": timeout, "forceStop": int(force)}, timeout + MARGIN, pace)
    except TaskUnfinished as error:  # Proxmox VE would wait as long again and keep the container locked
        if upid := error.details.get("upid"):
            with contextlib.suppress(ProxmoxError):
                abort(api, upid, pace=pace)
        raise TaskFailed(f"The {guest} has not shut down within {timeout} s.") from error


def reboot(
    api: Api,
    guest: Guest,
    *,
    timeout: int = SHUTDOWN,
    force: bool = False,
    start_seconds: float = START,
    pace: Pace = PACE,
    on_start: Callable[[], None] = lambda: None,
) -> None:
    """Reboot a running guest and check that it has restarted; it gets ``timeout`` seconds to shut down.

    With ``force`` a container is killed after that time. Proxmox VE's own reboot always does so; therefore a container
    is shut down and started separately without ``force``. ``on_start`` is called after all checks have passed.
    Proxmox VE starts a virtual machine in a task of its own, for which this waits ``start_seconds``.

    Raises GuestLocked, GuestStopped and NoQuorum before anything is done; GuestLeftStopped when it did not come back;
    TaskFailed (it did not shut down), TaskUnfinished and what the client raises.
    """
    now = ready(api, guest)
    before = ha.requested_state(api, guest) if ha.manages(now) else ""
    on_start()
    try:
        if force or guest.kind == "qemu":
            _reboot_by_task(api, guest, now, timeout, start_seconds, pace)
        else:
            shutdown(api, guest, timeout=timeout, pace=pace)
            _start_again(api, guest, pace)
    finally:
        if before:
            _restore_ha_state(api, guest, before, pace)


def ready(api: Api, guest: Guest) -> dict[str, Any]:
    """Check that a guest is running and not locked, and that the cluster has quorum; return the guest's status.

    Raises GuestStopped, GuestLocked, NoQuorum and what the client raises.
    """
    now = current(api, guest)
    if lock := now.get("lock"):
        raise GuestLocked(f"The {guest} is locked ({lock}); a reboot would leave it stopped.", lock=lock)
    if now.get("status") != "running":
        raise GuestStopped(f"The {guest} is not running.")
    ha.check(guest, now)
    if not quorum.is_quorate(api):
        raise NoQuorum(f"The cluster has no quorum; a reboot would leave the {guest} stopped.")
    return now


def await_idle(api: Api, guest: Guest, seconds: float, *, pace: Pace = PACE) -> None:
    """Wait until a guest has no lock and no running task that changes it.

    A lock may remain after the end of its task, and a rollback may start the guest. Raises GuestLocked after
    ``seconds``, and what the client raises.
    """
    until = pace.tick() + seconds
    while True:
        reason = busy(api, guest)
        if not reason:
            return
        if pace.tick() >= until:
            raise GuestLocked(f"The {guest} is still busy after {seconds:.0f} s: {reason}.")
        pace.sleep(PAUSE)


def busy(api: Api, guest: Guest) -> str:
    """Return the lock or task that keeps a guest busy, else an empty text; open consoles do not count."""
    if lock := current(api, guest).get("lock"):
        return f"it is locked ({lock})"
    kind = running_task(api, guest)
    return f"the task {kind} is running" if kind else ""


def running_task(api: Api, guest: Guest) -> str:
    """Return the type of a running task that changes a guest, else an empty text."""
    active = api.get(f"nodes/{guest.node}/tasks", source="active", vmid=guest.vmid)
    running = [row for row in active or [] if "endtime" not in row and str(row.get("id")) == str(guest.vmid)]
    changing = [str(row.get("type")) for row in running if row.get("type") not in READ_ONLY_TASKS]
    return changing[0] if changing else ""


def _down(api: Api, guest: Guest, verb: str, parameters: dict[str, int], seconds: float, pace: Pace) -> TaskEnd | None:
    try:
        upid = Upid.parse(api.post(f"{guest.path}/status/{verb}", **parameters))
        end = follow(api, upid, seconds, pace=pace)
    except GuestStopped:
        return None
    _confirm_state(api, guest, "stopped", end, 2 * seconds, pace)
    return end


def _reboot_by_task(
    api: Api, guest: Guest, now: dict[str, Any], timeout: int, start_seconds: float, pace: Pace
) -> None:
    """Reboot a guest by Proxmox VE's own task; a VM is started by another task after it."""
    before, start_time = now.get("uptime", 0), pace.tick()
    try:
        upid = Upid.parse(api.post(f"{guest.path}/status/reboot", timeout=timeout))
        end = follow(api, upid, timeout + START, pace=pace)
        after = _await(api, guest, "running", start_seconds + (ha.ROUNDS if ha.manages(now) else 0), pace)
    except TaskUnfinished:
        raise
    except ProxmoxError as error:
        raise _left_stopped(api, guest, error) from error
    if before > ROUNDING < after.get("uptime", 0) >= before + (pace.tick() - start_time) - ROUNDING:
        raise TaskFailed(f"The {guest} kept running; it was not rebooted.", log=end.log)


def _start_again(api: Api, guest: Guest, pace: Pace) -> None:
    try:
        start(api, guest, pace=pace)
    except ProxmoxError as error:
        error.details = {**error.details, "was_shut_down": True}
        raise _left_stopped(api, guest, error) from error


def _left_stopped(api: Api, guest: Guest, error: ProxmoxError) -> ProxmoxError:
    """Return the exception for a failed reboot: GuestLeftStopped if the guest is stopped now."""
    if not _stopped(api, guest):
        return error
    return GuestLeftStopped(f"The {guest} was shut down and did not start again: {error.message}", **error.details)


def _restore_ha_state(api: Api, guest: Guest, before: str, pace: Pace) -> None:
    """Restore the requested HA state; a failure is only logged, since the guest's own state matters more."""
    try:
        ha.restore_state(api, guest, before, pace=pace)
    except ProxmoxError as error:
        log.error("event=ha_state_changed guest=%s before=%s reason=%r", guest.sid, before, error.message)


def _confirm_state(api: Api, guest: Guest, wanted: str, end: TaskEnd, seconds: float, pace: Pace) -> None:
    """Check that a guest is in the requested state; if the HA manager controls it, wait until it has acted."""
    if end.upid.kind.startswith("ha"):
        _await(api, guest, wanted, seconds + ha.ROUNDS, pace)
        return
    now = current(api, guest)
    if now.get("status") != wanted:
        message = f"The Proxmox VE task {end.upid.kind} succeeded, but the {guest} is {now.get('status')}."
        raise TaskFailed(message, log=end.log)


def _await(api: Api, guest: Guest, wanted: str, seconds: float, pace: Pace) -> dict[str, Any]:
    """Wait until a guest is ``running`` or ``stopped`` on any node, and return its status.

    An unreachable API is tried again. Raises TaskFailed and what the client raises.
    """
    until = pace.tick() + seconds
    while True:
        try:
            now = status_anywhere(api, guest)
        except (ProxmoxUnreachable, ProxmoxGone):  # it may have moved on between two requests
            if pace.tick() >= until:
                raise
            now = {}
        if now.get("status") == wanted:
            return now
        if ha.state(now) == ha.FAILED:
            raise TaskFailed(f"The HA manager reports the state 'error' for the {guest}, which is not {wanted}.")
        if pace.tick() >= until:
            raise TaskFailed(f"The {guest} is still {now.get('status')} after {seconds:.0f} s, not {wanted}.")
        pace.sleep(ha.PAUSE)


def _stopped(api: Api, guest: Guest) -> bool:
    try:
        return status_anywhere(api, guest).get("status") == "stopped"
    except ProxmoxError:
        return False  # its state is unknown; the first error is more useful
