"""Orders to roll a guest back to a snapshot that an order made, and what to tell a person beforehand."""

from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import NamedTuple

import msgspec

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.advisories import rollback as advisory_rollback
from nanny_ops.control.agents import capability, policies
from nanny_ops.control.agents import query as query_service
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.failure_details import downgrade_offer
from nanny_ops.control.failures import recent_updates
from nanny_ops.control.failures.interface import (
    after_restore,
    hold_rolled_back_versions,
    installed_since,
    reopen_after_rollback,
)
from nanny_ops.control.fleet import installed as fleet_installed
from nanny_ops.control.fleet import missing_agent, own_machine, snapshot, snapshot_status
from nanny_ops.control.fleet import readiness as fleet_readiness
from nanny_ops.control.fleet.store import (
    patch_status_store,
    proxmox_store,
    selection_store,
    snapshot_store,
)
from nanny_ops.control.fleet.store.proxmox_store import Guest
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.guests import naming
from nanny_ops.control.holds import pinning
from nanny_ops.control.holds.interface import PINS_KEY, describe_pinned_fixes
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders import target as order_target
from nanny_ops.control.orders.order_kind import Draft, OrderKind
from nanny_ops.control.orders.store import lease_store, order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.package_history.interface import record_rollback
from nanny_ops.control.patch_records.interface import repair_wait_of, rollback_undoes_upgrade
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.snapshots import backup_storage, forecast_rollback, guest_disks, served_storages, snapshot_update
from nanny_ops.control.snapshots.store import prune_store
from nanny_ops.control.update_status import package, status_update
from nanny_ops.errors import Conflict, NotFound, ValidationFailed
from nanny_ops.protocol import data_loss, kept_state
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.downgrade import RecentUpdate
from nanny_ops.protocol.kept_state import KeptState
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.order import Order, OrderResult
from nanny_ops.protocol.patch_order import ANY_STORAGE, PatchOptions
from nanny_ops.protocol.pins import from_output
from nanny_ops.protocol.pve import pending_changes
from nanny_ops.protocol.result_record import ResultRecord
from nanny_ops.protocol.rollback import RollbackPreview, RollbackRequest, permitting_operation
from nanny_ops.protocol.snapshot import SnapshotRow
from nanny_ops.protocol.text import phrases
from nanny_ops.protocol.text.clock import parse_reported, stamp_optional
from nanny_ops.protocol.text.plural import first_of

#: Outcomes after which the guest was rolled back, and those after which it may have been.
DONE = (Outcome.OK, Outcome.TARGET_STOPPED)
DOUBTFUL = (Outcome.ROLLBACK_FAILED, Outcome.UNKNOWN, Outcome.AGENT_ERROR)
UNCHECKED = "No health check has run since the rollback."
BY_HAND = "Roll it back in Proxmox VE."
#: Packages that a sentence names.
NAMED = 8


@dataclass(frozen=True, kw_only=True)
class RollbackSpec:
    """What is needed of a stored request."""

    snapshot: str = ""


@dataclass(frozen=True, kw_only=True)
class AutomaticRollback(RollbackRequest):
    """The rollback of a guest that a rollout has found broken, to the snapshot of its ended patch.

    A stored list can be wrong, and nobody is there to check it. So only the node says whether the snapshot exists.
    """

    patch_id: str


class _Undoing(NamedTuple):
    """What a rollback undoes: the updates of these packages, and the downgrades of these updates."""

    updates: list[str]
    downgrades: list[RecentUpdate]

    @property
    def warnings(self) -> list[str]:
        """Return a warning if it undoes a downgrade."""
        sources = first_of([one.source for one in self.downgrades], NAMED)
        warning = f"This undoes the downgrade of {sources}. A failure that the downgrade fixed can return."
        return [warning] if self.downgrades else []


