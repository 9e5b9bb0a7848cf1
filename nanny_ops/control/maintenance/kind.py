"""Node maintenance: start, pause, resume, abort and show. Its steps are in ``maintenance_step``."""

import uuid
from dataclasses import asdict, replace
from datetime import datetime, timedelta
from typing import Any

from nanny_ops.control.accounts import audit, request_key
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.maintenance import allowed_time, guest, last_seen, member, step, trial
from nanny_ops.control.maintenance import order as maintenance_order
from nanny_ops.control.maintenance import store as maintenance_store
from nanny_ops.control.maintenance.run import MaintenanceRun
from nanny_ops.control.orders import lifecycle, order_service, parent
from nanny_ops.control.orders.parent import ParentKind
from nanny_ops.control.orders.store import order_store, wakeup_store
from nanny_ops.control.orders.store.lease_store import NOT_STARTED
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching import safeguards
from nanny_ops.control.pause import switch
from nanny_ops.errors import Conflict, NotFound, ValidationFailed
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.maintenance import (
    MAX_NODES,
    Maintenance,
    MaintenanceAction,
    MaintenanceNode,
    MaintenanceRequest,
)
from nanny_ops.protocol.operation import OPEN, Outcome, Status
from nanny_ops.protocol.text.clock import stamp, stamp_optional

ACTIONS: dict[str, list[MaintenanceAction]] = {
    "running": ["pause", "abort"],
    "paused": ["resume", "abort"],
    "halted": ["resume", "abort"],
    "aborting": ["abort"],
}
#: The state that an action leads to; repeating it there changes nothing.
REACHED = {"pause": "paused", "resume": "running", "abort": "aborted"}
MAX_AGENTS = 100_000


class MaintenanceKind(ParentKind[MaintenanceRequest, Maintenance]):
    """The parent of the drain, patch and reboot orders of some nodes."""

    name = "maintenance"
    noun = "maintenance"
    request, response = MaintenanceRequest, Maintenance
    placed_by = "POST /api/maintenances or 'nanny-ops node patch run'"

    def with_safeguards(self, given: Any) -> Any:
        """Add the health check and the other defaults of a node's patch."""
        return safeguards.maintenance(given) if isinstance(given, dict) else given

    def advance(self, tx: Tx, order: StoredOrder, now: datetime) -> datetime | None:
        """Handle the result of the current step and order the next one."""
        run = MaintenanceRun(tx, order, now)
        next_at = step.advance(run)
        run.save()
        return next_at

    def admit(self, tx: Tx, parent: StoredOrder, child: StoredOrder, now: datetime) -> str:
        """Hold a change back while another order works on its guests or cluster, or a member of a service is down."""
        run = MaintenanceRun(tx, parent, now)
        node = run.node
        if node is not None and node.step in step.GUARDS and (found := allowed_time.obstacle(run, node)):
            return found.reason
        if node is None or not node.drained or child.spec.action in ("check", "start"):
            return ""
        moved = [placement.vmid for placement in node.guests if child.kind == "drain"]
        other = maintenance_store.conflicting_order(tx, run.progress.scope, moved, now)
        if other:
            return f"The task {other} is still running in this cluster."
        return member.evaluate_gate(run, node).reason

    def stop(self, tx: Tx, order: StoredOrder, now: datetime) -> StoredOrder:
        """Abort, so that cancelling the order migrates all guests back. Raises Conflict."""
        return _act(MaintenanceRun(tx, order, now), "abort", "a cancellation")

    def title(self, order: StoredOrder) -> str:
        """Return the names of the nodes."""
        return ", ".join(node.name for node in maintenance_store.progress_of(order).nodes)

    def describe(self, order: StoredOrder) -> dict[str, Any]:
        """Return the nodes, the mode and the reason for an emergency."""
        policy = order.request_as(MaintenanceRequest).policy
        nodes = " ".join(node.name for node in maintenance_store.progress_of(order).nodes)
        return {"nodes": nodes, "mode": policy.mode, **({"emergency": policy.emergency} if policy.emergency else {})}

    def to_response(self, order: StoredOrder) -> Maintenance:
        """Return a maintenance with its nodes."""
        progress = maintenance_store.progress_of(order)
        return Maintenance(
            id=order.id,
            team_id=order.team_id,
            state=progress.state,
            status=order.status,
            outcome=order.outcome,
            reason=order.reason,
            request=order.request_as(MaintenanceRequest),
            schedule_id=order.request_as(maintenance_store.Origin).schedule_id,
            nodes=progress.nodes,
            actions=ACTIONS.get(progress.state, []),
            created_by=order.created_by,
            created_at=stamp(order.created_at),
            finished_at=stamp_optional(order.finished_at),
        )

    def to_detail(self, tx: Tx, order: StoredOrder, now: datetime) -> Maintenance:
        """Return a maintenance; after a halt, which an admin mends by hand, with the guests' later moves."""
        del now
        found = self.to_response(order)
        if found.state != "halted":
            return found
        return replace(found, nodes=last_seen.with_moves(tx, found.nodes))


