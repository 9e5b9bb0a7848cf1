"""The next run of a schedule as a table of its guests."""

from dataclasses import dataclass, field

from nanny_ops.protocol.action import OfferedAction
from nanny_ops.protocol.rollout import PlannedRing, PlannedTarget, RolloutPlan
from nanny_ops.protocol.selection import Skipped
from nanny_ops.protocol.text.plural import at_least, counted

_LEFT_OUT = {"excluded": "Not in this schedule.", "stopped": "Not running."}


@dataclass(frozen=True, kw_only=True)
class Row:
    """What the next run does with a guest; ``protection`` is empty if nothing is installed."""

    name: str
    node: str
    turn: str
    tone: str = "plain"
    updates: str = ""
    protection: str = ""
    notes: list[str] = field(default_factory=list)
    #: The commands that the notes name.
    actions: list[OfferedAction] = field(default_factory=list)


def rows(plan: RolloutPlan | None) -> list[Row]:
    """Return the guests in their order, then those left out; none if no plan can be made, as the preview then says."""
    if plan is None:
        return []
    planned = [_planned(plan, ring, target) for ring in plan.rings for target in ring.targets]
    return [*planned, *(_left_out(item) for item in plan.skipped if item.why != "template")]


def _planned(plan: RolloutPlan, ring: PlannedRing, target: PlannedTarget) -> Row:
    if target.is_left_out:
        updates = _updates(target)
        return Row(
            name=target.name, node=target.node, turn="skipped", tone="warn", updates=updates, notes=[target.doubt]
        )
    installs = plan.request.policy.mode == "apply"
    turn = "patch" if installs else "dry run"
    if target.canary and ring is not plan.rings[-1]:
        turn += " first, as the canary"
    elif len(plan.rings) > 1:
        turn += " first" if ring is plan.rings[0] else " next"
    notes = []
    if target.held_back:
        notes.append(f"Held: {', '.join(f'{item.name} {item.version}' for item in target.held_back)}.")
    if target.reboot == "yes":
        notes.append("A reboot is expected.")
    if target.doubt:
        notes.append(target.doubt)
    protection = target.protection if installs else ""
    return Row(
        name=target.name,
        node=target.node,
        turn=turn,
        tone="busy",
        updates=_updates(target),
        protection=protection,
        notes=notes,
    )


def _updates(target: PlannedTarget) -> str:
    parts = []
    if target.packages is None:
        parts.append("Not checked yet")
    elif target.packages:
        parts.append(counted(len(target.packages), "update"))
        if security := sum(bool(package.security) for package in target.packages):
            unrated = sum(package.security is None for package in target.packages)
            parts.append(f"{at_least(security, unrated)} for security")
    if target.image_updates:
        parts.append(counted(len(target.image_updates), "image"))
    parts += [f"the application {name}" for name in target.application_updates]
    return ", ".join(parts) or "None at present"


def _left_out(item: Skipped) -> Row:
    if item.kept_by:
        return Row(
            name=item.name, node=item.node, turn="excluded or unsupported", notes=[item.reason], actions=item.actions
        )
    return Row(
        name=item.name,
        node=item.node,
        turn="skipped",
        notes=[_LEFT_OUT.get(item.why, item.reason)],
        actions=item.actions,
    )
