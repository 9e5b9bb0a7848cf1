"""When the admin allows the maintenance of a node: not during a pause, and only in the windows of its guests."""

from datetime import datetime, timedelta
from typing import NamedTuple

from nanny_ops.control.fleet.store import proxmox_store
from nanny_ops.control.gate import interruption
from nanny_ops.control.maintenance import order as maintenance_order
from nanny_ops.control.maintenance.run import MaintenanceRun
from nanny_ops.control.pause import store as pause_store
from nanny_ops.control.rollouts import guest_window
from nanny_ops.control.windows.guest_windows import Allowance, GuestWindows
from nanny_ops.protocol.maintenance import MaintenanceNode

#: The steps that lead to a change. The others only read, or bring the guests back, which nothing stops.
CHANGING = ("check", "evacuate", "patch", "reboot")


class Obstacle(NamedTuple):
    """Why the next step may not begin, and from when it may if the maintenance waits for that."""

    reason: str
    until: datetime | None = None


def obstacle(run: MaintenanceRun, node: MaintenanceNode) -> Obstacle | None:
    """Return what keeps a node's next change from beginning now. Raises NotFound."""
    if pause := pause_store.of_team(run.tx, run.order.team_id, run.now):
        return Obstacle(pause.text)
    kept = _allowances(run, node)
    if not kept:
        return None
    waits = run.schedule_id and run.until is not None and not node.drained
    needs = timedelta(seconds=maintenance_order.remaining_seconds(run, node))
    turn = guest_window.turn(kept, run.now, run.until - needs if waits and run.until else run.now, needs)
    if turn.start == run.now:
        return None
    return Obstacle(turn.reason if run.schedule_id else f"{turn.reason} {interruption.HOW_TO_OVERRIDE}", turn.start)


def _allowances(run: MaintenanceRun, node: MaintenanceNode) -> list[Allowance]:
    """Return the windows of the running guests that migrate, or that go down with the node."""
    windows = GuestWindows.of_team(run.tx, run.order.team_id)
    if not windows or run.request.policy.emergency.strip():
        return []
    agent, may_reboot = maintenance_order.agent_of(run, node), maintenance_order.needs_reboot(run, node)
    affected = [one for one in node.guests if one.running and (one.target or (one.method == "stay" and may_reboot))]
    return windows.among(proxmox_store.known_guest(run.tx, agent.cluster_pk or agent.id, one.vmid) for one in affected)
