"""Removal of old snapshots that orders made: which to remove, the orders for their agents, and the results.

Only snapshots that an order is known to have made are removed. One stays while it is needed (see ``need``), while
an open order may still roll back to it, during a pause, and where no agent can remove it.
"""

from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import asdict, dataclass, field, replace
from datetime import datetime, timedelta
from typing import Any

import msgspec

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.agents import capability, policies
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.applications.status import Known
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import missing_agent, snapshot
from nanny_ops.control.fleet.snapshot_status import LastReadings
from nanny_ops.control.fleet.store import patch_status_store, proxmox_store, selection_store, snapshot_store
from nanny_ops.control.fleet.store.snapshot_store import EXISTING_STATES, KEPT_STATE, MANAGED_STATES, Filter, Snapshot
from nanny_ops.control.orders import lifecycle, order_kind, order_service
from nanny_ops.control.orders.order_kind import Draft, OrderKind
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.interface import upgrade_keeps_snapshot
from nanny_ops.control.snapshots import guest_disks, need, reminder
from nanny_ops.control.snapshots.need import Need
from nanny_ops.control.snapshots.store import prune_store
from nanny_ops.control.support import unknown_id
from nanny_ops.control.update_status import status_update
from nanny_ops.errors import Conflict, NotFound, ValidationFailed
from nanny_ops.protocol.agents.realtime import PRUNE_OPERATIONS
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.operation import Outcome, Status
from nanny_ops.protocol.prune import (
    DEFAULT_TIMEOUT,
    MAX_SNAPSHOTS,
    Doomed,
    KeptSnapshot,
    Prune,
    PruneRecord,
    PruneRequest,
    PruneResult,
    Pruning,
    Removal,
)
from nanny_ops.protocol.text.clock import stamp, stamp_optional

#: Maximum snapshots examined for one request, and maximum orders that it may create.
MAX_ROWS, MAX_ORDERS = 100_000, 500
#: Marks a result in which no removal has failed, and some have to wait.
PUT_OFF = "put_off"
#: The new state of a snapshot by the outcome of its removal; other outcomes leave it unchanged.
STATE_BY_RESULT = {"removed": "removed", "gone": "gone"}
_TOO_MANY = f"One task removes at most {MAX_SNAPSHOTS} snapshots of a guest."
WAITS = "Removing the snapshot stalls the guest, so the removal waits for the next window."
#: The needs that a request overrules by naming its guest, and the keyword of a snapshot that the pause keeps.
OF_GUEST, PAUSED = frozenset({"needs_repair", "open_failure"}), "paused"
#: Returns start and end of the open or next window for the guest of a patch.
WindowOf = Callable[[Tx, str, datetime], tuple[datetime, datetime]]


@dataclass(frozen=True, kw_only=True)
class PruneSpec:
    """The stored request of a removal; ``name`` is the guest's."""

    snapshots: list[Doomed]
    timeout_seconds: int
    name: str = ""
    #: The snapshots that an admin has chosen to remove although they were needed.
    given_up: list[str] = field(default_factory=list)


@dataclass(frozen=True)
class Removed:
    """The stored result of a removal."""

    removals: list[Removal] = field(default_factory=list)


