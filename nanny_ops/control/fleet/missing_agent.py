"""Why no agent takes the orders for a node's guests: none runs there, or one waits for a user to confirm it."""

from nanny_ops.control.agents import capability
from nanny_ops.control.agents.store import agent_store, node_claim_store
from nanny_ops.control.db.database import Tx
from nanny_ops.protocol.action import Action, Advice


def explain(tx: Tx, scope: str, node: str) -> Advice:
    """Return why a guest on a node without an accepted agent gets no order."""
    return awaited(tx, scope, node) or Advice.of(
        f"No agent runs on its node {node}. To add one, ", capability.HOW_TO_UPGRADE, "."
    )


def awaited(tx: Tx, scope: str, node: str) -> Advice:
    """Return why the agent on a node is not accepted yet; empty if no agent runs there."""
    return awaited_decision(tx, scope, node) or Advice.of(_awaited_report(tx, scope, node))


def _awaited_report(tx: Tx, scope: str, node: str) -> str:
    """Return the explanation if a new agent has the node's name; only its first report links it to the node."""
    names = tx.found(("agents without node", scope), lambda: agent_store.hostnames_without_node(tx, scope))
    if node.lower() not in {name.lower().partition(".")[0] for name in names}:
        return ""
    return (
        f"The agent on {node} is registered, but its first report has not been stored yet."
        " Try again in a minute; if this persists, run 'nanny-agent status' on the node."
    )


def awaited_decision(tx: Tx, scope: str, node: str) -> Advice:
    """Return which agent waits to be confirmed on a node of a cluster, and what to do; empty if none does."""
    claims = tx.found(("unproven claims", scope), lambda: node_claim_store.unproven_in(tx, scope))
    waiting = [claim.agent_id for claim in claims if claim.node == node]
    if not waiting:
        return Advice()
    if len(waiting) > 1:  # at most one is the node's own, so naming any could get a stranger confirmed
        return Advice.of(
            f"Several agents report {node} and wait for a decision. Find yours in ",
            Action.LIST_AGENTS(),
            ", run ",
            Action.CONFIRM_AGENT("ID"),
            " for it, and revoke the others.",
        )
    return Advice.of(
        f"The agent that reports {node} waits for a decision. If it is yours, run ",
        Action.CONFIRM_AGENT(waiting[0]),
        "; otherwise revoke it.",
    )