KIND = MaintenanceKind()


def place(tx: Tx, person: Person, request: MaintenanceRequest, key: str, now: datetime) -> tuple[StoredOrder, bool]:
    """Start a maintenance unless the same key has; return it, and whether it is new. Raises as :func:`start`."""
    idempotency = request_key.read(person, key, request)
    if (earlier := order_service.find_repeated(tx, KIND.name, idempotency, now)) is not None:
        return order_service.get(tx, person, earlier.id), False
    started = start(tx, person, request, now)
    return lifecycle.change(tx, started, request_key=idempotency.name, request_digest=idempotency.digest), True


def start(
    tx: Tx,
    person: Person,
    request: MaintenanceRequest,
    now: datetime,
    *,
    schedule_id: str = "",
    not_after: datetime | None = None,
    occurrence: int | None = None,
) -> StoredOrder:
    """Start a maintenance. Raises Forbidden, NotFound, Conflict, ValidationFailed, NoScriptForTarget."""
    found = _find_agents(tx, person, request)
    request = replace(request, team_id=found[0].team_id, until=stamp(not_after) if not_after else _until(request, now))
    nodes = [MaintenanceNode(name=agent.hostname.partition(".")[0], agent_id=agent.id) for agent in found]
    order = replace(
        KIND.build(request.team_id, {**asdict(request), "schedule_id": schedule_id}, person.id, now),
        status=Status.RUNNING.value,
        started_at=now,
        result=maintenance_store.to_result(maintenance_store.Progress(nodes=_skipped_first(tx, nodes, schedule_id))),
    )
    # If the database goes back in time within the window, the same ID makes the same steps, which agents have run.
    key = f"{KIND.name}-{uuid.uuid5(uuid.NAMESPACE_URL, f'{schedule_id}/{occurrence}')}"
    if occurrence is not None and order_store.find(tx, key) is None:
        order = replace(order, id=key)
    run = MaintenanceRun(tx, order, now)
    _check(run)
    lifecycle.create(tx, order)
    run.emit("created")
    wakeup_store.add(tx, order, now)
    return order


def act(
    tx: Tx, person: Person, key: str, action: MaintenanceAction, now: datetime, *, force: bool = False
) -> StoredOrder:
    """Pause, resume or abort; with ``force`` an abort undoes nothing. Raises NotFound, Forbidden, Conflict."""
    order = order_service.get(tx, person, key, KIND.name)
    KIND.authorize(person, order.team_id)
    return _act(MaintenanceRun(tx, order, now), action, person.email, force=force)


def state(tx: Tx, maintenance_id: str) -> str:
    """Return the state of a maintenance; one that retention has deleted counts as completed."""
    found = order_store.find(tx, maintenance_id)
    return "completed" if found is None else maintenance_store.progress_of(found).state


def set_deadline(tx: Tx, maintenance_id: str, not_after: datetime, now: datetime) -> None:
    """Replace the time limit of an open maintenance, as when its schedule is paused or its next window opens."""
    found = order_store.find(tx, maintenance_id)
    locked = None if found is None else order_store.get(tx, found.id, KIND.name, [found.team_id])
    if locked is None or locked.status not in OPEN or locked.request_as(MaintenanceRequest).until == stamp(not_after):
        return
    run = MaintenanceRun(tx, lifecycle.change(tx, locked, request={**locked.request, "until": stamp(not_after)}), now)
    run.progress.overrun &= not_after <= now
    if (child := run.child()) is not None and child.status in NOT_STARTED:
        run.withdraw_child("The time limit of its maintenance was changed.")
        step.rewind(run)
    wakeup_store.add(tx, run.save(), now)


def abort_scheduled(tx: Tx, schedule_id: str, now: datetime) -> None:
    """Abort the open maintenance of a schedule, if it has one."""
    last = maintenance_store.last_of_schedule(tx, schedule_id)
    locked = None if last is None else order_store.get(tx, last.id, KIND.name, [last.team_id])
    if locked is not None and locked.status in OPEN:
        _act(MaintenanceRun(tx, locked, now), "abort", "its schedule")


def _act(run: MaintenanceRun, action: MaintenanceAction, actor: str, *, force: bool = False) -> StoredOrder:
    before = run.progress.state
    if before == REACHED[action] or (before == "aborting" and action == "abort" and not force):
        return run.order
    if action not in ACTIONS.get(before, []):
        raise Conflict(f"The maintenance is {before}; you cannot {action} it.", state=before)
    if action == "pause":
        run.withdraw_child("The maintenance was paused.")
        run.set_state("paused", "paused", f"Paused by {actor}.")
    elif action == "resume":
        step.rewind(run)
        run.set_state("aborting" if run.progress.aborted_by else "running", "resumed", f"Resumed by {actor}.")
    else:
        _abort(run, actor, force=force)
    audit.note(run.tx, f"maintenance.{action}", run.order.id, run.now, run.order.team_id, force=force)
    wakeup_store.add(run.tx, run.order, run.now)
    return run.save()