class RollbackKind(OrderKind[RollbackRequest, OrderResult, Order]):
    """Rolls one guest back."""

    name = "rollback"
    noun = "rollback"
    request = RollbackRequest
    #: The person has agreed to discard what the guest has written until now, and not its next hours too.
    lifetime = timedelta(minutes=15)
    uncancellable = "The guest is already being rolled back."

    def draft(self, tx: Tx, person: Person, agent: Agent, request: RollbackRequest, now: datetime) -> Draft:
        """Check the snapshot, the agent and its policy. Raises Conflict, NotFound, ValidationFailed."""
        del person
        target = order_target.find(tx, agent, request.vmid)
        if (guest := target.guest) is None:
            raise NotFound(f"The agent on {agent.hostname} has reported no guest {target.vmid}.")
        made_before = _creating_patch(tx, guest, request, now)
        _require_free(tx, guest, now, is_automatic=isinstance(request, AutomaticRollback))
        _require_allowed(tx, agent, guest.vmid, now)
        spec = {"snapshot": request.snapshot, "made_before": made_before, "timeout_seconds": request.timeout_seconds}
        if storage := backup_storage.of_guest(tx, agent, guest, _wanted_storage(tx, made_before, request)):
            spec["backup_storage"] = storage
        if request.start:
            spec["start"] = True
        if isinstance(request, AutomaticRollback) and _outside_files(tx, made_before):
            spec["guards_state"] = True
        return Draft(target=target.name, vmid=guest.vmid, spec=spec)

    def for_agent(self, tx: Tx, order: StoredOrder, agent: Agent, now: datetime) -> StoredOrder:
        """Check the agent and its policy. Raises Conflict."""
        _require_allowed(tx, agent, order.vmid, now)
        return order

    def longest_seconds(self, order: StoredOrder) -> int:
        """Return the time for keeping the guest's state and for the rollback."""
        return kept_state.SECONDS + order.spec.timeout_seconds

    def on_result(self, tx: Tx, order: StoredOrder, result: OrderResult, now: datetime) -> None:
        """Forget the guest's last check, which makes its updates and fixes unknown and a new check due."""
        snapshot_update.remember_kept_states(tx, order, result.kept_states, now)
        if order.outcome not in (*DONE, *DOUBTFUL):
            return
        record_rollback(tx, order, order.request_as(RollbackSpec).snapshot, is_done=order.outcome in DONE)
        scope, target = status_update.place(tx, order)
        row = snapshot_store.named(tx, scope, order.vmid or 0, "snapshot", order.request_as(RollbackSpec).snapshot)
        pins = pinning.at(tx, TargetId(scope, target))
        if (kept := patch_status_store.find(tx, scope, target)) is not None:
            body = {**kept.body, fleet_installed.KEY: None, fleet_installed.CHECK_DUE: True}
            body.pop(PINS_KEY, None)
            body |= status_update.STARTED_ANEW if order.outcome in DONE else {"services": []}
            if row is not None and _undoes_upgrade(tx, row):
                body |= {"system": None, fleet_readiness.KEY: None}
            unread = replace(kept, looked_at=None, tried_at=None, trouble=fleet_installed.UNREAD, trouble_outcome=None)
            patch_status_store.put(tx, replace(unread, body=body))
        undoing = _undoing(tx, row, now)
        brought_back = recent_updates.versions_of(*undoing.downgrades)
        package.forget_since(tx, order, [name for name, _ in brought_back])
        pinning.store(tx, TargetId(scope, target), pinning.Pins(from_output(result.output)).after(pins))
        if row is not None:
            advisory_rollback.reopen(tx, scope, target, row.made_at or row.created_at, now)
        if order.outcome in DONE and row is not None:
            reopen_after_rollback(tx, TargetId(scope, target), undoing.downgrades)
            after_restore(tx, order, brought_back)
            hold_rolled_back_versions(tx, order, row.made_at or row.created_at, now)
        if order.outcome in DONE and row is not None and row.state in (*snapshot_store.MANAGED_STATES, "gone"):
            snapshot.mark(tx, row, "rolled_back", now, reason="")
        losses = discarded(tx, order).values("data_loss") if order.outcome in DONE and order.parent_id is None else ()
        added = [*map(phrases.sentence, losses), describe_pinned_fixes(tx, order.team_id, TargetId(scope, target))]
        if any(added):
            order_store.change(tx, order.id, reason=" ".join(filter(None, [order.reason, *added])))

    def on_end(self, tx: Tx, order: StoredOrder, now: datetime) -> None:
        """Ask for an inventory, which would else show the guest as stopped for minutes."""
        if order.started_at:
            query_service.ask(tx, [order.agent_id], "proxmox", now)


