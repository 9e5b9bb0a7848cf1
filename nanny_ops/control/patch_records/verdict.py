"""Verdicts of stored orders and targets: the facts that ``judge`` gets, and the stored result that all others read."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

import msgspec

from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.protocol.logic.judge import Facts, OrderFacts, judge
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.verdict import TargetVerdict

#: The keys among a target's orders that a verdict depends on.
STEPS = ("patch", "reboot", "probe", "undo", "rollback", "recheck")


def of(order: StoredOrder) -> TargetVerdict:
    """Return the verdict of a patch order; one is stored when it ends."""
    return read(order.verdict) if order.verdict else judge(Facts(patch=OrderFacts.of(order)))


def end_of(tx: Tx, order: StoredOrder) -> StepEnd:
    """Return how a patch, a reboot or a rollback has ended."""
    return facts_of(tx, order).end


def facts_of(tx: Tx, order: StoredOrder) -> OrderFacts:
    """Return the facts of an order, with its report."""
    return OrderFacts.of(order, patch_store.report_of(tx, order.id) if order.kind == "patch" else None)


def read(stored: Mapping[str, Any]) -> TargetVerdict:
    """Return a stored verdict as a record."""
    return msgspec.convert(stored, TargetVerdict)


def to_stored(verdict: TargetVerdict) -> dict[str, Any]:
    """Return a verdict as JSON."""
    stored: dict[str, Any] = msgspec.to_builtins(verdict)
    return stored


def judge_order(order: StoredOrder, report: Mapping[str, Any] | None) -> dict[str, Any]:
    """Return the verdict to store with a patch order that has ended."""
    return to_stored(judge(Facts(patch=OrderFacts.of(order, report), has_parent=order.parent_id is not None)))


def judge_target(tx: Tx, team_id: str, orders: Mapping[str, str], facts: Facts) -> TargetVerdict:
    """Judge a target of a rollout or a maintenance; ``orders`` has the ID of the last order of each of its steps.

    A step that ``facts`` has already is not read.
    """
    if facts.step == "patch" and facts.state in {"pending", "running"}:
        return judge(facts)
    found = order_store.get_many(tx, [orders[step] for step in STEPS if step in orders])
    steps: dict[str, Any] = {
        step: facts_of(tx, order)
        for step in STEPS
        if getattr(facts, step) is None and (order := found.get(orders.get(step, ""))) and order.team_id == team_id
    }
    return judge(replace(facts, **steps))
