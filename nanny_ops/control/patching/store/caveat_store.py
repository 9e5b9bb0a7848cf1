"""Patches that changed their target without the snapshot or backup that they asked for, or that lost a service."""

from collections import defaultdict
from collections.abc import Collection
from datetime import datetime

from sqlalchemy import ColumnElement, and_, select

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import operations, patch_reports
from nanny_ops.control.db.tables.rollout import rollout_targets
from nanny_ops.control.orders.store.order_store import StoredOrder, placed_with
from nanny_ops.protocol.verdict import DOWN, PASSED

#: The cause in the result of such a patch; NULL for any other order.
CAUSE = operations.c.result["unprotected"].as_string()
#: The same for what a successful patch has lost.
LOST = operations.c.result["lost"].as_string()
#: The same for the images and applications whose update has failed.
NOT_UPDATED = operations.c.result["not_updated"].as_string()


def has_passed_in_rollout() -> ColumnElement[bool]:
    """Return the condition for an order whose target has passed in its rollout after all, as by a later check."""
    target = rollout_targets.c
    passed = select(target.position).where(
        target.operation_id == operations.c.parent_id,
        target.target == operations.c.target,
        target.name == operations.c.request["name"].as_string(),  # another cluster may have the same number
        target.verdict["level"].as_string().in_(PASSED),
    )
    return passed.correlate(operations).exists()


def of_parents(tx: Tx, parent_ids: Collection[str], mark: ColumnElement[str] = CAUSE) -> dict[str, list[StoredOrder]]:
    """Return those of each batch or rollout, oldest first."""
    query = select(operations).where(placed_with(parent_ids), mark.is_not(None))
    found = defaultdict[str, list[StoredOrder]](list)
    for row in tx.connection.execute(query.order_by(operations.c.created_at, operations.c.id)):
        order = StoredOrder(**row._mapping)
        found[order.placed_with].append(order)
    return found


def _is_still_not_updated() -> ColumnElement[bool]:
    """Return the condition for a failed update of an image or an application that no later patch has tried again."""
    later = operations.alias()
    same = [later.c[name] == operations.c[name] for name in ("team_id", "kind", "agent_id", "target")]
    for option in ("update_images", "run_updaters"):
        was_asked = operations.c.request[option].as_boolean().is_not(None)
        same.append(~was_asked | later.c.request[option].as_boolean().is_not(None))
    again = select(later.c.id).where(
        *same,
        later.c.created_at > operations.c.created_at,
        later.c.status == "completed",
        later.c.request["mode"].as_string() == "apply",
    )
    return and_(NOT_UPDATED.is_not(None), ~again.correlate(operations).exists())


def doubtful(tx: Tx, teams: Collection[str], since: datetime, limit: int) -> list[StoredOrder]:
    """Return recent completed patches that left their target degraded or unknown, then those with other caveats.

    One of unknown health is left out once its rollout or a later patch has passed a check of its services.
    """
    later = operations.alias()
    same = [later.c[name] == operations.c[name] for name in ("team_id", "kind", "agent_id", "target")]
    checked = select(later.c.id).join(patch_reports, patch_reports.c.operation_id == later.c.id)
    checked = checked.where(
        *same,
        later.c.created_at > operations.c.created_at,
        later.c.request["mode"].as_string() == "apply",
        later.c.verdict["level"].as_string().in_(PASSED),
        patch_reports.c.body[("watch", "result")].as_string() == "healthy",
    )
    is_settled = (operations.c.verdict["level"].as_string() == "unknown") & checked.correlate(operations).exists()
    is_down = operations.c.verdict["level"].as_string().in_(DOWN) & ~is_settled & ~has_passed_in_rollout()
    chosen = operations.c.team_id.in_(teams), operations.c.status == "completed", operations.c.finished_at >= since
    query = select(operations).where(*chosen, is_down | CAUSE.is_not(None) | _is_still_not_updated())
    query = query.order_by(is_down.desc(), operations.c.finished_at.desc()).limit(limit)
    return [StoredOrder(**row._mapping) for row in tx.connection.execute(query)]
