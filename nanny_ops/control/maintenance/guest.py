"""Keep the guests of a node's plan in step with each reading, and judge the gates about them."""

from collections.abc import Sequence
from dataclasses import replace

from nanny_ops.control.db.database import Tx
from nanny_ops.control.dependencies import node_storage
from nanny_ops.control.fleet import own_machine, selection
from nanny_ops.control.forecasts.forecast import Forecast, Work
from nanny_ops.control.maintenance import last_seen, own_snapshots, trial
from nanny_ops.control.maintenance import order as maintenance_order
from nanny_ops.control.maintenance import plan as maintenance_plan
from nanny_ops.control.maintenance.drain import reading_of
from nanny_ops.control.maintenance.run import MaintenanceRun
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.errors import Conflict
from nanny_ops.protocol.drain import ClusterReading, Gate, gate
from nanny_ops.protocol.maintenance import MaintenanceNode
from nanny_ops.protocol.selection import Select


def update(run: MaintenanceRun, node: MaintenanceNode, reading: ClusterReading) -> list[Gate]:
    """Update the placements of a node, and return the gates ``room`` and ``guests`` as its step needs them."""
    node.name, node.guests = reading.node, maintenance_plan.locate(node.guests, reading)
    node.changed_settings, interrupted = reading.changed_settings, run.progress.interrupted
    if node.step in ("settle", "restore"):  # the restoration is the remedy for a guest that is away or down
        cut_off_guests = _cut_off_by_return(run, node)
        return [gate("guests", cut_off_guests, "failed")] if cut_off_guests else []
    if node.step == "verify":  # an abort is the way out if a guest was stopped on purpose
        down = [] if run.progress.aborted_by else maintenance_plan.left_down(node.guests, interrupted)
        return [
            maintenance_plan.join(maintenance_plan.home_gate(node.guests, reading), maintenance_plan.running_gate(down))
        ]
    if node.step == "confirm":
        rebooting = node.patched and maintenance_order.needs_reboot(run, node)
        booting = maintenance_plan.started_by_boot(reading, interrupted) if rebooting else []
        cut_off = gate("guests", _cut_off(run, node) if rebooting else [], "failed")
        gates = [maintenance_plan.join(maintenance_plan.empty_gate(node.guests, reading, booting), cut_off)]
    else:
        gates = _place(run, node, reading)
    return [
        *gates[:-1],
        maintenance_plan.join(gates[-1], maintenance_plan.running_gate(maintenance_plan.left_down(node.guests))),
    ]


def left(tx: Tx, nodes: Sequence[MaintenanceNode]) -> list[str]:
    """Return sentences on what a maintenance has left, with the results that it has not read yet, or never will."""
    for node in nodes:
        if node.drained:
            locate(tx, node)
    return last_seen.left(tx, nodes)


def locate(tx: Tx, node: MaintenanceNode) -> None:
    """Note how the node's last drain order has left it; a pause or a halt keeps its result from being handled."""
    orders = order_store.get_many(tx, list(node.orders.values())).values()
    begun = [order for order in orders if order.kind == "drain" and order.started_at]
    if last := max(begun, key=lambda order: (order.started_at, order.created_at), default=None):
        note_result(node, last)


def note_result(node: MaintenanceNode, order: StoredOrder) -> None:
    """Note where a drain order has seen the guests of a drained node, and which settings it has left changed."""
    if not node.drained:
        return
    if reading := reading_of(order):
        node.guests, node.changed_settings = maintenance_plan.locate(node.guests, reading), reading.changed_settings
    elif order.started_at and order.spec.action == "evacuate":  # the other actions only undo
        node.changed_settings = None


