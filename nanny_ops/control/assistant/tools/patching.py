"""Plan patches as rollouts, and start or schedule the approved ones."""

import glob
import hashlib
import math
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, fields, replace
from datetime import UTC, datetime, timedelta, tzinfo
from typing import Any
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from msgspec import convert, to_builtins
from pydantic import Field

from nanny_ops.control.accounts import request_key
from nanny_ops.control.assistant import free_time, start_time
from nanny_ops.control.assistant.fleet_view import FleetView, Target
from nanny_ops.control.assistant.price_list import PriceList
from nanny_ops.control.assistant.target_filter import Filter, Name, Names, system_of
from nanny_ops.control.assistant.tool import UPDATES, Tool, count, extend, insufficient, join_first, listed, refs
from nanny_ops.control.assistant.tools.patched_only import is_left_alone
from nanny_ops.control.assistant.tools.updates import is_scanned, packages_of
from nanny_ops.control.fleet import missing_agent
from nanny_ops.control.patching import safeguards
from nanny_ops.control.patching.interface import FULL_UPGRADE_MANAGERS, MAX_PREVIEW_PACKAGES
from nanny_ops.control.rollouts import kind as rollout_kind
from nanny_ops.control.rollouts import plan as rollout_plan
from nanny_ops.control.rollouts import review as patch_review
from nanny_ops.control.rollouts.store.rollout_store import Progress
from nanny_ops.control.schedules import schedule_service
from nanny_ops.control.windows import node_zone, window_service
from nanny_ops.errors import Conflict, ValidationFailed
from nanny_ops.patch_scripts.distribution import script_for
from nanny_ops.protocol.assistant import Action, ActionOutcome, ToolResult
from nanny_ops.protocol.kept_by import REMARKS
from nanny_ops.protocol.logic.remedy import NO_PROTECTION
from nanny_ops.protocol.rollout import RolloutPlan, RolloutRequest, RolloutTerms
from nanny_ops.protocol.schedule import ScheduleRequest
from nanny_ops.protocol.selection import Select
from nanny_ops.protocol.window import WindowRequest

#: Names of targets and packages in the text of an action; its arguments have all.
PREVIEWED = 20
#: Warnings of the forecast in a summary; its rows have all.
WARNED = 3
#: The minimum period of a plan that ends when a schedule of its targets opens.
MIN_DURATION = timedelta(minutes=15)


class Patch(Filter):
    """Selects targets, updates and a time."""

    packages: Names = Field(default=[], description="Only this software, such as openssl")
    security_only: bool = False
    reboot: bool = Field(default=False, description="Reboot where an update requires it, except nodes")
    always_reboot: bool = Field(default=False, description="Reboot each patched target, except nodes")
    require_snapshot: bool = Field(default=False, description="Patch only what can get a snapshot first")
    careful: bool = Field(default=False, description="Has no effect: every patch has the default safeguards")
    when: Name = Field(default="now", description="now, tonight, saturday at 02:00, in 3 hours, or ISO 8601")
    window: Name | None = Field(default=None, description="A maintenance window to use instead of a time")


@dataclass
class _Proposal:
    """One plan for each cluster's guests and each team's hosts, with their targets."""

    plans: list[tuple[RolloutPlan, list[Target]]] = field(default_factory=list)
    unscanned: list[Target] = field(default_factory=list)
    left_out: list[str] = field(default_factory=list)
    #: Targets whose package manager cannot upgrade single packages.
    only_whole: set[Target] = field(default_factory=set)
    start: datetime | None = None
    #: The time from ``start`` in which patches may begin.
    length: timedelta = start_time.DURATION
    when: str = "now"


def patch_estimate(view: FleetView, args: Patch) -> ToolResult:
    """Estimate what patching would cost: time, updates, reboots, snapshots and money."""
    return _estimate(view, _propose(view, args))


def patch_targets(view: FleetView, args: Patch) -> ToolResult:
    """Propose to install pending updates, now or at a time; an operator must approve it."""
    proposal = _propose(view, args)
    actions = [action for plan, targets in proposal.plans for action in _steps(plan, targets, proposal)]
    return replace(_estimate(view, proposal), actions=[*actions, *_scans(proposal.unscanned)])


