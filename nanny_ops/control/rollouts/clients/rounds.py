"""Check the clients of a server before its patch, and after its patch, its reboot and its remedies.

A round is one dry run for each client. The server stays ``running`` during a round, so the gate keeps related guests
waiting, and its own order is followed up only afterwards. A round waits for nothing but its orders, which expire.
"""

from contextlib import suppress
from dataclasses import replace
from datetime import timedelta

from nanny_ops.control.agents import capability
from nanny_ops.control.agents.agent_service import is_silent
from nanny_ops.control.dependencies import addresses
from nanny_ops.control.fleet import left_alone
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.fleet.store import proxmox_store
from nanny_ops.control.gate.availability import Availability
from nanny_ops.control.orders import lifecycle
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.patch_records.spec import ClientRound, PatchSpec
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.rollouts import order as rollout_order
from nanny_ops.control.rollouts import transition, verification
from nanny_ops.control.rollouts.clients import blame
from nanny_ops.control.rollouts.repair import choice
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store import client_store, rollout_store
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.errors import Conflict, NoScriptForTarget, NotFound, ValidationFailed
from nanny_ops.protocol.dependency import MAX_CLIENTS, ClientCheck
from nanny_ops.protocol.logic import step_end
from nanny_ops.protocol.operation import OPEN
from nanny_ops.protocol.patch import PatchTerms
from nanny_ops.protocol.patch_report import PatchReport

#: How long after a round its server may still be changed without a new one.
FRESH = timedelta(minutes=15)


def begin_before(run: Run, fleet: Availability, target: Target) -> bool:
    """Have the state of a target's clients kept before it is changed; return whether it has to wait for that."""
    if target.step == "probe" or run.request.policy.mode != "apply" or not run.request.compares_services:
        return False
    places = fleet.dependencies.clients(target.place)
    if not places or _is_fresh(run, fleet, target):
        return False
    clients = [one for one in map(fleet.find, places) if one and _can_check(run, fleet, one)][:MAX_CLIENTS]
    drafts = [draft for one in clients if (draft := _draft(run, one, ClientCheck()))]
    if drafts:
        _place(run, target, drafts, [draft.id for draft in drafts])
        fleet.reserve(target.place, target.step)
    return bool(drafts)


def hold(run: Run, target: Target, order: StoredOrder | None) -> bool:
    """Go on with the rounds of a running target; return whether its own last ``order`` is to be left alone for now."""
    last = _last_round(run, target)
    if last is None:
        return False
    if last.follows != target.order_id:
        return order is not None and _has_interrupted(run, target, order) and _begin_after(run, target, last)
    checks = list(order_store.get_many(run.tx, last.orders).values())
    if any(check.status in OPEN for check in checks):
        return True
    if last.orders == last.baselines:
        transition.wait(run, target, "")
        return True
    if order is not None:
        blame.record(run, target, order, checks)
    return False


def _last_round(run: Run, target: Target) -> ClientRound | None:
    first = order_store.find(run.tx, target.orders.clients) if target.orders.clients else None
    return first.request_as(PatchSpec).client_round if first else None


def _is_fresh(run: Run, fleet: Availability, target: Target) -> bool:
    """Return whether the last round is recent, and no related guest was changed since its state was kept."""
    last = _last_round(run, target)
    if last is None or max(verification.ended_at(run, key) for key in last.orders) < run.now - FRESH:
        return False
    related = fleet.dependencies.related(target.place)
    if target.step == "patch":  # a further try begins from the state that the last one has left
        related.add(target.place)
    kept_at = verification.ended_at(run, last.baselines[0])
    return not any(
        one.place in related and one.created_at >= kept_at for one in client_store.changes(run.tx, run.order.id)
    )


