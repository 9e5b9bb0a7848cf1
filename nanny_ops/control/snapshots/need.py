"""Why a snapshot, a backup or a kept state is still needed, whatever its age.

Every removal asks :func:`why_needed`: the sweep, a request, a node maintenance, and an order again before its lease.
A node cannot ask, so each patch brings it the names of the needed copies. Only a request for a named guest overrules
the answer.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Literal

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures import condition, failure_history
from nanny_ops.control.failures.failure_history import FailureHistory
from nanny_ops.control.fleet import snapshot
from nanny_ops.control.fleet.snapshot_status import listed_in
from nanny_ops.control.fleet.store import proxmox_store, snapshot_store
from nanny_ops.control.fleet.store.snapshot_store import KEPT_STATE, MANAGED_STATES, Snapshot
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.guests import naming
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.pause import store as pause_store
from nanny_ops.control.snapshots import backup_storage
from nanny_ops.control.snapshots.store import prune_store
from nanny_ops.protocol.kept_state import LAST_COPY_LIFETIME, NOTICE, KeptState
from nanny_ops.protocol.pve.volume import storages_of
from nanny_ops.protocol.snapshot import SnapshotRow, skips_mounts
from nanny_ops.protocol.text.clock import stamp_optional
from nanny_ops.protocol.text.local_times import moment

#: ``discarded``: a kept state has data that the guest has lost; ``kept_state``: another one has not had its time;
#: ``stream_base``: a kept state cannot be read without this snapshot.
Code = Literal["needs_repair", "open_failure", "discarded", "kept_state", "stream_base"]
PAUSED = "The removal waits for the end of the pause."


@dataclass(frozen=True)
class Need:
    """Why a copy stays."""

    code: Code
    reason: str
    #: When the need ends; None if no date ends it.
    until: datetime | None = None
    #: Of discarded data that has reached a limit, so that a reminder is due: that limit as a sentence.
    limit: str = ""
    #: What a removal would destroy, where that is more than a way back.
    copy: str = ""


def why_needed(tx: Tx, rows: Collection[Snapshot], now: datetime) -> dict[str, Need]:
    """Return the need of each copy that has one, by the id of its row."""
    rows = [row for row in rows if row.state in MANAGED_STATES]
    states = snapshot_store.kept_states(tx, {row.team_id for row in rows}, {row.vmid for row in rows})
    reported = snapshot_store.reported_states(tx, states)
    histories = _histories(tx, rows)
    found, bases = {}, {}
    for row in states:
        state = reported.get(row.id)
        if not _is_lost(tx, row, now) and (need := _of_guest(tx, row, histories) or _of_state(tx, row, state, now)):
            found[row.id] = need
            if state is not None and row.method == "stream":
                reason = f"The kept state {row.name} can only be read together with this snapshot."
                bases[row.scope, row.vmid, state.base] = Need("stream_base", reason, need.until)
    for row in rows:
        if row.kind == KEPT_STATE:
            continue
        base, need = bases.get((row.scope, row.vmid, row.name)), _of_guest(tx, row, histories)
        need = replace(base, until=None) if base and need else base or need
        if need and not _is_lost(tx, row, now):
            found[row.id] = need
    return {row.id: found[row.id] for row in rows if row.id in found}


def of_guest(tx: Tx, scope: str, vmid: int, now: datetime) -> dict[str, Need]:
    """Return the needs of a guest's copies, by the names that orders and nodes use."""
    only = None if tx.only_reads else vmid  # a plan asks for each of its guests, so it reads them together

    def read() -> dict[int, dict[str, Need]]:
        rows, found = snapshot_store.managed(tx, scope, only), dict[int, dict[str, Need]]()
        needs = why_needed(tx, rows, now) if rows else {}
        for row in rows:
            if row.id in needs:
                found.setdefault(row.vmid, {})[row.name_on_node] = needs[row.id]
        return found

    return tx.found(("needed copies", scope, only, now), read).get(vmid, {})


def has_discarded_data(state: KeptState | None) -> bool:
    """Return whether a kept state has data that its guest has lost; one that no task has reported may."""
    return state is None or state.has_discarded_data


def removal_command(tx: Tx, row: Snapshot) -> str:
    """Return the command with which an admin confirms that the copies of a guest are not needed."""
    return f"nanny-ops snapshot prune --guest {naming.in_command(tx, row.team_id, row.scope, row.target)} --keep 0"


