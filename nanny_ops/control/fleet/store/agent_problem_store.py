"""What agents have last reported about their access to Proxmox VE."""

from collections.abc import Collection
from typing import Any

from sqlalchemy import select

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import agent_policies
from nanny_ops.control.db.tables.proxmox import facts

#: The section that is in every report.
ALWAYS = "resources"


def missing_privileges(tx: Tx, agents: Collection[str]) -> dict[str, set[str]]:
    """Return the privileges that the last report of each agent has missed.

    A fact stays when its section is no longer read, as after the last VM has stopped; such a one does not count.
    """
    last = facts.alias("last")
    same = (last.c.agent_id == facts.c.agent_id) & (last.c.section == ALWAYS) & (last.c.object == "")
    query = (
        select(facts.c.agent_id, facts.c.privilege)
        .join(last, same & (facts.c.told_at >= last.c.told_at))
        .where(facts.c.agent_id.in_(agents), facts.c.state == "forbidden", facts.c.privilege != "")
        .distinct()
    )
    found: dict[str, set[str]] = {}
    for agent_id, privilege in tx.connection.execute(query):
        found.setdefault(agent_id, set()).add(privilege)
    return found


def policies(tx: Tx, agents: Collection[str]) -> dict[str, dict[str, Any]]:
    """Return the last policy report of each agent that has sent one."""
    query = select(agent_policies.c.agent_id, agent_policies.c.body).where(agent_policies.c.agent_id.in_(agents))
    return {row.agent_id: row.body for row in tx.connection.execute(query)}