def _abort(run: MaintenanceRun, actor: str, *, force: bool) -> None:
    run.withdraw_child("The maintenance was aborted.")
    run.progress.aborted_by, node = actor, run.node
    if force and node is not None and node.drained:
        left = guest.left(run.tx, [node])
        node.reason = "The maintenance was aborted by force."
        later = (
            f"The next maintenance of {node.name} restores any setting that is still changed, but does not migrate "
            "guests back."
        )
        run.end(Outcome.CANCELLED, " ".join([f"Aborted by {actor}; no change was undone.", *left, later]))
    else:
        step.rewind(run)
        run.set_state("aborting", "aborting", f"Aborted by {actor}; a running step ends first.")


def _find_agents(tx: Tx, person: Person, request: MaintenanceRequest) -> list[Agent]:
    """Return the agents of the named nodes, each once."""
    if not 1 <= len(request.nodes) <= MAX_NODES:
        raise ValidationFailed(f"nodes: name 1 to {MAX_NODES} nodes.", field="nodes")
    named = request.team_id
    teams = [person.team_for("operator", "patch", named)] if named else person.teams_for("operator", "patch")
    known: dict[str, list[Agent]] = {}
    for agent in agent_store.page(tx, teams, MAX_AGENTS, 0)[0]:
        host = agent.hostname.lower()
        for name in {agent.id, host, host.partition(".")[0]} if agent.status != "revoked" else ():
            known.setdefault(name, []).append(agent)
    found: dict[str, Agent] = {}
    for name in request.nodes:
        if not (fitting := known.get(name.strip().lower())):
            raise NotFound(Advice.of(f"There is no node {name[:64]!r} with an agent; see ", Action.LIST_AGENTS(), "."))
        if len(fitting) > 1:
            ids = ", ".join(agent.id for agent in fitting[:5])
            raise ValidationFailed(f"nodes: several agents are called {name!r}; use one of {ids}.", field="nodes")
        found[fitting[0].id] = fitting[0]
    if len({agent.team_id for agent in found.values()}) > 1:
        raise ValidationFailed("nodes: they are in different teams; start one maintenance for each.", field="nodes")
    return list(found.values())


def _until(request: MaintenanceRequest, now: datetime) -> str:
    return request.until and stamp(order_service.parse_expiry(request.until, now, timedelta(0), "until"))


def _skipped_first(tx: Tx, nodes: list[MaintenanceNode], schedule_id: str) -> list[MaintenanceNode]:
    """Put the nodes first that the schedule's last run left out, so that a short window starves none."""
    last = maintenance_store.last_of_schedule(tx, schedule_id) if schedule_id else None
    earlier = maintenance_store.progress_of(last).nodes if last is not None else []
    rank = {node.agent_id: (node.state == "done", position) for position, node in enumerate(earlier)}
    return sorted(nodes, key=lambda node: rank.get(node.agent_id, (False, 0)))


def _check(run: MaintenanceRun) -> None:
    """Run the checks of later steps now, before any guest has moved."""
    if run.request.policy.expires_at:
        raise ValidationFailed("policy.expires_at: use 'until' for a maintenance.", field="policy.expires_at")
    if not all(pattern.isprintable() for pattern in run.request.service_tags):
        raise ValidationFailed("service_tags: use printable characters only.", field="service_tags")
    trial.require_reboot(run.request, run.request.reboot)
    if not run.request.policy.emergency.isprintable():
        raise ValidationFailed("policy.emergency: use printable characters only.", field="policy.emergency")
    if not run.dry:
        switch.require_none(run.tx, run.order.team_id, run.now)
        _require_no_other(run)
    for node in run.progress.nodes:
        maintenance_order.draft(run, node, "plan")
        maintenance_order.draft(run, node, "scan")
        maintenance_order.draft(run, node, "patch")
        if run.request.reboot != "never":
            maintenance_order.draft(run, node, "reboot")


def _require_no_other(run: MaintenanceRun) -> None:
    parent.lock(run.tx, run.order.team_id)
    wanted = {node.agent_id for node in run.progress.nodes}
    for other in maintenance_store.open_of_team(run.tx, run.order.team_id):
        progress = maintenance_store.progress_of(other)
        shared = [node.name for node in progress.nodes if node.agent_id in wanted]
        if shared and other.request_as(MaintenanceRequest).policy.mode == "apply":
            raise Conflict(
                f"{shared[0]} is part of {other.id}, which is {progress.state}; let it end or abort it.", id=other.id
            )
