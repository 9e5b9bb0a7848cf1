"""Investigations that start automatically: on a schedule, and after a patch that has broken its target."""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from functools import lru_cache

import structlog

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.agents import capability
from nanny_ops.control.agents.agent_service import is_silent
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures import searches
from nanny_ops.control.fleet import selection
from nanny_ops.control.fleet.store.patch_status_store import MAX_KEYS_PER_QUERY
from nanny_ops.control.gate import store as gate_store
from nanny_ops.control.investigations import kind as investigation_kind
from nanny_ops.control.investigations import store as investigation_store
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.settings import Settings
from nanny_ops.control.update_status import status_update
from nanny_ops.errors import NannyError
from nanny_ops.protocol.investigation import MAX_ISSUE, InvestigationRequest
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.selection import Select
from nanny_ops.protocol.text.clock import EPOCH, TICK

log = structlog.get_logger()
#: What such investigations have as ``created_by``.
SCHEDULE, FAILED_PATCH = "schedule", "failed-patch"
ROUTINE_QUESTION = "Scheduled check: is anything wrong?"
#: How long after a patch an investigation is attempted; a guest may be reported as stopped after a rollback.
PATCH_PERIOD = timedelta(minutes=10)


@dataclass(frozen=True)
class Trigger:
    """An investigation that is due; its ``key`` keeps two control planes from both placing it."""

    created_by: str
    team_id: str
    key: str
    request: InvestigationRequest


def request_for(agent_id: str, target: str, issue: str) -> InvestigationRequest:
    """Return a request for a target such as ``host`` or ``lxc:101``."""
    vmid = target_key.parse(target).in_request
    return InvestigationRequest(agent_id=agent_id, vmid=vmid, issue=issue[:MAX_ISSUE])


def author(name: str, team_id: str) -> Person:
    """Return the rights with which an automatic investigation is placed."""
    return Person(name, name, name, is_admin=False, roles={team_id: "operator"})


def open_investigations(tx: Tx, agent_id: str) -> list[StoredOrder]:
    """Return the investigations of an agent that have not ended, without the parts of others."""
    found = [order for order in order_store.open_of(tx, agent_id) if order.kind == "investigation"]
    return [order for order in found if not investigation_kind.spec_of(order).is_part]


def after_patches(tx: Tx, now: datetime) -> Iterator[Trigger]:
    """Yield an investigation for each recent patch that has broken its target, unless it has one already.

    A guest that was restored shows nothing of the cause, so a standing flaw would pass for it. After a failed
    rollback, so would what that has left, such as a stopped guest; the reason of the patch says what to do.
    """
    for patch in investigation_store.degraded_since(tx, now - PATCH_PERIOD):
        if patch.outcome == Outcome.ROLLBACK_FAILED and patch_verdict.end_of(tx, patch) is not StepEnd.LOSS_STAYS:
            continue
        # A test of a bisection brings the failure back on purpose.
        if _is_left_to_rollback(tx, patch) or (patch.parent_id and searches.is_search(tx, patch.parent_id)):
            continue
        if any(one.kind == "rollback" for one in shutdowns(tx, patch, patch.finished_at or now)):
            continue
        verdict, agent = patch_verdict.of(patch), agent_store.find(tx, patch.agent_id)
        done = investigation_store.targets_since(tx, patch.team_id, FAILED_PATCH, (patch.finished_at or EPOCH) - TICK)
        if verdict.breakage and agent and capability.is_current(agent) and (agent.id, patch.target) not in done:
            issue = f"After {patch.id}: {verdict.as_text()}"
            request = replace(request_for(agent.id, patch.target, issue), priority="high")
            yield Trigger(FAILED_PATCH, patch.team_id, patch.id, request)


def shutdowns(tx: Tx, order: StoredOrder, since: datetime) -> list[StoredOrder]:
    """Return the tasks that may have shut the target of an order down after a time: rollbacks and reboots."""
    found = investigation_store.shutdowns_since(tx, since, like=order)
    return [one for one in found if status_update.place(tx, one) == status_update.place(tx, order)]


def _is_left_to_rollback(tx: Tx, patch: StoredOrder) -> bool:
    """Return whether a rollout rolls the guest back after this order, or has yet to decide that."""
    target = rollout_store.target_of_order(tx, patch.parent_id, patch.target, patch.id) if patch.parent_id else None
    if target is None:
        return False
    is_undecided = target.state == "running" and target.order_id == patch.id
    return is_undecided or target.orders.leads_to_rollback(patch.id)


def scheduled(tx: Tx, settings: Settings, now: datetime) -> Iterator[Trigger]:
    """Yield an investigation for each running target with the tag that had none within the interval."""
    interval = timedelta(hours=settings.investigation_schedule_hours)
    tagged = Select(kinds=["host", "lxc", "qemu"], tags=[settings.investigation_schedule_tag])
    period = int(now.timestamp() // interval.total_seconds())
    for team_id in team_store.every(tx):
        if not (scopes := gate_store.scopes_with_tag(tx, team_id, settings.investigation_schedule_tag)):
            continue
        done = investigation_store.targets_since(tx, team_id, SCHEDULE, now - interval)
        among = scopes if len(scopes) <= MAX_KEYS_PER_QUERY else None
        for candidate in selection.choose(tx, team_id, tagged, Select(), start_stopped=False, scopes=among).targets:
            agent, target = candidate.agent, candidate.target
            if agent is not None and not is_silent(agent, now) and (agent.id, target) not in done:
                request = replace(request_for(agent.id, target, ROUTINE_QUESTION), priority="low")
                yield Trigger(SCHEDULE, team_id, f"{agent.id} {target} {period}", request)


def place(tx: Tx, triggers: list[Trigger], settings: Settings, now: datetime) -> None:
    """Place investigations; a scheduled one waits for a later call while its agent has another."""
    busy: set[str] = set()
    for trigger in triggers:
        name, request = trigger.created_by, investigation_kind.KIND.apply_settings(trigger.request, settings)
        if name == SCHEDULE and (request.agent_id in busy or open_investigations(tx, request.agent_id)):
            busy.add(request.agent_id)
            continue
        try:
            order_service.place(tx, author(name, trigger.team_id), "investigation", request, trigger.key, now)
        except NannyError as error:
            _log_refusal(trigger, error.message)


@lru_cache(maxsize=4096)
def _log_refusal(trigger: Trigger, reason: str) -> None:
    """Log a refusal once, although each tick tries again."""
    log.info("investigation not started", trigger=trigger.created_by, agent=trigger.request.agent_id, reason=reason)
