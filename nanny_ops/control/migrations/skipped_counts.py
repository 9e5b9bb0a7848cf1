"""Take what may be held out of the stored number of skipped updates; the holds in force are added when it is read."""

from collections import Counter
from dataclasses import replace

from sqlalchemy import func, select

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import agents, packages
from nanny_ops.control.fleet.store import patch_status_store


def without_holds(tx: Tx) -> None:
    """Subtract the pending updates that were left because of a hold or a selection; they count while they are held."""
    scope = func.coalesce(agents.c.cluster_pk, agents.c.id)
    left = select(scope, agents.c.id, packages.c.target).join_from(packages, agents, packages.c.agent_id == agents.c.id)
    rows = tx.connection.execute(left.where(packages.c.left_because.in_(("exception", "not_selected"))))
    counts = Counter((scope, patch_status_store.target_key(agent_id, target)) for scope, agent_id, target in rows)
    for place, count in counts.items():
        status = patch_status_store.find(tx, *place)
        if status is not None and status.body.get("left"):
            body = {**status.body, "left": max(0, status.body["left"] - count)}
            patch_status_store.put(tx, replace(status, body=body))