def scan_targets(view: FleetView, args: Filter) -> ToolResult:
    """Propose a dry run, which refreshes what is known about pending updates; an operator must approve it."""
    chosen = args.machines(view)
    targets = [target for target in chosen if target.is_up and target.agent]
    summary = f"A dry run would list the updates of {listed(targets)}." if targets else "No dry run is possible."
    if others := [target for target in chosen if not (target.is_up and target.agent)]:
        summary += f" Not running or without an agent: {listed(others)}."
    return ToolResult(summary=summary, subjects=refs(targets), actions=list(_scans(targets)), sources=[UPDATES])


def _propose(view: FleetView, args: Patch) -> _Proposal:
    pending = packages_of(view, args.machines(view), args.packages)
    proposal, due = _Proposal(), []
    if args.window:
        proposal.when = f"in the window {window_service.visible(view.tx, view.person, args.window).name}"
    elif args.when.lower() != "now":
        proposal.start = start_time.parse(args.when, view.now, _zone(view, list(pending)))
    for target, packages in pending.items():
        scanned, wanted = is_scanned(view, target), any(item.security or not args.security_only for item in packages)
        if is_left_alone(view, target):
            proposal.left_out.append(f"{target.ref} ({REMARKS[view.update_status[target].kept_by]})")
        elif not (target.is_up and target.agent):
            reason = _why_no_agent(view, target) if target.is_up else target.status
            proposal.left_out += [f"{target.ref} ({reason})"] if wanted or not scanned else []
        elif not scanned:
            proposal.unscanned.append(target)
        elif wanted:
            due.append(target)
    if proposal.start:
        _set_period(view, proposal, proposal.start, due)
        systems = {target: system_of(view, target).replace(" ", ":") for target in due}
        proposal.only_whole = {target for target in due if script_for([systems[target]])[0] in FULL_UPGRADE_MANAGERS}
    for targets in _groups(due):
        only = sorted({item.name for target in targets for item in pending[target]}) if args.packages else []
        _add_plan(view, proposal, _request(targets, only, args), targets)
    return proposal


def _why_no_agent(view: FleetView, target: Target) -> str:
    decision = missing_agent.awaited_decision(view.tx, target.scope, target.node)
    return str(decision).rstrip(".") or "no agent on its node"


def _set_period(view: FleetView, proposal: _Proposal, start: datetime, due: list[Target]) -> None:
    """End a plan's period before a schedule of its targets opens. Raises Conflict if that leaves none."""
    first, zone = start.astimezone(UTC), start.tzinfo
    taken = free_time.first_conflict(view, due, first, first + proposal.length) if start > view.now else None
    if taken and taken.start < first + MIN_DURATION:
        period = f"from {taken.start.astimezone(zone):%a %H:%M} to {taken.end.astimezone(zone):%a %H:%M} {zone}"
        raise Conflict(f"The schedule '{taken.schedule}' patches {taken.target} {period}. Name another time.")
    proposal.length = taken.start - first if taken else proposal.length
    proposal.when = f"from {start:%a %Y-%m-%d %H:%M} to {(first + proposal.length).astimezone(zone):%H:%M} {zone}"
    proposal.when += f" (before the schedule '{taken.schedule}')" if taken else ""


def _request(targets: Sequence[Target], only: list[str], args: Patch) -> RolloutRequest:
    # Proxmox VE supports only full upgrades of its nodes.
    whole = any(target.is_node for target in targets) and not (only or args.security_only)
    given: dict[str, Any] = {"mode": "apply", "only": only, "security_only": args.security_only, "dist_upgrade": whole}
    if args.require_snapshot:
        given["protect"] = "require-snapshot"
    reboot = "always" if args.always_reboot else "if-required" if args.reboot else "never"
    return _with_safeguards(
        policy=given if targets[0].vmid else safeguards.patch(given),  # a host has no snapshot
        reboot="never" if targets[0].is_node else reboot,
        select=to_builtins(_select(targets)),
        by_hand=not args.window and args.when.lower() == "now",
        window=args.window or "",
        team_id=targets[0].team_id,
    )


