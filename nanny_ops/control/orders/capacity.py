"""Limits on concurrent orders of a ``limited`` kind: per node, per storage of protected guests, per cluster.

An order that may not start has to retry. The oldest goes first: older waiting orders that could start count as running,
so that none starves; those whose own target is busy, or whose node is paused, do not.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from itertools import chain, islice
from typing import Any

from nanny_ops.control.db import setting_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import inventory_store, storage_store
from nanny_ops.control.orders import breaker, watched
from nanny_ops.control.orders.breaker import Pause
from nanny_ops.control.orders.order_kind import find
from nanny_ops.control.orders.store import capacity_store, lease_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.settings import Settings
from nanny_ops.protocol.pve.volume import DISK, VOLUME
from nanny_ops.protocol.text.plural import counted

#: Seconds until a waiting order retries: for the first in the queue, for each further position, and at most. The
#: maximum must be shorter than the time for which an order keeps its position.
BASE_DELAY, DELAY_PER_ORDER, MAX_DELAY = 15, 3, 120
#: Waiting orders that are notified at once of free capacity.
NEXT = 4


@dataclass(frozen=True)
class Bounds:
    """Limits on concurrent patches, and when a node is paused."""

    node: int = 4
    storage: int = 4
    cluster: int = 20
    rest: Pause = field(default_factory=Pause)


def bounds_of(settings: Settings) -> Bounds:
    """Return the configured limits."""
    rest = Pause(settings.patch_rest_failures, timedelta(seconds=settings.patch_rest_seconds))
    return Bounds(settings.patch_node_limit, settings.patch_storage_limit, settings.patch_cluster_limit, rest)


def stored_bounds(tx: Tx) -> Bounds:
    """Return the limits of node, storage and cluster, for work that has only the database."""
    values = setting_store.in_force(tx)
    return Bounds(
        int(values.get("patch_node_limit", Bounds.node)),
        int(values.get("patch_storage_limit", Bounds.storage)),
        int(values.get("patch_cluster_limit", Bounds.cluster)),
    )


@dataclass(frozen=True)
class Wait:
    """Why an order may not start now, the seconds until it may retry, and which limit applies."""

    reason: str
    retry_after: int
    bound: str


def wait(tx: Tx, asking: StoredOrder, bounds: Bounds, now: datetime, queued_since: datetime) -> Wait | None:
    """Return why an order must wait although its target is free; None if it may begin.

    On PostgreSQL this locks the cluster until the transaction ends, so that two orders cannot take the last slot.
    """
    if not find(asking.kind).limited:
        return None
    at, scope = now, capacity_store.scope_of(tx, asking.agent_id)
    lease_store.lock_target(tx, scope, "capacity")
    holding = [order for order in capacity_store.running(tx, scope, asking.kind, at) if order.id != asking.id]
    running = [order for order in holding if not find(order.kind).is_idle(order)]
    on_node = [order for order in running if order.agent_id == asking.agent_id]
    if reason := breaker.wait_reason(tx, asking, bounds.rest, bool(on_node), now):
        return Wait(reason, MAX_DELAY, "rest")
    far_back = bounds.cluster + (MAX_DELAY - BASE_DELAY) // DELAY_PER_ORDER
    with capacity_store.queue(tx, scope, asking.kind, at, queued_since) as queued:
        older = list(islice(_older(tx, asking, holding, queued, bounds, now), far_back))
    if len(older) == far_back:
        reason = f"At least {counted(far_back, 'patch', 'patches')} that wait in this cluster came earlier."
        return Wait(reason, MAX_DELAY, "cluster" if len(on_node) < bounds.node else "node")
    return (
        _full(
            tx,
            "node",
            "on this node",
            bounds.node,
            on_node,
            [order for order in older if order.agent_id == asking.agent_id],
        )
        or _full(tx, "cluster", "in this cluster", bounds.cluster, running, older)
        or _storages(tx, asking, scope, bounds.storage, running, older)
    )


def next_waiting(tx: Tx, ended: StoredOrder, now: datetime, queued_since: datetime) -> list[StoredOrder]:
    """Return the oldest waiting orders in the cluster of an ended order, which has freed a slot."""
    if not find(ended.kind).limited:
        return []
    scope, at = capacity_store.scope_of(tx, ended.agent_id), now
    with capacity_store.queue(tx, scope, ended.kind, at, queued_since) as queued:
        if (first := next(queued, None)) is None:
            return []
        taken = {_place(order) for order in capacity_store.running(tx, scope, ended.kind, at)}
        return list(islice((order for order in chain([first], queued) if _place(order) not in taken), NEXT))


def disk_storages(body: Mapping[str, Any]) -> set[str]:
    """Return the storages of a guest's volumes."""
    return {found[1] for key, value in body.items() if DISK.fullmatch(key) and (found := VOLUME.match(str(value)))}


