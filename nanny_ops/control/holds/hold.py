"""Packages that an order excludes because of holds.

An order stores the exclusions that a user gave and, separately, those that holds add. While the order is
pending, the holds are recomputed whenever it is shown or sent. When it starts they are stored, and sent to the agent in
the response that starts it. NannyAgent ignores that response and runs the order as first received: if a hold was
added since, its order is refused instead of started.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import asdict, replace
from datetime import datetime
from typing import Any

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.holds.store import hold_store
from nanny_ops.control.holds.store.hold_store import HeldPackage, TaggedGuest
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.lease_store import NOT_STARTED
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.support.validators import tags
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.operation import Status
from nanny_ops.protocol.package_name import is_for_package_manager
from nanny_ops.protocol.patch_order import Hold, HoldScope

#: Widest first; if several holds name a package, the narrowest gives the reason.
SCOPES: tuple[HoldScope, ...] = ("fleet", "group", "host", "guest")


def objects_of(agent: Agent | None, guest: TaggedGuest | None, target: str) -> dict[str, set[str]]:
    """Return for each scope the objects whose holds apply to a target."""
    own = set(tags(guest.tags)) if guest is not None else {tag.lower() for tag in (agent.tags if agent else ())}
    return {
        "fleet": {""},
        "group": own,
        "host": {agent.id} if agent and target == "host" else set(),
        "guest": {guest.id} if guest is not None else set(),
    }


def applying(rows: Collection[HeldPackage], objects: Mapping[str, set[str]]) -> list[HeldPackage]:
    """Return the holds that apply to the target with these objects; ``skips.py`` answers that for one target."""
    return [row for row in rows if row.object in objects.get(row.scope, ())]


def _by_package(rows: Collection[HeldPackage]) -> dict[str, HeldPackage]:
    return {row.package: row for scope in SCOPES for row in rows if row.scope == scope}


def narrowest(rows: Collection[HeldPackage]) -> list[Hold]:
    """Return one exclusion per package, with the reason of the narrowest hold."""
    return [row.exclusion for row in _by_package(rows).values()]


def _of(rows: Collection[HeldPackage], agent: Agent, guest: TaggedGuest | None, target: str) -> list[Hold]:
    return narrowest(applying(rows, objects_of(agent, guest, target)))


def held_patterns_by_target(
    tx: Tx, team_id: str, targets: Collection[tuple[str, str]], now: datetime
) -> dict[tuple[str, str], list[str]]:
    """Return the patterns that users hold on each target, which is an agent's id with the target of an order."""
    rows = hold_store.active(tx, team_id, now)
    found: dict[tuple[str, str], list[str]] = {key: [] for key in targets}
    if not rows:
        return found
    known = agent_store.get_many(tx, {agent_id for agent_id, _ in targets})
    vmids = {target: int(vmid) for _, target in targets if (vmid := target_key.parse(target).vmid)}
    guests = hold_store.tagged(tx, {_scope(agent) for agent in known.values()}, set(vmids.values()))
    for agent_id, target in targets:
        if agent := known.get(agent_id):
            guest = guests.get((_scope(agent), vmids.get(target)))
            found[agent_id, target] = list(_by_package(applying(rows, objects_of(agent, guest, target))))
    return found


def with_holds(request: Mapping[str, Any], held: Sequence[Hold]) -> dict[str, Any]:
    """Return a request with its holds replaced by these."""
    plain = {name: value for name, value in request.items() if name != "holds"}
    return {**plain, "holds": [asdict(hold) for hold in held]} if held else plain


def with_current_holds(tx: Tx, found: Sequence[StoredOrder], now: datetime) -> list[StoredOrder]:
    """Return orders with their current holds; started or ended orders and other kinds are unchanged."""
    waiting = [order for order in found if order.kind == "patch" and Status(order.status) in NOT_STARTED]
    rows = {team: hold_store.active(tx, team, now) for team in {order.team_id for order in waiting}}
    matched = _matched(tx, waiting, rows)
    fresh = {order.id: replace(order, request=with_holds(order.request, held)) for order, held in matched}
    return [fresh.get(order.id, order) for order in found]


def open_in(tx: Tx, team_id: str, rows: Sequence[HeldPackage]) -> list[StoredOrder]:
    """Return a team's open patches whose targets one of these holds applies to, oldest first."""
    return [
        order for order, held in _matched(tx, order_store.open_of_kind(tx, team_id, "patch"), {team_id: rows}) if held
    ]


def begin_with_holds(tx: Tx, order: StoredOrder, now: datetime, *, amends: bool) -> tuple[StoredOrder, str]:
    """Return a patch with its current holds, and a refusal if its agent cannot be sent a new exclusion.

    On PostgreSQL this locks the team's holds until the transaction ends.
    """
    hold_store.lock(tx, order.team_id, shared=True)
    [fresh] = with_current_holds(tx, [order], now)
    if amends or fresh.request == order.request:
        return fresh, ""
    sent = order.request_as(PatchSpec)
    known = set(sent.excluded)
    holds = [hold for hold in fresh.request_as(PatchSpec).holds if is_for_package_manager(hold.name)]
    missed = [hold for hold in holds if hold.name not in known]
    if not missed or sent.mode == "dry-run":
        return order, ""
    reason = f"'{missed[0].name}' was put on hold after the task was requested: {missed[0].reason}"
    return order, f"{reason} This version of the agent cannot update the task; start the task again."


def _matched(
    tx: Tx, found: Sequence[StoredOrder], rows: Mapping[str, Sequence[HeldPackage]]
) -> list[tuple[StoredOrder, list[Hold]]]:
    if not any(rows.values()):
        return [(order, []) for order in found]
    known = agent_store.get_many(tx, {order.agent_id for order in found})
    numbers = {order.vmid for order in found if order.vmid is not None}
    places = hold_store.tagged(tx, {_scope(agent) for agent in known.values()}, numbers)
    return [
        (order, _of(rows[order.team_id], known[order.agent_id], places.get(_key(order, known)), order.target))
        for order in found
    ]


def _scope(agent: Agent) -> str:
    return agent.cluster_pk or agent.id


def _key(order: StoredOrder, known: Mapping[str, Agent]) -> tuple[str, int | None]:
    return _scope(known[order.agent_id]), order.vmid