def _with_safeguards(**given: Any) -> RolloutRequest:
    request = convert(safeguards.rollout(given), RolloutRequest)
    # msgspec leaves plain defaults to the class, and the action would then show the request without them.
    return replace(request, policy=replace(request.policy))


def _add_plan(view: FleetView, proposal: _Proposal, request: RolloutRequest, targets: list[Target]) -> None:
    try:
        result = rollout_plan.make(view.tx, request.team_id, request, view.now)
    except ValidationFailed as error:
        proposal.left_out.append(f"{listed(targets)} ({str(rollout_plan.left_out_reason(error)).rstrip('.')})")
        return
    if result.skipped:  # what is refused today must not be patched later without having been shown
        proposal.left_out += [f"{item.name} ({item.reason.rstrip('.')})" for item in result.skipped]
        skipped = {(item.target, item.node) for item in result.skipped}
        targets = [target for target in targets if (target.order_target, target.node) not in skipped]
        result = rollout_plan.make(view.tx, request.team_id, replace(request, select=_select(targets)), view.now)
    progress = Progress("", request.team_id, "", "", "", "waiting")
    proposal.plans.append((rollout_plan.to_response(view.tx, progress, result, view.now), targets))


def _groups(targets: Sequence[Target]) -> Iterator[list[Target]]:
    """Yield groups that one selection can name exactly: VMIDs are unique only within a cluster."""
    groups: dict[tuple[str, str | bool], list[Target]] = defaultdict(list)
    for target in targets:
        groups[target.team_id, target.scope if target.vmid else target.is_node].append(target)
    size = patch_review.MAX_GUESTS
    for group in groups.values():
        yield from (group[start : start + size] for start in range(0, len(group), size))


def _select(targets: Sequence[Target]) -> Select:
    agents, first = sorted({target.agent.id for target in targets if target.agent}), targets[0]
    if first.vmid is None:
        return Select(kinds=["host"], agents=agents)
    # The names exclude a new guest that gets one of the VMIDs before the start.
    names, vmids = sorted({glob.escape(item.name) for item in targets}), [item.vmid or 0 for item in targets]
    select = Select(kinds=["lxc", "qemu"], vmids=vmids, names=names)
    return replace(select, clusters=[first.scope]) if first.cluster else replace(select, agents=agents)


def _zone(view: FleetView, targets: Sequence[Target]) -> tzinfo:
    """Return the time zone of most of the targets' nodes."""
    nodes = [view.nodes.get((target.scope, target.node)) for target in targets]
    zones = Counter(node.body["timezone"] for node in nodes if node and node.body.get("timezone"))
    try:
        return ZoneInfo(zones.most_common(1)[0][0]) if zones else UTC
    except (ZoneInfoNotFoundError, ValueError, OSError):
        return UTC


def _estimate(view: FleetView, proposal: _Proposal) -> ToolResult:
    unscanned = f"{listed(proposal.unscanned)} must have a dry run first."
    if proposal.plans:
        result = extend(_effort(view, proposal), unscanned if proposal.unscanned else "")
    elif proposal.unscanned:
        result = insufficient(unscanned, UPDATES)
    else:
        summary = "Nothing can be patched." if proposal.left_out else "Nothing to patch: no such update is pending."
        result = ToolResult(summary=summary, sources=[UPDATES])
    result = replace(result, subjects=[*result.subjects, *refs(proposal.unscanned)])
    return extend(result, f"Skipped: {join_first(proposal.left_out)}." if proposal.left_out else "")


