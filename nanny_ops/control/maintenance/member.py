"""The gate ``members``: a maintenance takes no member of a service down while another one is down.

These count as down: a container while it moves, the node itself, and during its reboot the guests that stay.
"""

from collections.abc import Iterator, Sequence

from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.fleet.store.patch_status_store import host_key
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.gate.availability import Availability
from nanny_ops.control.gate.rules import Answer, Obstacle
from nanny_ops.control.maintenance import order as maintenance_order
from nanny_ops.control.maintenance import store as maintenance_store
from nanny_ops.control.maintenance.run import MaintenanceRun
from nanny_ops.protocol.drain import Gate, gate
from nanny_ops.protocol.maintenance import GuestPlacement, MaintenanceNode

OR_IGNORE = "move one to another node, or use --ignore-services"


def evaluate_gate(run: MaintenanceRun, node: MaintenanceNode) -> Gate:
    """Return the gate for the changes that follow a node's current step. Raises NotFound."""
    found = list(_obstacles(run, node))
    failed = any(item.answer is Answer.LEAVE_OUT for item in found)
    return gate("members", [*dict.fromkeys(item.reason for item in found)], "failed" if failed else "waiting")


def busy_reason(run: MaintenanceRun, node: MaintenanceNode) -> str:
    """Return which service another order is working on; this condition is temporary. Raises NotFound."""
    return next((item.reason for item in _obstacles(run, node) if item.answer is Answer.WAIT), "")


def _obstacles(run: MaintenanceRun, node: MaintenanceNode) -> Iterator[Obstacle]:
    if run.request.ignore_services or run.progress.aborted_by or node.step == "verify":
        return
    agent, fleet = maintenance_order.agent_of(run, node), _read_fleet(run)
    scope = agent.cluster_pk or agent.id

    def find(guests: Sequence[GuestPlacement]) -> list[Candidate]:
        return [found for guest in guests if (found := fleet.find(_place(scope, guest)))]

    staying = [guest for guest in node.guests if guest.method == "stay"]
    containers = [guest for guest in node.guests if guest.kind == "lxc" and guest.method in ("restart", "ha")]
    first_started: list[TargetId] = []
    if node.step in ("settle", "restore"):
        down = find([guest for guest in containers if guest.location != node.name])
        first_started = [_place(scope, guest) for guest in staying if guest.vmid in run.progress.interrupted]
    else:
        host = fleet.find(TargetId(scope, host_key(agent.id)))
        rebooted = [*filter(None, [host]), *find(staying if maintenance_order.needs_reboot(run, node) else [])]
        leaving = [guest for guest in containers if guest.location == node.name]
        if both := fleet.find_service_pair(rebooted):
            yield Obstacle(Answer.LEAVE_OUT, f"The reboot would stop both {both}; {OR_IGNORE}.")
        down = [*rebooted, *find(leaving)]
    for machine in down:
        if objection := next(fleet.service_objections(machine, first_started), None):
            yield Obstacle(objection.answer("unattended"), objection.reason)


def _read_fleet(run: MaintenanceRun) -> Availability:
    """Count only what other maintenance runs take down; by whole clusters, two of them would wait for each other."""
    team_id = run.order.team_id
    fleet = Availability(run.tx, team_id, run.request.service_tags, run.now, counting="begun", maintenances=False)
    for other in maintenance_store.open_of_team(run.tx, team_id):
        if other.id == run.order.id or not (progress := maintenance_store.progress_of(other)).scope:
            continue
        for node in (node for node in progress.nodes if node.drained):
            down = [guest for guest in node.guests if guest.kind == "lxc" or guest.method == "stay"]
            for place in TargetId(progress.scope, host_key(node.agent_id)), *(_place(progress.scope, g) for g in down):
                fleet.reserve(place, "drain")
    return fleet


def _place(scope: str, guest: GuestPlacement) -> TargetId:
    return TargetId(scope, f"{guest.kind}:{guest.vmid}")