class PruneKind(OrderKind[PruneRequest, PruneResult, Prune]):
    """Removal of snapshots of one guest. One request may create many orders, so they are placed by :func:`place`."""

    name = "prune"
    noun = "removal of snapshots"
    request, result, response = PruneRequest, PruneResult, Prune
    channel = PRUNE_OPERATIONS
    placed_by = "POST /api/prunes or 'nanny-ops snapshot prune'"
    uncancellable = "The agent has started to remove the snapshots; the task can no longer be cancelled."

    def read_result(self, result: PruneResult, *, succeeded: bool) -> dict[str, Any]:
        """Return the outcome for each snapshot."""
        del succeeded
        kept: dict[str, Any] = {"removals": [asdict(removal) for removal in _plain(result)]}
        has_failure = any(removal.outcome in ("failed", "refused") for removal in result.removals)
        if result.outcome in (Outcome.BLOCKED, Outcome.PARTIAL) and not has_failure:
            kept[PUT_OFF] = True
        return kept

    def on_result(self, tx: Tx, order: StoredOrder, result: PruneResult, now: datetime) -> None:
        """Store the outcome for each snapshot, with the reason if it was not removed."""
        _store_outcomes(tx, order, _plain(result), now)

    def divert(self, tx: Tx, order: StoredOrder, now: datetime) -> StoredOrder | None:
        """Withdraw the order if one of its snapshots has become needed since it was placed."""
        spec, needs = (
            order.request_as(PruneSpec),
            need.of_guest(tx, status_update.place(tx, order)[0], order.vmid or 0, now),
        )
        for item in spec.snapshots:
            if item.name in needs and item.name not in spec.given_up:
                reason = f"Nothing was removed, since {item.name} is needed. {needs[item.name].reason}"
                return lifecycle.move(tx, order, Status.CANCELLED, now, outcome=Outcome.CANCELLED.value, reason=reason)
        return None

    def end_detail(self, order: StoredOrder) -> dict[str, Any]:
        """Mark an automatic removal as planned if it was only put off, as for a snapshot that ZFS holds.

        The sweep orders it again each day, and the snapshot's row has the reason, so nobody is notified.
        """
        return {"planned": True} if order.created_by == self.name and PUT_OFF in (order.result or {}) else {}

    def to_record(self, order: StoredOrder) -> PruneRecord:
        """Return an order as its agent gets it."""
        spec = order.request_as(PruneSpec)
        return PruneRecord(
            id=order.id,
            agent_id=order.agent_id,
            lxc_id=target_key.parse(order.target).lxc_id,
            vmid=str(order.vmid),
            target=order.target,
            snapshots=spec.snapshots,
            status=order.status,
            timeout_seconds=spec.timeout_seconds,
            expires_at=stamp(order.expires_at),
            created_at=stamp(order.created_at),
        )

    def read_record(self, record: dict[str, Any]) -> dict[str, Any]:
        """Return the spec of an order that its agent gives back. Raises msgspec.ValidationError."""
        sent = msgspec.convert(record, PruneRecord)
        return {"snapshots": [asdict(item) for item in sent.snapshots], "timeout_seconds": sent.timeout_seconds}

    def to_response(self, order: StoredOrder) -> Prune:
        """Return an order as the API shows it."""
        spec = order.request_as(PruneSpec)
        return Prune(
            id=order.id,
            agent_id=order.agent_id,
            target=order.target,
            vmid=str(order.vmid),
            guest=spec.name,
            status=order.status,
            outcome=order.outcome,
            reason=order.reason,
            snapshots=[snapshot.name for snapshot in spec.snapshots],
            removals=order.result_as(Removed).removals,
            created_by=order.created_by,
            created_at=stamp(order.created_at),
            updated_at=stamp(order.updated_at),
            expires_at=stamp(order.expires_at),
            started_at=stamp_optional(order.started_at),
            finished_at=stamp_optional(order.finished_at),
        )


KIND = PruneKind()


@dataclass(frozen=True)
class Retention:
    """The default number of snapshots to keep, and their maximum age in hours."""

    keep: int
    hours: int


