"""Orders with the display names of their targets and authors."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, get_args

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.store import user_store
from nanny_ops.control.activity import store as activity_store
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures.interface import is_broken_despite_success
from nanny_ops.control.orders.order_kind import find, to_order
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.orders.target import guest_of
from nanny_ops.control.release_upgrades.readiness_check import StoredReadiness
from nanny_ops.control.update_status.scheduled_scan import SCAN_AUTHOR
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.operation import Kind
from nanny_ops.protocol.order import Order

#: Kinds of orders that concern machines.
KINDS = (*get_args(Kind), "playbook", "rollout", "maintenance", "downgrade")

_READINESS = {"blocked": "not ready", "attention": "needs attention"}


@dataclass(frozen=True)
class NamedOrder:
    """An order; ``guest_id`` is empty unless its target is a known guest."""

    order: Order
    team_id: str
    name: str
    node: str
    guest_id: str
    author: str
    #: Its outcome or else its status; for a rollout or maintenance that waits for a person, its state; for a check
    #: of readiness, what it has found.
    state: str
    #: The words for ``state`` where it needs more than its name, such as the release for which a guest is not ready.
    state_text: str = ""
    #: Whether it is a patch that has succeeded on a broken target.
    needs_repair: bool = False


def visible(person: Person, kind: str = "", *, scans: bool = False, **filters: Any) -> activity_store.Filter:
    """Return the filter for a person's teams, by default without scheduled scans."""
    kinds = [name for name in KINDS if kind in ("", name)]
    return activity_store.Filter(teams=list(person.teams), kinds=kinds, not_by="" if scans else SCAN_AUTHOR, **filters)


def page(tx: Tx, wanted: activity_store.Filter, limit: int, offset: int = 0) -> tuple[list[NamedOrder], int]:
    """Return a page, newest first, and how many there are."""
    found, total = activity_store.page(tx, wanted, limit, offset)
    return with_names(tx, found), total


def with_names(tx: Tx, found: Sequence[StoredOrder]) -> list[NamedOrder]:
    """Look up the names for a page of orders."""
    known = agent_store.get_many(tx, {order.agent_id for order in found})
    authors = {key: author_of(tx, key) for key in {order.created_by for order in found}}
    stopped = activity_store.stopped_states(
        tx, [order.id for order in found if not (order.agent_id or order.finished_at)]
    )
    named = []
    for order in found:
        agent = known.get(order.agent_id)
        guest = guest_of(tx, order, agent)
        node = agent.hostname if agent else ""
        target = node if order.target == "host" else target_key.parse(order.target).resource
        name = find(order.kind).title(order) or (guest.name if guest else target)
        guest_id = guest.id if guest else ""
        state = order.outcome or stopped.get(order.id, order.status)
        text = ""
        if order.kind == "readiness" and (checked := order.result_as(StoredReadiness).readiness):
            state, text = _READINESS.get(checked.state, checked.state), checked.state_text()
        author = authors[order.created_by]
        is_broken = is_broken_despite_success(tx, order)
        named.append(NamedOrder(to_order(order), order.team_id, name, node, guest_id, author, state, text, is_broken))
    return named


def author_of(tx: Tx, created_by: str) -> str:
    """Return the e-mail address of a user, or what else placed an order."""
    user = user_store.get(tx, created_by)
    return user.email if user else "scheduled update check" if created_by == SCAN_AUTHOR else created_by