def kept_states(order: StoredOrder) -> list[KeptState]:
    """Return the states that a rollback has kept."""
    return msgspec.convert((order.result or {}).get("kept_states", []), list[KeptState])


def discarded(tx: Tx, order: StoredOrder) -> ResultRecord:
    """Return the period that a completed rollback has discarded, and the state that it has kept."""
    scope, _ = status_update.place(tx, order)
    row = snapshot_store.named(tx, scope, order.vmid or 0, "snapshot", order.request_as(RollbackSpec).snapshot)
    states = kept_states(order)
    # The guest has written nothing since its shutdown for the kept state.
    end = next((parse_reported(one.made_at) for one in states), None) or order.finished_at
    start = (row.made_at or row.created_at) if row else None
    seconds = int((end - start).total_seconds()) if start and end and start <= end else None
    periods = data_loss.periods(stamp_optional(start), seconds)
    return data_loss.kept(states).adding(data_loss=data_loss.describe(periods, 1, None))


def preview(tx: Tx, person: Person, snapshot_id: str, now: datetime) -> RollbackPreview:
    """Say what a rollback to a snapshot would do, and what stands in its way. Raises NotFound."""
    row = snapshot.show(tx, person, snapshot_id, now)
    guest = proxmox_store.guest(tx, row.guest_id or "", person.teams)
    agent_id = selection_store.reporting(tx, [guest.team_id]).get((guest.scope, guest.node), "") if guest else ""
    stored = snapshot_store.named(tx, guest.scope, guest.vmid, "snapshot", row.name) if guest else None
    undoing = _undoing(tx, stored, now)
    doubts = _warnings(tx, guest, row.name, stored, undoing) if guest else []
    try:
        _require_usable(tx, row)
        if (agent := agent_store.get(tx, agent_id, person.teams)) is None:
            unreported = f"No agent reports guest {row.vmid}."
            reason = missing_agent.explain(tx, guest.scope, guest.node) if guest else unreported
            raise Conflict(f"{reason} {BY_HAND}")  # noqa: TRY301
        request = RollbackRequest(agent_id=agent.id, vmid=row.vmid, snapshot=row.name)
        order_service.draft_step(tx, person, "rollback", agent, request, now)  # an emergency overrides the gate
        doubts += (
            forecast_rollback.refusals(tx, agent, guest, _wanted_storage(tx, row.operation_id, request))
            if guest
            else ()
        )
        refusal = ""
    except (Conflict, NotFound, ValidationFailed) as error:
        refusal = error.message
    return RollbackPreview(
        snapshot=row.name,
        made_at=row.made_at,
        guest_id=row.guest_id,
        guest=row.guest,
        vmid=row.vmid,
        node=row.node,
        agent_id=agent_id,
        effects=_effects(guest, undoing.updates) if guest else [],
        warnings=list(map(str, doubts)),
        refusal=refusal,
        actions=Advice.of(*doubts).actions,
    )


def _wanted_storage(tx: Tx, patch_id: str | None, request: RollbackRequest) -> str:
    """Return the patch's storage for a backup of the current state; for a person, any storage if it had none."""
    patch = order_store.find(tx, patch_id or "")
    storage = patch.request_as(PatchOptions).backup_storage if patch else ""
    return storage if storage or isinstance(request, AutomaticRollback) else ANY_STORAGE


def _outside_files(tx: Tx, patch_id: str | None) -> list[str]:
    """Return the files with state that the snapshot of a patch lacks; only the changed ones if it has seen any."""
    state = patch_store.read_report(tx, patch_id or "").outside_state
    return (state.changed or state.files) if state else []


def _undoes_upgrade(tx: Tx, row: snapshot_store.Snapshot) -> bool:
    return rollback_undoes_upgrade(tx, row.team_id, row.scope, row.target, row.made_at or row.created_at)