def _has_interrupted(run: Run, target: Target, order: StoredOrder) -> bool:
    """Return whether an order ends a time in which the server may have been away, and leaves it able to serve."""
    is_aborted = run.progress.state == "aborting" and run.progress.is_stopped_by_person
    if order.status in OPEN or order.kind != "patch" or is_aborted:
        return False
    report = patch_store.read_report(run.tx, order.id)
    end = patch_verdict.end_of(run.tx, order)
    if report.watch is None or step_end.follows(end) is step_end.Next.CHECK:
        return False
    if step_end.is_broken(end) or (target.step == "probe" and report.watch.result == "broken"):
        return _serves_in_part(run, target, order, report)
    if target.step == "probe":
        return not run.ring.baked
    return order.spec.mode == "apply" and not step_end.changed_nothing(end)


def _serves_in_part(run: Run, target: Target, order: StoredOrder, report: PatchReport) -> bool:
    """Return whether a broken server stays as it is now, with its services and its network.

    Its clients would otherwise stay away for the sake of a function that they may not use.
    """
    if run.ring.baked or _gets_remedy(run, target, order):
        return False
    kinds = {change.kind for change in report.service_changes or () if change.lost}
    return bool(kinds) and kinds.isdisjoint({"service", "cluster", "address", "route"})


def _gets_remedy(run: Run, target: Target, order: StoredOrder) -> bool:
    if target.step == "patch" and patch_store.read_report(run.tx, order.id).remedies is not None:
        return False  # its job has tried all
    is_undo = order.request_as(PatchSpec).undo is not None
    return choice.is_possible(run, replace(target, orders=replace(target.orders, undo=order.id)) if is_undo else target)


def _begin_after(run: Run, target: Target, last: ClientRound) -> bool:
    """Order the comparisons, and return whether there are any. Only the rollout's own targets get a restart."""
    fleet = Availability(run.tx, run.progress.team_id, (), run.now)
    server = fleet.find(target.place)
    guest = proxmox_store.known_guest(run.tx, target.scope, server.guest.vmid) if server and server.guest else None
    policy = run.request.policy
    selected = {one.place for one in rollout_store.names_in_plan(run.tx, run.order.id)[0]}
    drafts = []
    for baseline in order_store.get_many(run.tx, last.baselines).values():
        client = fleet.target_of(baseline)
        if client is None or left_alone.exclusion_of(client.guest, run.now):
            continue
        check = ClientCheck(
            baseline=baseline.id,
            server_addresses=sorted(addresses.of_guest(guest.body)) if guest else [],
            may_restart=policy.restart_services and client.place in selected,
            spared=policy.restart_except,
        )
        if draft := _draft(run, client, check):
            drafts.append(draft)
    if drafts:
        _place(run, target, drafts, last.baselines)
    return bool(drafts)


def _can_check(run: Run, fleet: Availability, client: Candidate) -> bool:
    if client.agent is None or not capability.is_current(client.agent) or is_silent(client.agent, run.now):
        return False
    return not (fleet.down_reason(client) or left_alone.exclusion_of(client.guest, run.now))


def _draft(run: Run, client: Candidate, check: ClientCheck) -> StoredOrder | None:
    """Return the dry run for a client; None for one that gets no orders, such as an appliance."""
    # The rollout's own script, hooks and probes are meant for its targets.
    request = replace(run.request, policy=PatchTerms(mode="dry-run"))
    with suppress(Conflict, NoScriptForTarget, NotFound, ValidationFailed):
        draft = rollout_order.draft(run.tx, request, client, "probe", run.order.created_by, run.now)
        return draft.with_request(replace(draft.request_as(PatchSpec), client=check, probes=[], verifies=""))
    return None


def _place(run: Run, target: Target, drafts: list[StoredOrder], baselines: list[str]) -> None:
    placed = ClientRound(follows=target.order_id, orders=[draft.id for draft in drafts], baselines=baselines)
    first = drafts[0].with_request(replace(drafts[0].request_as(PatchSpec), client_round=placed))
    expires_at = run.now + timedelta(seconds=run.request.wait_seconds)
    for draft in (first, *drafts[1:]):
        lifecycle.create(run.tx, replace(draft, parent_id=run.order.id, expires_at=expires_at))
    waiting = replace(
        target, state="running", reason="The guests that depend on this server are being checked.", awaited_lock=None
    )
    transition.change(run, target, replace(waiting, orders=replace(target.orders, clients=first.id)))
