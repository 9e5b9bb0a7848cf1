"""Propose reboots, and place the approved ones."""

from nanny_ops.control.assistant.fleet_view import FleetView
from nanny_ops.control.assistant.target_filter import Filter
from nanny_ops.control.assistant.tool import GUESTS, Tool, listed, refs
from nanny_ops.control.orders import order_service
from nanny_ops.errors import Conflict, ValidationFailed
from nanny_ops.protocol.assistant import Action, ActionOutcome, ToolResult
from nanny_ops.protocol.reboot import RebootRequest

#: These reboots run at once, without a rollout's checks of services.
MAX_REBOOTS = 10


def reboot_targets(view: FleetView, args: Filter) -> ToolResult:
    """Propose to reboot a few guests, or hosts that are not nodes, now; an operator must approve it."""
    chosen = args.machines(view)
    targets = [target for target in chosen if target.is_up and target.agent and not target.is_node]
    if len(targets) > MAX_REBOOTS:
        raise ValidationFailed(f"{listed(targets)} would reboot at once. Name at most {MAX_REBOOTS}, or use a rollout.")
    summary = f"{listed(targets)} would be unavailable during the reboot." if targets else "No reboot is proposed."
    if nodes := [target for target in chosen if target.is_node]:
        summary += f" For {listed(nodes)} use 'nanny-ops node patch', which moves the guests away first."
    if others := [target for target in chosen if not target.is_node and target not in targets]:
        summary += f" Not running or without an agent: {listed(others)}."
    actions = [
        Action(
            kind="reboot",
            target=target.ref,
            preview=f"Reboot {target.name} ({target.order_target} on {target.node}) now",
            risk="high",
            requires_approval=True,
            rollback="None.",
            success_metric="It runs again.",
            team_id=target.team_id,
            tool="reboot_targets",
            arguments={"id": target.id, "name": target.name},
        )
        for target in targets
    ]
    return ToolResult(summary=summary, subjects=refs(chosen), actions=actions, sources=[GUESTS])


def _place(view: FleetView, action: Action, key: str) -> ActionOutcome:
    target = next((item for item in view.targets if {"id": item.id, "name": item.name} == action.arguments), None)
    if target is None or target.agent is None or not target.is_up:
        raise Conflict(f"{action.target} has changed since this plan was made; ask again for a new one.")
    request = RebootRequest(agent_id=target.agent.id, vmid=target.vmid or "", reason="Approved in a conversation.")
    placed, _ = order_service.place(view.tx, view.person, "reboot", request, key, view.now)
    message = f"Requested the reboot of {target.ref} as {placed.id}."
    return ActionOutcome(step_id=action.step_id, status="done", message=message, ids=[placed.id])


TOOLS = (Tool(reboot_targets, "patching", "high", "actions", _place),)