def _effort(view: FleetView, proposal: _Proposal) -> ToolResult:
    planned = [item for plan, _ in proposal.plans for item in plan.targets]
    targets = [target for _, group in proposal.plans for target in group]
    figures: dict[str, Any] = {
        "minutes": math.ceil(max(plan.estimate_seconds for plan, _ in proposal.plans) / 60),
        "updates": sum(len(item.packages or []) for item in planned),
        "snapshots": sum(item.protection == "snapshot" for item in planned),
        "reboots": sum(item.reboot != "no" for item in planned),
    }
    basis = (
        "from earlier patches" if all(item.estimate_source == "history" for item in planned) else "a default estimate"
    )
    reboots = f"up to {count(figures['reboots'], 'reboot')}" if figures["reboots"] else "no reboot"
    summary = (
        f"Patching {listed(targets)} {proposal.when} takes about {count(figures['minutes'], 'minute')} ({basis}): "
        f"{count(figures['updates'], 'update')}, {count(figures['snapshots'], 'snapshot')}, {reboots}."
    )
    if any(target.is_node for target in targets):
        summary += " Nodes are not rebooted; 'nanny-ops node patch' does that after moving their guests."
    warnings = [warning for plan, _ in proposal.plans for warning in plan.warnings(brief=True).items()]
    summary += "".join(f" {join_first(names)}: {text}" for text, names in warnings[:WARNED])
    summary += f" The rows have {count(len(warnings) - WARNED, 'more warning')}." if warnings[WARNED:] else ""
    prices = PriceList(view)
    rates = [prices.compute(item, item.cores, item.memory) if item.vmid else prices.node(item) for item in targets]
    if None not in rates:
        figures["cost"] = round(sum(filter(None, rates)) * figures["minutes"] / 60, 4)
        summary += f" At catalog prices that time costs {figures['cost']:g} {prices.currency}."
    if proposal.start and figures["minutes"] * 60 > proposal.length.total_seconds():
        summary += " That does not fit into this time; select fewer targets, or name a maintenance window."
    rows = [
        {
            "name": item.name,
            "updates": len(item.packages or []),
            "seconds": item.estimate_seconds,
            "protection": item.protection,
            "warning": f"{item.protection_gap} {item.warning}".strip(),
        }
        for item in planned
    ]
    return ToolResult(
        summary=summary, figures=figures, rows=rows, subjects=refs(targets), sources=["/api/rollouts/plan"]
    )


def _steps(plan: RolloutPlan, targets: list[Target], proposal: _Proposal) -> Iterator[Action]:
    request, names = replace(plan.request, plan_hash=plan.hash), join_first(refs(targets), PREVIEWED)
    oldest = min(item.dry_run_at or "" for item in plan.targets)[:16].replace("T", " ")
    dry_run = Action(
        step_id=plan.hash,
        kind="patch_dry_run",
        target=listed(targets),
        preview=f"Dry run, done already (oldest: {oldest} UTC)",
    )
    subject = (
        join_first(request.policy.only, PREVIEWED)
        or f"all packages with {'security ' if request.policy.security_only else ''}updates"
    )
    is_bare = all(item.protection == "none" for item in plan.targets)
    warning = f"{NO_PROTECTION} " if is_bare else ""
    halt = "" if request.by_hand else "; too many failures halt the rollout"
    yield dry_run
    yield Action(
        kind="patch_apply",
        target=dry_run.target,
        preview=f"{warning}Upgrade {subject} on {names} {proposal.when}"
        + {"if-required": ", rebooting where required", "always": ", then reboot"}.get(request.reboot, ""),
        risk="medium" if targets[0].vmid and request.reboot == "never" else "high",
        requires_approval=True,
        rollback="A guest whose patch fails returns to its snapshot, if it has one." if targets[0].vmid else "None.",
        success_metric=f"Each patch ends as ok or nothing_to_do{halt}.",
        depends_on=[dry_run.step_id],
        team_id=request.team_id,
        tool="patch_targets",
        arguments={"request": to_builtins(request), "start": proposal.start and proposal.start.isoformat()}
        | {"seconds": int(proposal.length.total_seconds())}
        | ({"packages": _names(plan)} if proposal.start and not proposal.only_whole & set(targets) else {}),
    )


def _names(plan: RolloutPlan) -> list[str]:
    """Return the packages that a plan upgrades; none if an order could not name them all."""
    names = sorted({package.name for package in plan.packages() if package.old_version})
    return names if len(names) <= MAX_PREVIEW_PACKAGES else []


def _scans(targets: Sequence[Target]) -> Iterator[Action]:
    for group in _groups(targets):
        yield Action(
            kind="patch_dry_run",
            target=listed(group),
            preview=f"Dry run on {join_first(refs(group), PREVIEWED)} now; it installs nothing",
            requires_approval=True,
            success_metric="The pending updates of each target are known.",
            team_id=group[0].team_id,
            tool="scan_targets",
            arguments={"select": to_builtins(_select(group))},
        )


