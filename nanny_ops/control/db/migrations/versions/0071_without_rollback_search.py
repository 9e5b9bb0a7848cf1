"""Schedules and rollouts lose ``max_rollbacks`` and ``auto_downgrade``, and the searches by rollbacks or on clones end.

A target whose present task patches a clone treats that task as the dry run before its next patch.
"""

from typing import Any

import sqlalchemy as sa
from alembic import op

revision = "0071"
down_revision = "0070"
branch_labels = None
depends_on = None

SCHEDULES = sa.table("schedules", sa.column("id", sa.Text), sa.column("request", sa.JSON))
OPERATIONS = sa.table("operations", sa.column("id", sa.Text), sa.column("kind", sa.Text), sa.column("request", sa.JSON))
TARGETS = sa.table(
    "rollout_targets",
    sa.column("operation_id", sa.Text),
    sa.column("position", sa.Integer),
    sa.column("state", sa.Text),
    sa.column("orders", sa.JSON),
    sa.column("verdict", sa.JSON),
)
#: The sentences of the codes that only such a search could end with.
STOPS = {
    "rollbacks": "The search stopped because another test installation could exceed the limit of rollbacks per run.",
    "downtime": "The search stopped at the limit of downtime per run.",
    "intake": "The search stopped because the guest receives data that another rollback could discard.",
    "other_snapshots": "The search stopped because the ZFS snapshots of another tool could block a rollback.",
    "no_snapshot": "The search stopped because another test installation could not be rolled back.",
    "no_clone": "Tests on clones did not find the cause, and the settings allow no test installation on the guest.",
}


def upgrade() -> None:
    execute = op.get_bind().execute
    with_terms = OPERATIONS.c.kind.in_(("rollout", "maintenance"))
    for table, chosen in ((SCHEDULES, sa.true()), (OPERATIONS, with_terms)):
        for key, request in execute(sa.select(table.c.id, table.c.request).where(chosen)).all():
            if isinstance(request, dict) and _drop_options(request):
                execute(sa.update(table).where(table.c.id == key).values(request=request))
    has_rounds = sa.cast(TARGETS.c.orders, sa.Text).contains('"first_patch"', autoescape=True)
    for key, position, state, orders, verdict in execute(sa.select(TARGETS).where(has_rounds)).all():
        if values := _changes(state, orders, verdict):
            execute(sa.update(TARGETS).filter_by(operation_id=key, position=position).values(values))


def _drop_options(request: dict[str, Any]) -> bool:
    """Remove the options from a request, and return whether it had any."""
    dropped = (request.pop("max_rollbacks", None), (request.get("policy") or {}).pop("auto_downgrade", None))
    return dropped != (None, None)


def _changes(state: str, orders: dict[str, str], verdict: dict[str, Any] | None) -> dict[str, Any]:
    search = (verdict or {}).get("search") or {}
    if sentence := STOPS.get(search.get("stop", "")):
        search["detail"] = search.get("detail") or sentence
        return {"verdict": verdict}
    if state in {"pending", "running"} and "patch" in orders:
        query = sa.select(OPERATIONS.c.request).where(OPERATIONS.c.id == orders["patch"])
        if (op.get_bind().execute(query).scalar() or {}).get("clone_only"):
            return {"orders": orders | {"check": orders["patch"]}}
    return {}


def downgrade() -> None:
    """Change nothing: the previous revision reads the new shapes too."""