def place(
    tx: Tx, person: Person, request: PruneRequest, default: Retention, now: datetime
) -> tuple[Pruning, list[str]]:
    """Order the removal of snapshots that are too old or too many, or preview it with ``dry``; return the orders' ids.

    A request that names a guest also removes the snapshots that this guest needs, and with ``keep`` 0 its kept states.
    Raises Forbidden, NotFound, ValidationFailed, and Conflict during a pause.
    """
    person.allow("patch")
    teams = person.teams_for("operator", "patch")
    _require_exists(tx, person, request)
    keep, hours = request.keep, request.older_than_hours
    if keep is None and hours is None:
        keep, hours = default.keep, default.hours
    wanted = Filter(
        guest_id=request.guest_id,
        agent_id=request.agent_id,
        cluster=request.cluster,
        states=EXISTING_STATES,
    )
    found, _ = snapshot_store.page(tx, teams, replace(wanted, kind="snapshot"), MAX_ROWS, 0)
    to_remove = _to_remove(found, keep, hours, now)
    if request.keep is None and request.older_than_hours is None:  # the configured limits are those of patches
        to_remove = [
            row
            for row in to_remove
            if not upgrade_keeps_snapshot(tx, row.operation_id, row.made_at or row.created_at, now)
        ]
    kept_states, _ = snapshot_store.page(tx, teams, replace(wanted, kind=KEPT_STATE), MAX_ROWS, 0)
    needs = need.why_needed(tx, [*to_remove, *kept_states], now)
    old = _to_remove(kept_states, None, hours, now)  # those that stay are named in the answer
    to_remove += [row for row in kept_states if keep == 0 or row in old or row.id not in needs]
    given_up = [
        row.id
        for row in to_remove
        if request.guest_id and row.id in needs
        if request.keep == 0 or (row.kind != KEPT_STATE and needs[row.id].code in OF_GUEST)
    ]
    until = order_service.parse_expiry(request.expires_at, now, KIND.lifetime)
    created, skipped = draft_orders(tx, to_remove, person.id, until, now, given_up=given_up)
    if not (request.dry or created) and (paused := [one.reason for one in skipped if one.why == PAUSED]):
        raise Conflict(paused[0], forbidden_by="pause", may_override=False)
    if len(created) > MAX_ORDERS:
        raise ValidationFailed(
            f"{len(created)} guests match, and one request may cover at most {MAX_ORDERS}; narrow it."
        )
    if not request.dry:
        created = [lifecycle.create(tx, order) for order in created]
    orders_ = [KIND.to_response(order) for order in created]
    if request.dry:
        orders_ = [replace(order, id="", status="") for order in orders_]
    answer = Pruning(dry=request.dry, keep=keep, older_than_hours=hours, orders=orders_, spared=skipped)
    return answer, [] if request.dry else [order.id for order in created]


def is_due(tx: Tx, now: datetime) -> bool:
    """Return whether the sweep has anything to look at."""
    return bool(snapshot_store.to_review(tx, now, 1))


def sweep(
    tx: Tx,
    now: datetime,
    limit: int = 50,
    window_of: WindowOf | None = None,
    is_delivered: reminder.IsDelivered = lambda *_: False,
) -> list[StoredOrder]:
    """Order the removal of expired snapshots that are not needed; those that cannot be removed are retried a day later.

    A removal that stalls its guest begins only within the window that ``window_of`` names.
    """
    due, until, ends = [], now + KIND.lifetime, {}
    rows = snapshot_store.to_review(tx, now, limit)
    needs = need.why_needed(tx, rows, now)
    for row in rows:
        if row.id in needs:
            snapshot_store.put(tx, reminder.advance(tx, row, needs[row.id], is_delivered, now), known=True)
            continue
        start, end = window_of(tx, row.operation_id or "", now) if window_of and _stalls(tx, row) else (now, until)
        if start > now:
            snapshot_store.put(tx, replace(row, expires_at=start, review_at=start, reason=WAITS), known=True)
            continue
        due.append(row)
        ends[row.operation_id] = min(end, until)
    orders, skipped = draft_orders(tx, due, KIND.name, until, now)
    orders = [
        replace(order, expires_at=min(ends[item.operation_id] for item in order.request_as(PruneSpec).snapshots))
        for order in orders
    ]
    reasons = {one.snapshot_id: one for one in skipped}
    for row in due:
        if (kept := reasons.get(row.id)) and kept.why == PAUSED:
            snapshot_store.put(tx, replace(row, review_at=now + reminder.REVIEW), known=True)
        else:
            snapshot_store.put(
                tx, replace(row, review_at=until, reason=kept.reason if kept else row.reason), known=True
            )
    return [lifecycle.create(tx, order) for order in orders]


def _stalls(tx: Tx, row: Snapshot) -> bool:
    guest = proxmox_store.known_guest(tx, row.scope, row.vmid) if row.method == "snapshot" else None
    return guest is not None and bool(guest_disks.snapshot_stalls(tx, guest))