def _of_earlier_try(tx: Tx, row: snapshot_store.Snapshot) -> str:
    """Return the snapshot of the first try that the same run has kept before this one; empty if there is none."""
    patch = order_store.find(tx, row.operation_id or "")
    if patch is None or not patch.parent_id:
        return ""
    for other in snapshot_store.of_rollout(tx, patch.parent_id, row.target).get((row.scope, row.target), []):
        if other.id == row.id:
            break
        if other.state == "kept":
            return other.name
    return ""


def _creating_patch(tx: Tx, guest: Guest, request: RollbackRequest, now: datetime) -> str | None:
    """Return the patch that made the snapshot of a request. Raises Conflict, ValidationFailed."""
    if isinstance(request, AutomaticRollback):
        return request.patch_id
    kind = snapshot_store.KEPT_STATE if kept_state.is_kept_state(request.snapshot) else "snapshot"
    if (row := snapshot_store.named(tx, guest.scope, guest.vmid, kind, request.snapshot)) is None:
        raise ValidationFailed(
            Advice.of(
                f"snapshot: nanny-ops did not take a snapshot {request.snapshot!r} of guest {guest.vmid}, and only "
                "rolls back to its own snapshots; ",
                Action.LIST_SNAPSHOTS(str(guest.vmid)),
                " lists them.",
            ),
            field="snapshot",
        )
    _require_usable(tx, snapshot.to_responses(tx, [row], now)[0])
    return row.operation_id


def _require_usable(tx: Tx, row: SnapshotRow) -> None:
    """Raise Conflict unless it is a snapshot that an ended order made, and that may still exist."""
    if row.kind == snapshot_store.KEPT_STATE:
        raise Conflict(
            f"{row.name} is a kept state; 'nanny-ops snapshot show {row.name}' says how to recover its files."
        )
    if row.kind != "snapshot":
        raise Conflict(f"{row.name} is a backup; restore it in Proxmox VE.")
    if row.there is False:
        raise Conflict(f"The snapshot {row.name} does not exist any more. {row.why}".strip())
    if row.operation_id is None:
        raise Conflict(f"No known task took the snapshot {row.name}, so nanny-ops does not use it. {BY_HAND}")
    if row.in_use:
        if (order := order_store.find(tx, row.operation_id)) and (wait := repair_wait_of(order)):
            raise Conflict(wait.describe(str(row.vmid)))
        raise Conflict(f"The patch {row.operation_id} has not ended; wait for it, or cancel it.")


def _require_free(tx: Tx, guest: Guest, now: datetime, *, is_automatic: bool) -> None:
    """Raise Conflict for the control plane's own guest, and for one whose snapshots another order is about."""
    if any(own.id == guest.id for own in own_machine.guests(tx, guest.team_id, [guest.scope])):
        raise Conflict(
            f"The control plane runs in guest {guest.vmid}, so the rollback would discard the record of this task. "
            f"{BY_HAND}"
        )
    target = f"{guest.kind}:{guest.vmid}"
    if (holder := lease_store.on_target(tx, guest.scope, target, now)) and (wait := repair_wait_of(holder)):
        raise Conflict(wait.describe(str(guest.vmid)))
    for other in prune_store.open_on(tx, guest.scope, target):
        if is_automatic and other.kind == "prune":  # an earlier night's snapshot expires at this hour; they take turns
            continue
        raise Conflict(f"The task {other.id} about the snapshots of guest {guest.vmid} is {other.status}.")


def _require_allowed(tx: Tx, agent: Agent, vmid: int | None, now: datetime) -> None:
    """Raise Conflict if the agent gets no rollback, or its policy forbids the rollback."""
    if refusal := capability.refusal(agent, RollbackKind.name):
        raise Conflict(f"{refusal} Alternatively, roll the guest back in Proxmox VE.")
    if (policy := policies.get_policy(tx, agent)) is not None:
        limited = policy.scripts is not None or policy.signatures == "offline" or policy.threshold > 1
        operation = permitting_operation(policy.operations or (), limits_scripts=limited)
        operation = operation if policy.ordered_rollbacks else RollbackKind.name
        policies.require_allowed(tx, agent, operation, vmid, now, mode="apply")


