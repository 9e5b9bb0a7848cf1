"""Take the holds out of the stored number of skipped updates, since the holds in force are added when it is read."""

from collections import Counter
from dataclasses import replace

import structlog
from sqlalchemy import func, select

from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import agents, packages
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.schedules import hold_list
from nanny_ops.protocol.text import clock

log = structlog.get_logger()


def without_holds(tx: Tx) -> None:
    """Subtract the pending updates that were left because of a hold, or were not selected and are held now."""
    held = _held(tx)
    scope = func.coalesce(agents.c.cluster_pk, agents.c.id)
    left = select(scope, agents.c.id, packages.c.target, packages.c.name, packages.c.left_because)
    left = left.join_from(packages, agents, packages.c.agent_id == agents.c.id)
    rows = tx.connection.execute(left.where(packages.c.left_because.in_(("exception", "not_selected"))))
    counts = Counter(
        (scope, patch_status_store.target_key(agent_id, target))
        for scope, agent_id, target, name, why in rows
        if why == "exception" or (agent_id, target, name) in held
    )
    for place, count in counts.items():
        status = patch_status_store.find(tx, *place)
        if status is not None and status.body.get("left"):
            body = {**status.body, "left": max(0, status.body["left"] - count)}
            patch_status_store.put(tx, replace(status, body=body))


def _held(tx: Tx) -> set[tuple[str, str, str]]:
    """Return the agent, the target and the name of each held update; none if the holds cannot be read."""
    try:
        with tx.connection.begin_nested():
            skipped = hold_list.skipped(tx, team_store.every(tx), clock.now()).values()
    except Exception as error:  # noqa: BLE001  a damaged row must not stop the upgrade, and a scan counts anew
        log.warning("the holds could not be read for the numbers of skipped updates", reason=str(error)[:200])
        return set()
    return {(row.agent_id, row.target, row.name) for rows in skipped for row in rows}