def _require_exists(tx: Tx, person: Person, request: PruneRequest) -> None:
    """Check that the agent, guest or cluster of a request exists. Raises NotFound, Forbidden."""
    if request.agent_id:
        agent = agent_store.get(tx, request.agent_id, person.teams)
        if agent is None:
            raise NotFound(f"There is no agent '{request.agent_id}'.")
        person.require(agent.team_id, "operator", "patch")
    if request.guest_id:
        guest = proxmox_store.guest(tx, request.guest_id, person.teams)
        if guest is None:
            raise unknown_id.not_found("guest", request.guest_id)
        person.require(guest.team_id, "operator", "patch")
    names = proxmox_store.names(tx, person.teams, "cluster") if request.cluster else {}
    if request.cluster and request.cluster not in {*names, *names.values()}:
        raise NotFound(f"There is no cluster '{request.cluster}'.")


def _to_remove(found: Sequence[Snapshot], keep: int | None, hours: int | None, now: datetime) -> list[Snapshot]:
    """Return snapshots that are too old or beyond the number to keep per guest; foreign ones count only by age."""
    to_remove: list[Snapshot] = []
    counted: dict[tuple[str, int], int] = {}
    for row in found:  # the newest first
        place = (row.scope, row.vmid)
        old = hours is not None and now - (row.made_at or row.created_at) > timedelta(hours=hours)
        if row.state in MANAGED_STATES:
            counted[place] = counted.get(place, 0) + 1
            old = old or (keep is not None and counted[place] > keep)
        if old:
            to_remove.append(row)
    return to_remove[::-1]


def draft_orders(
    tx: Tx, to_remove: Sequence[Snapshot], actor: str, until: datetime, now: datetime, *, given_up: Collection[str] = ()
) -> tuple[list[StoredOrder], list[KeptSnapshot]]:
    """Return the orders that remove these snapshots, not yet stored, and the snapshots that are kept.

    ``given_up`` has the ids of those that an admin has chosen to remove although they are needed.
    """
    choice = _Choice.of(tx, to_remove, given_up, now)
    orders, kept, removals = [], [], dict[tuple[str, int], list[Snapshot]]()
    for row in to_remove:
        cause, reason = choice.skip_reason(tx, row, now)
        if not cause:
            removals.setdefault((row.scope, row.vmid), []).append(row)
        elif cause != "gone":
            kept.append(_kept(row, cause, reason))
    for place, rows in removals.items():
        order = choice.order(tx, place, rows[:MAX_SNAPSHOTS], actor, until, now)
        try:
            order_kind.find(KIND.name).require_allowed(tx, order, now)
        except Conflict as error:  # the admin may need the snapshots for the trouble that caused the pause
            kept += [_kept(row, PAUSED, error.message) for row in rows]
        else:
            orders.append(order)
            kept += [_kept(row, "too_many", _TOO_MANY) for row in rows[MAX_SNAPSHOTS:]]
    return orders, kept


def _kept(row: Snapshot, why: str, reason: str) -> KeptSnapshot:
    return KeptSnapshot(snapshot_id=row.id, name=row.name, vmid=str(row.vmid), why=why, reason=reason)