def _start_scan(view: FleetView, action: Action, key: str) -> ActionOutcome:
    select, policy = action.arguments["select"], {"mode": "dry-run"}
    request = _with_safeguards(name=_run_name(key), policy=policy, select=select, team_id=action.team_id, by_hand=True)
    try:
        prepared = rollout_kind.prepare(view.tx, view.person, request, view.now)
    except ValidationFailed as error:
        message = f"No dry run was started. {rollout_plan.left_out_reason(error)}"
        return ActionOutcome(step_id=action.step_id, status="failed", message=message)
    result = rollout_kind.create(view.tx, prepared, view.now, request_key.read(view.person, key, request)).id
    message = f"Started {count(len(prepared.plan.entries), 'dry run')} as {result}; ask again when they have ended."
    if skipped := [f"{item.name} ({item.reason.rstrip('.')})" for item in prepared.plan.skipped]:
        message += f" Skipped: {join_first(skipped)}."
    return ActionOutcome(step_id=action.step_id, status="done", message=message, ids=[result])


def _run_name(key: str) -> str:
    return f"assistant-{hashlib.sha256(key.encode()).hexdigest()[:10]}"


def _start_patch(view: FleetView, action: Action, key: str) -> ActionOutcome:
    name = _run_name(key)
    request = replace(convert(action.arguments["request"], RolloutRequest), name=name)
    start = datetime.fromisoformat(action.arguments["start"]) if action.arguments["start"] else None
    length = timedelta(seconds=action.arguments.get("seconds", start_time.DURATION.total_seconds()))
    if start and start + length <= view.now:
        raise Conflict("The time of this plan has passed; ask again for a new one.")
    try:
        prepared = rollout_kind.prepare(view.tx, view.person, request, view.now)
    except (Conflict, ValidationFailed):
        raise Conflict("Targets or updates have changed since this plan was made; ask again for a new one.") from None
    if start and start > view.now:
        # A schedule plans again at its start, and would install whatever is pending by then.
        only = action.arguments.get("packages") or request.policy.only
        result = _schedule(view, replace(request, policy=replace(request.policy, only=only)), start, length)
        message = f"Scheduled for {start:%a %Y-%m-%d %H:%M %Z}. See 'nanny-ops schedule show {name}'."
    else:
        if start:
            until = (start + length).isoformat()
            prepared = rollout_kind.prepare(view.tx, view.person, replace(request, plan_hash="", until=until), view.now)
            # The end is part of the hash, and only a rollout with a hash is limited to the packages of its plan.
            prepared.order.request["plan_hash"] = prepared.plan.digest()
        result = rollout_kind.create(view.tx, prepared, view.now).id
        message = f"Created the rollout. See 'nanny-ops rollout show {result}'."
        if request.by_hand:
            message = f"Started the patch. See 'nanny-ops report {result}'."
    return ActionOutcome(step_id=action.step_id, status="done", message=message, ids=[result])


def _schedule(view: FleetView, request: RolloutRequest, start: datetime, length: timedelta) -> str:
    common: dict[str, Any] = {
        "name": request.name,
        "team_id": request.team_id,
        "description": "Approved in a conversation.",
    }
    zone = node_zone.of_team(view.tx, view.person.team_for("operator", "patch", request.team_id))
    once = WindowRequest(at=start.isoformat(), time_zone=zone, duration_seconds=int(length.total_seconds()), **common)
    opening = window_service.create(view.tx, view.person, once, view.now)
    terms = {term.name: getattr(request, term.name) for term in fields(RolloutTerms)}
    return schedule_service.create(
        view.tx, view.person, ScheduleRequest(window=opening.id, **terms, **common), view.now
    ).id


TOOLS = (
    Tool(patch_estimate, "patching", "medium", "optimization"),
    Tool(patch_targets, "patching", "high", "actions", _start_patch),
    Tool(scan_targets, "patching", "high", "actions", _start_scan),
)