def to_responses(tx: Tx, rows: Sequence[Snapshot], now: datetime) -> list[SnapshotRow]:
    """Return rows as the API shows them, with their needs and what follows from those for their expiries."""
    needs, is_off = why_needed(tx, rows, now), prune_store.is_pruning_switched_off(tx)
    found = []
    for row, shown in zip(rows, snapshot.to_responses(tx, rows, now), strict=True):
        need, end, exists = needs.get(row.id), row.expires_at, row.state in MANAGED_STATES
        reason = need.reason if need else ""
        if need and need.until and end:
            end = max(end, need.until)
        if not need and exists and end and end <= now and pause_store.of_team(tx, row.team_id, now):
            reason = PAUSED
        outlives = (exists and is_off) or (need is not None and need.until is None)
        found.append(replace(shown, expires_at=stamp_optional(end), outlives_expiry=outlives, stays_because=reason))
    return found


def _histories(tx: Tx, rows: Sequence[Snapshot]) -> Mapping[TargetId, FailureHistory]:
    places = {TargetId(row.scope, row.target) for row in rows}
    if len(places) == 1:  # each patch asks for its own guest, and must not read the whole team
        return {place: failure_history.at(tx, place) for place in places}
    teams = {row.team_id for row in rows}
    return {place: own for team_id in teams for place, own in failure_history.of_team(tx, team_id).items()}


def _of_guest(tx: Tx, row: Snapshot, histories: Mapping[TargetId, FailureHistory]) -> Need | None:
    if (own := histories.get(TargetId(row.scope, row.target))) is None:
        return None
    is_broken = condition.needs_repair_check(own) or condition.is_given_up(own)
    if not is_broken and (condition.of(own).may_be_broken or own.is_half_installed):
        # Schedules still patch such a guest, so the snapshots of its later patches would pile up.
        maker = order_store.find(tx, row.operation_id or "")
        is_broken = row.kind == KEPT_STATE or maker is None or maker.created_at <= max(own.broken_at, own.lost_at)
    copy = "data that the guest has lost" if row.kind == KEPT_STATE else ""
    if is_broken:
        return Need("needs_repair", "It stays until the guest is known to work again.", copy=copy)
    # The cause may be in any patch before the failure, and an earlier update may have converted the data.
    failures = (one for one in own.regressions if one.symptom.is_open and not one.is_accepted)
    if any(one.symptom.patch_id == row.operation_id or row.created_at <= one.found_at for one in failures):
        return Need(
            "open_failure",
            "It stays while a failure after its patch is open.",
            copy=copy or "its data from before a patch with an open failure",
        )
    return None


def _of_state(tx: Tx, row: Snapshot, state: KeptState | None, now: datetime) -> Need | None:
    if not has_discarded_data(state):
        if row.expires_at is not None and row.expires_at <= now:
            return None
        return Need("kept_state", "It has the state from before a downgrade.", row.expires_at)
    limit, reason = _limit(tx, row, now), "It may be the only copy of discarded data."
    if not limit or row.reminded_at is None or row.expires_at is None:
        reason += f" It stays until you run '{removal_command(tx, row)}', or until {NOTICE.days} days after a reminder."
        return Need("discarded", reason, limit=limit, copy="discarded data")
    if row.expires_at <= now:
        return None
    reason += f" {limit} It is removed after {moment(row.expires_at)}."
    return Need("discarded", reason, row.expires_at, limit, "discarded data")


def _limit(tx: Tx, row: Snapshot, now: datetime) -> str:
    """Return the limit that discarded data has reached; empty if none."""
    if now - row.created_at >= LAST_COPY_LIFETIME:  # by the control plane's clock, since the node's may be behind
        return f"It has been kept for {LAST_COPY_LIFETIME.days} days."
    if (guest := proxmox_store.known_guest(tx, row.scope, row.vmid)) is None:
        return ""
    storages = backup_storage.on_node(tx, guest)
    used = [row.storage] if row.method == "backup" else storages_of(guest.body)
    full = [name for name in used if name in storages and storages[name].full_since is not None]
    return f"The storage {full[0]} is nearly full." if full else ""


def _is_lost(tx: Tx, row: Snapshot, now: datetime) -> bool:
    """Return whether a copy went with its guest, or an admin's removal has left only its lock."""
    if row.method == "backup" or (guest := snapshot_store.guests_of(tx, [row]).get((row.scope, row.vmid))) is None:
        return False
    if guest.gone_at is not None:
        return True
    # A list may also show its creation as incomplete; ``fleet.snapshot`` ends the retention only for a removal.
    if not skips_mounts(row.name) or row.expires_at is None or row.expires_at > now:
        return False
    return any(one.name == row.name and one.incomplete for one in listed_in(guest.body))