def _undoing(tx: Tx, row: snapshot_store.Snapshot | None, now: datetime) -> _Undoing:
    if row is None:
        return _Undoing([], [])
    status, since = patch_status_store.find(tx, row.scope, row.target), row.made_at or row.created_at
    updates = installed_since(tx, status, since, now)
    downgraded = [one.update for one in recent_updates.record_of(status).downgraded if one.at >= since]
    # An update that came after the snapshot is not in it, whether or not it was downgraded since.
    # The list of a patch lacks the updates that the patch itself has downgraded.
    patches = order_store.get_many(tx, [one.patch_id for one in downgraded])
    later = {key for key, patch in patches.items() if (patch.finished_at or now) >= since}
    return _Undoing(updates, [one for one in downgraded if not (one.patch_id in later or any(map(one.has, updates)))])


def _effects(guest: Guest, updates: list[str]) -> list[str]:
    named = f": {first_of(updates, NAMED)}" if updates else ""
    stop = "HA shuts the guest down" if guest.body.get("ha_state") else "The guest is shut down"
    power = {
        "running": f"{stop}, and it is started again afterwards.",
        "stopped": "The guest is stopped, and stays stopped.",
    }
    return [
        "All data written to the guest's disks since the snapshot is discarded: files, databases, mail and logs.",
        "The current state is kept until you remove it or get a reminder, so that you can recover files from it.",
        "The guest's configuration in Proxmox VE is rolled back too.",
        power.get(guest.status, "If the guest runs, it is shut down and started again."),
        f"The updates installed since the snapshot are undone{named}.",
        "Recent updates are then held; if the faulty update is known, only that update is held.",
    ]


def _warnings(
    tx: Tx, guest: Guest, name: str, row: snapshot_store.Snapshot | None, undoing: _Undoing
) -> list[str | Advice]:
    warnings: list[str | Advice] = list(served_storages.rollback_warnings(tx, guest))
    named = naming.in_command(tx, guest.team_id, guest.scope, f"{guest.kind}:{guest.vmid}")
    if downgrade_offer.of(tx, TargetId(guest.scope, f"{guest.kind}:{guest.vmid}"), named, ()).command:
        warnings.append(
            Advice.of("To downgrade only the faulty update without a rollback, run ", Action.DOWNGRADE(named), ".")
        )
    if row and _undoes_upgrade(tx, row):
        warnings.append("The guest was upgraded to another release since this snapshot, and returns to the old one.")
    warnings += undoing.warnings
    if row and (earlier := _of_earlier_try(tx, row)):
        warnings.append(
            "This undoes only part of a run: the updates of its earlier patches stay. 'nanny-ops snapshot "
            f"rollback {earlier}' undoes those updates too."
        )
    if changes := guest.body.get("pending_changes"):
        warnings.append(f"Its pending changes in Proxmox VE are discarded ({pending_changes.listed(changes)}).")
    if row and (files := _outside_files(tx, row.operation_id)):
        warnings.append(f"The snapshot lacks {first_of(files, 3)}. The old programs may fail on the newer data.")
    if guest.lock:
        warnings.append(f"The guest is locked ({guest.lock}). Proxmox VE cannot roll back a locked guest.")
    if guest.body.get("ha_state") == "error":
        warnings.append("The HA state of the guest is 'error', in which HA would not start it again.")
    listed = snapshot_status.listed_in(guest.body)
    own = snapshot_status.find_listed(row, listed, guest.name) if row else None
    newer = [item.name for item in listed if own and own.at and (item.at > own.at or item.parent == name)]
    if newer and (storages := [item.name for item in guest_disks.setups_in_use(tx, guest) if item.is_newest_only]):
        warnings.append(
            f"The storage {', '.join(storages)} can only be rolled back to its newest snapshot. "
            f"First remove {', '.join(newer)} in Proxmox VE; nanny-ops removes nothing for a rollback. "
            "A kept state on ZFS cannot be read without the snapshot of its patch."
        )
    if series := guest_disks.snapshot_series(tx, guest):
        warnings.append(
            f"Another tool takes ZFS snapshots of the guest's disks ({', '.join(series)}). If such a snapshot is "
            f"newer than {name}, the rollback is refused before the guest is stopped, and the error lists the "
            "snapshots to remove."
        )
    return warnings
