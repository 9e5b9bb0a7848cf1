"""Keep the guests of a node's plan in step with each reading, and judge the gates about them."""

from nanny_ops.control.services import maintenance_order as orders
from nanny_ops.control.services import maintenance_plan as plan
from nanny_ops.control.services.maintenance_run import MaintenanceRun
from nanny_ops.errors import Conflict
from nanny_ops.protocol.drain import ClusterReading, Gate, gate
from nanny_ops.protocol.maintenance import MaintenanceNode


def update(run: MaintenanceRun, node: MaintenanceNode, reading: ClusterReading) -> list[Gate]:
    """Update the placements of a node, and return the gates ``room`` and ``guests`` as its step needs them."""
    node.name, node.guests = reading.node, plan.locate(node.guests, reading)
    interrupted = run.progress.interrupted
    if node.step in ("settle", "restore"):  # the restoration is the remedy for a guest that is away or down
        return []
    if node.step == "verify":  # an abort is the way out if a guest was stopped on purpose
        down = [] if run.progress.aborted_by else plan.left_down(node.guests, interrupted)
        return [plan.join(plan.home_gate(node.guests, reading), plan.running_gate(down))]
    if node.step == "confirm":
        rebooting = node.patched and orders.needs_reboot(run, node)
        gates = [plan.empty_gate(node.guests, reading, plan.started_by_boot(reading, interrupted) if rebooting else [])]
    else:
        gates = _place(run, node, reading)
    return [*gates[:-1], plan.join(gates[-1], plan.running_gate(plan.left_down(node.guests)))]


def _place(run: MaintenanceRun, node: MaintenanceNode, reading: ClusterReading) -> list[Gate]:
    """Plan for the guests that run on the node; once it is drained, what was planned for the others still counts."""
    outdated, interrupted = orders.is_outdated(run, node), run.progress.interrupted
    rebooting = run.request.reboot != "never"
    placements, gates = plan.place(reading, run.request, outdated=outdated, rebooting=rebooting)
    if not node.drained:
        node.guests, node.kept_stopped, node.notes = [], [], []
    away = [guest for guest in node.guests if guest.location != node.name]
    down = [guest for guest in plan.left_down(node.guests, interrupted) if guest.location == node.name]
    node.guests = sorted([*away, *down, *placements], key=lambda guest: guest.vmid)
    stopped = {guest.vmid for guest in plan.started_by_boot(reading, interrupted) if rebooting}
    node.kept_stopped = sorted(stopped.union(node.kept_stopped) - {guest.vmid for guest in node.guests})
    node.notes = [*dict.fromkeys([*node.notes, *([plan.OUTDATED] if outdated else plan.notes(node, reading))])]
    node.estimate_seconds = orders.remaining_seconds(run, node)
    try:
        orders.draft(run, node, "evacuate")
    except Conflict as error:
        gates[-1] = gate("guests", [error.message], "failed")
    return gates
