"""The order for each step of a maintenance, and how long the steps are expected to take."""

from dataclasses import replace
from datetime import datetime, timedelta
from typing import Literal

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.failures import failure_history, repair_check
from nanny_ops.control.fleet.patch_status import place_of
from nanny_ops.control.forecasts import estimate
from nanny_ops.control.maintenance import store as maintenance_store
from nanny_ops.control.maintenance.run import MaintenanceRun
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.errors import NotFound
from nanny_ops.protocol.drain import DrainSpec, GuestMove
from nanny_ops.protocol.maintenance import MaintenanceNode, NodeStep
from nanny_ops.protocol.operation import Kind
from nanny_ops.protocol.patch import PatchRequest
from nanny_ops.protocol.probe import MAX_PROBES, Probe
from nanny_ops.protocol.reboot import RebootRequest

#: Without history a migration is expected to take these seconds, plus its bytes at the rate of a 1 Gbit/s link.
MIGRATION_SECONDS, BYTES_PER_SECOND = 30, 100_000_000
#: Seconds for all gates of a node.
GATE_SECONDS = 60
#: A step, or the part of the restoration that waits for no gate: the start of stopped guests and the end of noout.
Task = NodeStep | Literal["start"]


def agent_of(run: MaintenanceRun, node: MaintenanceNode) -> Agent:
    """Return a node's agent. Raises NotFound."""
    agent = agent_store.get(run.tx, node.agent_id, [run.order.team_id])
    if agent is None:
        raise NotFound(f"The agent of {node.name} is no longer in this team.")
    return agent


def draft(run: MaintenanceRun, node: MaintenanceNode, step: Task) -> StoredOrder:
    """Return the order of a step, not yet stored. Raises Conflict, NotFound, ValidationFailed, NoScriptForTarget."""
    parent = run.order
    owner = Person(id=parent.created_by, email="", name="", is_admin=False, roles={parent.team_id: "operator"})
    kind, request = _request(run, node, step)
    agent = agent_of(run, node)
    child = order_service.draft_step(run.tx, owner, kind, agent, request, run.now)
    if step == "scan":  # it also looks whether a broken node has been repaired
        own = failure_history.at(run.tx, place_of(agent))
        child = child.with_request(repair_check.with_probes(run.tx, own, child.request_as(PatchSpec), agent))
    guard: dict[str, bool] = {}
    if step == "reboot":  # the node counts the votes once more
        guard = {"keep_quorum": True, "allow_quorum_loss": run.request.allow_quorum_loss, "after_patch": True}
        if run.request.kernel_trial:
            guard["kernel_trial"] = True
    return replace(child, parent_id=parent.id, request={**child.request, **guard})


def needs_reboot(run: MaintenanceRun, node: MaintenanceNode) -> bool:
    """Return whether a reboot is still to come; if the script reports unknown, a drained node gets one."""
    rule = run.request.reboot
    if node.boot_problem:
        return False
    return not node.rebooted and (rule == "always" or (rule == "if-required" and node.reboot_required is not False))


def remaining_seconds(run: MaintenanceRun, node: MaintenanceNode) -> int:
    """Estimate the time from a node's current step until its guests are back. Raises NotFound."""
    agent, team_id = agent_of(run, node), run.order.team_id
    place = place_of(agent)
    estimates = estimate.load(run.tx, team_id, "apply", run.now, agent.id)
    one_way = maintenance_store.migration_seconds(run.tx, team_id, agent.id)
    if one_way is None:
        moved = [guest for guest in node.guests if guest.target]
        one_way = sum(MIGRATION_SECONDS + guest.transfer_bytes // BYTES_PER_SECOND for guest in moved)
    seconds = one_way if node.step in ("patch", "reboot") else 2 * one_way + GATE_SECONDS
    if not node.patched:
        seconds += estimates.patch(place) + run.request.policy.bake_seconds
    return seconds + (0 if run.request.reboot == "never" else estimates.reboot(place))


def latest_start(run: MaintenanceRun, node: MaintenanceNode) -> datetime | None:
    """Return until when the current step may begin; None if at any time. Raises NotFound."""
    if run.until is None or run.dry or node.step not in ("check", "evacuate", "patch", "reboot"):
        return None if node.drained else run.until
    return run.until - timedelta(seconds=remaining_seconds(run, node))


def _probes(run: MaintenanceRun) -> list[Probe]:
    """Return the probes of a node's patch, with the health check, without which a patch saves no packages."""
    policy = run.request.policy
    can_save = not policy.script_id  # an own script saves nothing
    if can_save and policy.save_packages and not policy.saves_packages and len(policy.probes) < MAX_PROBES:
        return [*policy.probes, Probe(kind="services")]
    return policy.probes


def _request(run: MaintenanceRun, node: MaintenanceNode, step: Task) -> tuple[Kind, object]:
    request = run.request
    patch = PatchRequest(**vars(request.policy), agent_id=node.agent_id)
    check = DrainSpec(action="check", maintenance_id=run.order.id, guests=[guest.vmid for guest in node.guests])
    moving = replace(check, parallel=request.parallel, timeout_seconds=request.migration_timeout_seconds)
    match step:
        case "scan":
            return "patch", replace(patch, mode="dry-run", hooks=[], probes=[], bake_seconds=0, repair=False)
        case "patch":
            return "patch", replace(patch, mode="apply", probes=_probes(run))
        case "reboot":
            seconds = request.reboot_timeout_seconds
            return "reboot", RebootRequest(agent_id=node.agent_id, reason="Node maintenance", timeout_seconds=seconds)
        case "evacuate":
            methods = ("live", "restart", "ha")
            here = [guest for guest in node.guests if guest.location == node.name]
            return "drain", replace(
                moving,
                action="evacuate",
                guests=sorted({*check.guests, *node.kept_stopped}),
                moves=[GuestMove(vmid=guest.vmid, target=guest.target) for guest in here if guest.method in methods],
                staying=[guest.vmid for guest in here if guest.method == "stay"],
                stopped=node.kept_stopped,
            )
        case "start":
            start = replace(moving, action="start", guests=run.progress.interrupted)
            return "drain", replace(start, without_reboot=not (node.rebooted or node.step == "reboot"))
        case "restore":
            return "drain", replace(moving, action="restore", guests=run.progress.interrupted)
    if request.reboot == "never" or step in ("settle", "verify"):
        return "drain", replace(check, without_reboot=True)
    return "drain", replace(check, kernel_trial=run.request.kernel_trial)