@dataclass(frozen=True)
class _Choice:
    """The data that decides whether a snapshot may be removed, and by which agent."""

    guests: dict[tuple[str, int], Any]
    readings: LastReadings
    busy: Collection[str]
    reporting: dict[tuple[str, str], str]
    agents: dict[str, Agent]
    needs: dict[str, Need]
    given_up: Collection[str]

    @classmethod
    def of(cls, tx: Tx, to_remove: Sequence[Snapshot], given_up: Collection[str], now: datetime) -> "_Choice":
        reporting = selection_store.reporting(tx, {row.team_id for row in to_remove})
        return cls(
            guests=snapshot_store.guests_of(tx, to_remove),
            readings=LastReadings.of(tx, {row.scope for row in to_remove}, now),
            busy=snapshot_store.in_use(tx, to_remove, now),
            reporting=reporting,
            agents=agent_store.get_many(tx, set(reporting.values())),
            needs=need.why_needed(tx, to_remove, now),
            given_up=given_up,
        )

    def agent(self, row: Snapshot) -> Agent | None:
        """Return the agent on the node that the guest is on now."""
        guest = self.guests.get((row.scope, row.vmid))
        return None if guest is None else self.agents.get(self.reporting.get((row.scope, guest.node), ""))

    def skip_reason(self, tx: Tx, row: Snapshot, now: datetime) -> tuple[str, str]:
        """Return why a snapshot cannot be removed, as a code and a sentence; both are empty if it can."""
        guest, agent = self.guests.get((row.scope, row.vmid)), self.agent(row)
        if row.state not in MANAGED_STATES or row.operation_id is None:
            return "foreign", "The name has the prefix of nanny-ops, but no known task took the snapshot."
        if row.operation_id in self.busy:
            return "in_use", f"{row.operation_id} has not ended and may still roll the guest back to it."
        presence = self.readings.get_presence(row, guest)
        if presence.exists is False:
            return "gone", ""
        if (found := self.needs.get(row.id)) and row.id not in self.given_up:
            is_of_state = found.code not in OF_GUEST  # programs know these three needs by one keyword
            return "kept_state" if is_of_state else found.code, found.reason
        if guest is None or guest.unknown_since is not None:
            return "unknown", presence.reason or "The state of its guest is unknown."
        if agent is None:
            return "no_agent", str(missing_agent.explain(tx, guest.scope, guest.node))
        if refusal := capability.refusal(agent, KIND.name):
            return "cannot", refusal
        for other in prune_store.open_on(tx, row.scope, f"{guest.kind}:{guest.vmid}"):
            return "ordered", f"{other.id} is {other.status}."
        try:
            policies.require_allowed(tx, agent, KIND.name, row.vmid, now)
        except Conflict as error:
            return "refused", error.message
        return "", ""

    def order(
        self, tx: Tx, place: tuple[str, int], snapshots: Sequence[Snapshot], actor: str, until: datetime, now: datetime
    ) -> StoredOrder:
        """Return the order that removes some snapshots of a guest."""
        guest, agent = self.guests[place], self.agent(snapshots[0])
        assert agent is not None  # noqa: S101  checked before
        replaced = Known.of(patch_status_store.find(tx, place[0], snapshots[0].target)).replaced
        named = [_doomed(row, replaced.get(row.operation_id or "", [])) for row in snapshots]
        spec = {"snapshots": named, "timeout_seconds": DEFAULT_TIMEOUT, "name": guest.name, "node": guest.node}
        if given_up := [row.name_on_node for row in snapshots if row.id in self.given_up]:
            spec["given_up"] = given_up
        created = Draft(target=f"{guest.kind}:{guest.vmid}", vmid=guest.vmid, spec=spec)
        return replace(order_service.build(KIND.name, agent, created, actor, until, now), team_id=snapshots[0].team_id)


def _doomed(row: Snapshot, images: list[str]) -> dict[str, Any]:
    found: dict[str, Any] = {"name": row.name_on_node, "operation_id": row.operation_id}
    if row.method == "backup":
        found["volume"] = row.name
    return found | {"images": images} if images and row.kind != KEPT_STATE else found


def _plain(result: PruneResult) -> list[Removal]:
    return [replace(removal, reason=plain(removal.reason), upid=plain(removal.upid)) for removal in result.removals]


def _store_outcomes(tx: Tx, order: StoredOrder, removals: Iterable[Removal], now: datetime) -> None:
    """Store the outcome for each named snapshot, with the reason if it was not removed."""
    scope, _ = status_update.place(tx, order)
    named = {item.name: item for item in order.request_as(PruneSpec).snapshots}
    for removal in removals:
        if (item := named.get(removal.name)) is None:
            continue
        kind, name = "backup" if item.volume else "snapshot", item.volume or item.name
        row = snapshot_store.named(tx, scope, order.vmid or 0, kind, name)
        if (row := row or snapshot_store.named(tx, scope, order.vmid or 0, KEPT_STATE, name)) is None:
            continue
        # A reading of Proxmox VE may miss the snapshot before this result arrives.
        if row.state not in EXISTING_STATES and (row.state, removal.outcome) != ("gone", "removed"):
            continue
        if removal.outcome in STATE_BY_RESULT:
            by = order.id if removal.outcome == "removed" else None
            snapshot.mark(tx, row, STATE_BY_RESULT[removal.outcome], now, removed_by=by, reason=removal.reason)
        else:
            row = replace(row, reason=removal.reason)
            if kind == "backup" and removal.outcome == "refused":  # no later attempt would end differently
                row = replace(row, expires_at=None, state="foreign" if row.kind == KEPT_STATE else row.state)
            snapshot_store.put(tx, row, known=True)
