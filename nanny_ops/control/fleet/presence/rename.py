"""A node has got another name: the old name leaves the lists, and its agent takes the new one."""

from dataclasses import replace

from nanny_ops.control.accounts import audit
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import storage
from nanny_ops.control.fleet.inventory_merge import MergeContext
from nanny_ops.control.fleet.store import inventory_store
from nanny_ops.control.fleet.store.proxmox_store import Node


def follow(tx: Tx, context: MergeContext, nodes: dict[str, Node], *, is_standalone: bool) -> None:
    """Apply an accepted report; ``nodes`` are all that its scope has had."""
    former_names = _end_others(tx, context, nodes) if is_standalone else set()
    if context.last is not None and context.last.node != context.report.node:
        former_names.add(context.last.node)
    if former_names:
        _rename_agent(tx, context, former_names)


def _end_others(tx: Tx, context: MergeContext, nodes: dict[str, Node]) -> set[str]:
    """End the earlier names of a node outside a cluster, where no list of members does so; return them."""
    report = context.report
    present = {node.name for node in report.nodes}
    present |= {usage.node for usage in report.node_usage if usage.status != "unknown"}
    names = {name for name, node in nodes.items() if node.gone_at is None} - present
    if names:
        inventory_store.put_nodes(tx, [], [replace(nodes[name], gone_at=context.now) for name in names])
        storage.drop_removed(tx, context.place, [], names)
    return names


def _rename_agent(tx: Tx, context: MergeContext, former_names: set[str]) -> None:
    """Rename an agent that was named after its node. It never gets another's name, and so that one's orders."""
    agent = agent_store.find(tx, context.agent.id)
    if agent is None:
        return
    name, dot, domain = agent.hostname.partition(".")
    hostname = f"{context.report.node}{dot}{domain}"[:255]
    if name not in former_names or agent_store.is_name_taken(tx, agent.team_id, hostname):
        return
    agent_store.change(tx, agent.id, hostname=hostname, enrolled_as=agent.enrolled_as or agent.hostname)
    audit.note(tx, "agent.rename", agent.id, context.now, agent.team_id, hostname=hostname, former=agent.hostname)