def _place(run: MaintenanceRun, node: MaintenanceNode, reading: ClusterReading) -> list[Gate]:
    """Plan for the guests that run on the node; once it is drained, what was planned for the others still counts."""
    interrupted = run.progress.interrupted
    rebooting = run.request.reboot != "never"
    own = own_snapshots.choose(run, node, reading)
    placements, gates = maintenance_plan.place(reading, run.request, rebooting=rebooting, own=own)
    if not node.drained:
        node.guests, node.kept_stopped, node.notes = [], [], []
    away = [guest for guest in node.guests if guest.location != node.name]
    down = [guest for guest in maintenance_plan.left_down(node.guests, interrupted) if guest.location == node.name]
    node.guests = sorted([*away, *down, *placements], key=lambda guest: guest.vmid)
    stopped = {guest.vmid for guest in maintenance_plan.started_by_boot(reading, interrupted) if rebooting}
    node.kept_stopped = sorted(stopped.union(node.kept_stopped) - {guest.vmid for guest in node.guests})
    node.notes = [*dict.fromkeys([*node.notes, *maintenance_plan.notes(node, reading)])]
    if (
        rebooting
        and run.request.allow_quorum_loss
        and maintenance_plan.loses_quorum(reading)
        and reading.has_ha is False
    ):
        node.notes.append(maintenance_plan.QUORUM_LOSS)
    own_notes, stranded = _control_plane(run, node, reading)
    node.notes = [*dict.fromkeys([*node.notes, *own_notes, *own_snapshots.notes(run, node), *_forecast(run, node)])]
    trial.plan(run, node, reading)
    gates[-1] = maintenance_plan.join(gates[-1], gate("guests", [*stranded, *_cut_off(run, node)], "failed"))
    node.estimate_seconds = maintenance_order.remaining_seconds(run, node)
    try:
        maintenance_order.draft(run, node, "evacuate")
    except Conflict as error:
        gates[-1] = gate("guests", [error.message], "failed")
    return gates


def _cut_off(run: MaintenanceRun, node: MaintenanceNode) -> list[str]:
    """Return which running guests would lose their disks by the migration of a container, or by the reboot."""
    agent, found = maintenance_order.agent_of(run, node), []
    for guest in node.guests:
        if guest.kind == "lxc" and guest.target:
            found += node_storage.cut_off_by_restart(run.tx, agent, guest.vmid)
    if run.request.reboot != "never":
        staying = [guest.vmid for guest in node.guests if not guest.target]
        found += node_storage.cut_off_by_reboot(run.tx, agent, staying)
    return found


def _cut_off_by_return(run: MaintenanceRun, node: MaintenanceNode) -> list[str]:
    """Return which running guests would lose their disks while a container migrates back."""
    agent, found = maintenance_order.agent_of(run, node), []
    for guest in node.guests:
        if guest.kind == "lxc" and guest.running and guest.location not in ("", node.name):
            found += node_storage.cut_off_by_restart(run.tx, agent, guest.vmid)
    return found


def _forecast(run: MaintenanceRun, node: MaintenanceNode) -> list[str]:
    """Return what will not work in the patch of a plan; what the policy refuses outright has refused the plan too."""
    if not run.dry:
        return []
    team_id, wanted = run.order.team_id, Select(kinds=["host"], agents=[node.agent_id])
    hosts = selection.choose(run.tx, team_id, wanted, Select(), start_stopped=False).targets
    work = Work(replace(run.request.policy, mode="apply"), [run.now])
    forecast = Forecast(run.tx, team_id, work, hosts, run.now)
    return [warning for host in hosts for warning in forecast.of(host).warnings]


def _control_plane(run: MaintenanceRun, node: MaintenanceNode, reading: ClusterReading) -> tuple[list[str], list[str]]:
    """Return what the plan means for the control plane, and why it would not come back from the reboot."""
    agent, rebooting = maintenance_order.agent_of(run, node), run.request.reboot != "never"
    own = {guest.vmid: guest for guest in own_machine.guests(run.tx, agent.team_id, [agent.cluster_pk or agent.id])}
    notes, stranded = [own_machine.NODE] if rebooting and own_machine.is_host(agent) else [], []
    methods = {guest.vmid: guest.method for guest in node.guests}
    for guest in (guest for guest in maintenance_plan.running_here(reading) if guest.vmid in own):
        text, stays = f"The control plane runs in guest {guest.vmid}", methods.get(guest.vmid) in ("stay", "blocked")
        if stays and rebooting:
            notes.append(f"{text}, and does not answer during the reboot.")
            if not guest.onboot:
                stranded.append(f"{text}, which nothing would start after the reboot; set its option onboot.")
        elif not stays and guest.kind == "lxc":
            notes.append(
                f"{text}, and does not answer while that guest is migrated. The maintenance then continues "
                "automatically."
            )
        else:
            notes.append(f"{text}, which keeps running.")
    return notes, stranded
