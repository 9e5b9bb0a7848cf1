"""An agent of a cluster reports a guest that was on another node: it has migrated, or the agent is wrong.

The witness is the agent of the former node, or the cluster's reporter if it speaks for that node. The guest moves once
the witness no longer lists it, or is silent, as after a failover. If both keep listing it, it stays, and the agent that
claims it for its own node is a duplicate until one of them stops.
"""

from collections.abc import Collection, Mapping
from dataclasses import replace
from datetime import datetime
from typing import Any

from nanny_ops.control.agents import duplicate as duplicate_service
from nanny_ops.control.agents import query as query_service
from nanny_ops.control.agents.store import agent_store, node_claim_store
from nanny_ops.control.agents.store.node_claim_store import ON_GUEST, Claim
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import admission, series
from nanny_ops.control.fleet.admission import QUIET
from nanny_ops.control.fleet.inventory_merge import GuestReport, MergeContext
from nanny_ops.control.fleet.store import inventory_store
from nanny_ops.control.fleet.store.inventory_store import Reporter
from nanny_ops.protocol.text.clock import EPOCH, SECOND


def screen(tx: Tx, context: MergeContext) -> tuple[MergeContext, bool]:
    """Return a report without the guests that other agents still have, and whether its agent must send all again."""
    if context.place.cluster_pk is None:
        return context, False
    report = context.report
    bodies: list[GuestReport] = [*report.lxc, *report.qemu]
    stated = [(one.vmid, one.node) for one in report.usage] + [(one.vmid, one.node) for one in bodies]
    stated = [(vmid, node) for vmid, node in stated if context.is_authoritative_for(node)]
    rows = inventory_store.guests_elsewhere(tx, context.place.scope, stated)
    kept: dict[int, Reporter] = {}
    resend = False
    for row in rows:
        if _returns(context, row):
            if all(one.vmid != row.vmid for one in bodies):
                inventory_store.mark_guests(tx, [row.id], node=report.node, moved_at=context.now, told_at=context.at)
                resend = True
        elif holder := witness(tx, context.place.scope, row, context.agent.id, context.now):
            kept[row.vmid] = holder
    if context.is_first_part or kept:
        own = {vmid for vmid, node in stated if node == report.node}
        _dispute(tx, context, {vmid: holder for vmid, holder in kept.items() if vmid in own})
    if context.is_first_part:
        _ask_successors(tx, context, {vmid for vmid, _node in stated})
    if not kept:
        return context, resend
    allowed = replace(
        report,
        lxc=[one for one in report.lxc if one.vmid not in kept],
        qemu=[one for one in report.qemu if one.vmid not in kept],
        usage=[one for one in report.usage if one.vmid not in kept],
    )
    decoded = [body for one, body in zip(bodies, context.guests, strict=True) if one.vmid not in kept]
    return replace(context, report=allowed, guests=decoded), True


def witness(tx: Tx, scope: str, guest: Any, except_agent: str, now: datetime) -> Reporter | None:
    """Return the last report of another agent that is not silent, and still lists a stored guest."""
    reports = inventory_store.reporters_on(tx, scope, guest.node, except_agent)
    cluster = inventory_store.scope(tx, scope)
    if cluster is not None and cluster.speaker and cluster.speaker != except_agent:
        reports += filter(None, [inventory_store.reporter(tx, cluster.speaker)])
    for last in reports:
        agent = agent_store.find(tx, last.agent_id)
        is_heard = agent is not None and agent.status != "revoked" and not admission.is_silent(agent, now)
        if is_heard and last.scope == scope and last.until >= now and _lists(last, guest):
            return last
    return None


def yield_on_entry(tx: Tx, agent_id: str, cluster_pk: str, now: datetime) -> None:
    """Let the cluster's guests prevail over those of the same numbers that a new member has reported on its own."""
    own = inventory_store.guests_of(tx, agent_id, node=None, vmids=())
    known = inventory_store.guests_of(tx, cluster_pk, node=None, vmids=()) if own else {}
    shared = [vmid for vmid in own.keys() & known.keys() if own[vmid].node != known[vmid].node]
    outranked = [own[vmid].id for vmid in shared if witness(tx, cluster_pk, known[vmid], agent_id, now)]
    inventory_store.mark_guests(tx, outranked, updated_at=EPOCH)  # the merge keeps the newer report


def _lists(last: Reporter, guest: Any) -> bool:
    return last.usage is not None and f"{guest.kind}/{guest.vmid}" in series.unpack(last.usage).keys


def _returns(context: MergeContext, guest: Any) -> bool:
    """Return whether a guest was taken from the agent's node while the agent was silent, and it still has the guest."""
    last = context.last
    if last is None or last.scope != context.place.scope or (guest.told_at or EPOCH) > context.at:
        return False
    was_silent = (guest.moved_at or EPOCH) - last.heard_at >= QUIET * SECOND
    is_own = any((one.vmid, one.node) == (guest.vmid, context.report.node) for one in context.report.usage)
    return was_silent and is_own and _lists(last, guest)


def _ask_successors(tx: Tx, context: MergeContext, listed: Collection[int]) -> None:
    """Ask the agents that have claimed a guest which this one no longer lists; their next report moves it."""
    if context.last is not None and context.at < context.last.at:
        return  # a late report is not stored, so the two agents would ask each other without end
    claims = [claim for claim in node_claim_store.involving(tx, context.agent.id) if claim.state == "moving"]
    freed = [claim for claim in claims if claim.holder_id == context.agent.id and int(claim.node) not in listed]
    query_service.ask(tx, {claim.agent_id for claim in freed}, "proxmox", context.now)


def _dispute(tx: Tx, context: MergeContext, kept: Mapping[int, Reporter]) -> None:
    """Follow one of the claimed guests; a migration is over within a reading, so only a lasting claim is flagged."""
    agent, now = context.agent, context.now
    claim = node_claim_store.of_agent(tx, agent.id)
    if claim is not None and claim.state in ON_GUEST:
        if holder := kept.get(int(claim.node)):
            if claim.state == "moving" and holder.heard_at >= claim.since + QUIET * SECOND:
                node_claim_store.put(tx, replace(claim, state="disputed"))
                duplicate_service.flag(tx, agent.id, duplicate_service.CLAIMED_GUEST, now)
            return
        node_claim_store.remove(tx, agent.id)
        duplicate_service.clear_claim(tx, agent.id, now)
        claim = None
    if kept and claim is None:
        vmid = min(kept)
        node_claim_store.put(tx, Claim(agent.id, agent.team_id, kept[vmid].agent_id, str(vmid), now, "moving"))
    query_service.ask(tx, {holder.agent_id for holder in kept.values()}, "proxmox", now)