def _older(
    tx: Tx,
    asking: StoredOrder,
    running: Sequence[StoredOrder],
    queued: Iterable[StoredOrder],
    bounds: Bounds,
    now: datetime,
) -> Iterator[StoredOrder]:
    """Yield the older waiting orders that could start."""
    taken = {_place(order) for order in running}
    resting = {}
    for order in queued:
        if order.id == asking.id or order.created_at > asking.created_at:
            return
        if _age(order) >= _age(asking) or _place(order) in taken:
            continue
        if order.parent_id and order.agent_id not in resting:
            resting[order.agent_id] = bool(breaker.wait_reason(tx, order, bounds.rest, True, now))
        if not (order.parent_id and resting[order.agent_id]):
            yield order
            taken.add(_place(order))


def _full(
    tx: Tx, name: str, where: str, bound: int, running: Sequence[StoredOrder], older: Sequence[StoredOrder]
) -> Wait | None:
    ahead = len(running) + len(older) - bound
    if ahead >= 0:
        ahead -= watched.allowance(len(watched.among(tx, [order.id for order in running])), bound)
    if ahead < 0:
        return None
    behind = f", and {counted(len(older), 'that waits', 'that wait')} came earlier" if older else ""
    reason = f"{counted(len(running), 'patch runs', 'patches run')} {where}{behind}; {bound} may run at once."
    return Wait(reason, min(MAX_DELAY, BASE_DELAY + DELAY_PER_ORDER * ahead), name)


def _storages(
    tx: Tx, asking: StoredOrder, scope: str, bound: int, running: Sequence[StoredOrder], older: Sequence[StoredOrder]
) -> Wait | None:
    """Do the same for each storage on which snapshots or backups of the guest are made."""
    if not _is_protected(asking):
        return None
    others = [order for order in (*running, *older) if _is_protected(order)]
    vmids = {order.vmid for order in (asking, *others) if order.vmid is not None}
    bodies = inventory_store.bodies_of(tx, scope, vmids)
    shared = {(item.node, item.name): item.shared for item in storage_store.of_scope(tx, scope).values()}
    used = {order.id: _used(order, bodies, shared) for order in (asking, *others)}
    for place in sorted(used[asking.id]):
        in_group = [order for order in running if place in used.get(order.id, ())]
        first = [order for order in older if place in used.get(order.id, ())]
        if found := _full(tx, "storage", f"on guests of the storage {place[1]}", bound, in_group, first):
            return found
    return None


def _used(
    order: StoredOrder, bodies: Mapping[int, Mapping[str, Any]], shared: Mapping[tuple[str, str], bool]
) -> set[tuple[str, str]]:
    """Return the storages of a guest's disks and of its backup: a shared one once, others for each node."""
    body = bodies.get(order.vmid or 0, {})
    node = str(body.get("node", ""))
    names = disk_storages(body) | (find(order.kind).protected_on(order) or set())
    return {("" if shared.get((node, name), True) else node, name) for name in names}


def _is_protected(order: StoredOrder) -> bool:
    return find(order.kind).protected_on(order) is not None


def _place(order: StoredOrder) -> tuple[str, str]:
    return ("" if order.vmid is not None else order.agent_id, order.target)


def _age(order: StoredOrder) -> tuple[datetime, str]:
    return order.created_at, order.id
