"""Reboots: completed only when it is proved that the target has restarted.

An agent reports the marks of its target before and after: a boot id, or the start of a container's first process.
"""

from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any

import msgspec

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.agents import capability, policies
from nanny_ops.control.agents import query as query_service
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.dependencies import node_storage
from nanny_ops.control.fleet import shared_services
from nanny_ops.control.orders import target as order_target
from nanny_ops.control.orders.order_kind import Draft, OrderKind
from nanny_ops.control.orders.store import lease_store, order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.orders.target import Target
from nanny_ops.control.patch_records.spec import RebootProof, RebootSpec
from nanny_ops.control.reboots import kernel
from nanny_ops.control.reboots.store import reboot_store
from nanny_ops.control.update_status import status_update
from nanny_ops.errors import Conflict, ValidationFailed
from nanny_ops.protocol import kernel_trial
from nanny_ops.protocol.agents.realtime import REBOOT_OPERATIONS
from nanny_ops.protocol.logic import node_reboot, target_key
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.operation import Outcome, Status
from nanny_ops.protocol.reboot import JOB_WAIT, Reboot, RebootRecord, RebootRequest, RebootResult
from nanny_ops.protocol.text.clock import stamp, stamp_optional

CONTAINERS = "this is a virtual machine; this agent can reboot containers and hosts only."
UNCONFIRMED_REBOOT = (
    "The agent acknowledged the reboot, but no report confirmed it in time, so it is unknown whether the target "
    "restarted. A confirmation within the next hour is still accepted."
)
UNREPORTED = (
    "The agent started the reboot and did not report again in time, so the result is unknown. A late result is still "
    "accepted."
)


class RebootKind(OrderKind[RebootRequest, RebootResult, Reboot]):
    """Reboots of hosts and guests."""

    name = "reboot"
    noun = "reboot"
    request, result, response = RebootRequest, RebootResult, Reboot
    channel = REBOOT_OPERATIONS
    lifetime = timedelta(hours=1)
    uncancellable = "The agent has started this reboot; it can no longer be cancelled."
    hidden = frozenset({"overrun"})
    outlives_expiry = reports_without_claim = False

    def draft(self, tx: Tx, person: Person, agent: Agent, request: RebootRequest, now: datetime) -> Draft:
        """Check a request and return its draft. Raises Conflict, ValidationFailed."""
        del person
        target = order_target.find(tx, agent, request.vmid, request.lxc_id)
        if target_key.parse(target.name).is_vm and capability.is_nannyagent(agent):
            raise ValidationFailed(f"vmid: {CONTAINERS}", field="vmid")
        policies.require_allowed(tx, agent, self.name, target.vmid, now)
        _require_no_other(tx, agent, target)
        spec = {"reason": plain(request.reason), "timeout_seconds": request.timeout_seconds, "force": request.force}
        if target.vmid is None and (expected := kernel.expected(tx, agent)):
            spec["kernel"] = expected
        return Draft(target=target.name, vmid=target.vmid, spec=spec)

    def on_start_request(self, tx: Tx, order: StoredOrder, now: datetime) -> tuple[StoredOrder, str]:
        """Let nodes that depend on each other reboot in turn: one that is shutting down still counts in a check."""
        agent = _unforced_node(tx, order)
        if agent is None or agent.cluster_pk is None:
            return order, ""
        # The inventory may lack Ceph or HA, so a reboot that nobody attends always waits.
        if not (order.request_as(RebootSpec).keep_quorum or shared_services.of(tx, agent).bind_nodes):
            return order, ""
        lease_store.lock_target(tx, agent.cluster_pk, "host")
        other = reboot_store.rebooting_node(tx, agent.cluster_pk, now)
        return order, f"{other} is rebooting in the same cluster." if other else ""

    def on_lease(self, tx: Tx, order: StoredOrder, now: datetime, *, amends: bool) -> tuple[StoredOrder, str]:
        """Refuse to reboot a node under the disks of other nodes' guests, which the node itself cannot know."""
        del now, amends
        agent, parent = _unforced_node(tx, order), order_store.find(tx, order.parent_id) if order.parent_id else None
        # A maintenance asks in its gates: the inventory may not have its migrations yet.
        if agent is None or (parent is not None and parent.kind == "maintenance"):
            return order, ""
        objection = node_storage.reboot_objection(tx, agent)
        return order, f"{objection} {node_reboot.how_to_force(f'{agent.hostname} --host')}" if objection else ""

    def longest_seconds(self, order: StoredOrder) -> int:
        """Return the timeout and the wait for a guest's jobs; with a kernel trial, the time for both boots."""
        spec = order.request_as(RebootSpec)
        if order.vmid and order.claim and not (spec.force or spec.after_patch):
            return spec.timeout_seconds + JOB_WAIT
        return kernel_trial.longest_seconds(spec.timeout_seconds) if spec.kernel_trial else spec.timeout_seconds

    def read_result(self, result: RebootResult, *, succeeded: bool) -> dict[str, Any]:
        """Return the marks of the target; a success needs two that differ. Raises ValidationFailed."""
        if succeeded and not (result.before and result.after and result.before != result.after):
            raise ValidationFailed("after must differ from before, or the reboot is not proved.", field="after")
        marks: dict[str, Any] = {"before": plain(result.before), "after": plain(result.after)}
        if result.applied_changes:
            marks["applied_changes"] = [plain(change) for change in result.applied_changes]
        if result.trial is not None:
            marks["trial"] = msgspec.to_builtins(_printable(result.trial))
        if result.lock:
            marks["lock"] = plain(result.lock)
        return marks | {"end": plain(result.end)} if result.end else marks

    def to_record(self, order: StoredOrder) -> RebootRecord:
        """Return a reboot as its agent gets it."""
        spec = order.request_as(RebootSpec)
        return RebootRecord(
            id=order.id,
            agent_id=order.agent_id,
            lxc_id=target_key.parse(order.target).lxc_id,
            vmid=str(order.vmid or ""),
            target=order.target,
            expires_at=stamp(order.expires_at),
            reason=spec.reason,
            requested_at=stamp(order.created_at),
            status=order.status,
            timeout_seconds=spec.timeout_seconds,
            acknowledged_at=stamp_optional(order.started_at) or "",
            completed_at=stamp_optional(order.finished_at) or "",
            error_message=order.reason,
            keep_quorum=spec.keep_quorum,
            allow_quorum_loss=spec.allow_quorum_loss,
            after_patch=spec.after_patch,
            served_storages=spec.served_storages,
            kernel_trial=spec.kernel_trial,
            force=spec.force,
        )

    def read_record(self, record: dict[str, Any]) -> dict[str, Any]:
        """Return the spec of an order that its agent gives back. Raises msgspec.ValidationError."""
        sent = msgspec.convert(record, RebootRecord)
        spec = {"reason": plain(sent.reason), "timeout_seconds": sent.timeout_seconds, "force": sent.force}
        return spec | {"kernel_trial": True} if sent.kernel_trial else spec

    def to_response(self, order: StoredOrder) -> Reboot:
        """Return a reboot as the API shows it."""
        spec, proof = order.request_as(RebootSpec), order.result_as(RebootProof)
        return Reboot(
            id=order.id,
            agent_id=order.agent_id,
            target=order.target,
            lxc_id=target_key.parse(order.target).lxc_id,
            vmid=str(order.vmid or ""),
            status=order.status,
            outcome=order.outcome,
            reason=spec.reason,
            explanation=order.reason,
            timeout_seconds=spec.timeout_seconds,
            created_by=order.created_by,
            created_at=stamp(order.created_at),
            updated_at=stamp(order.updated_at),
            expires_at=stamp(order.expires_at),
            acknowledged_at=stamp_optional(order.started_at),
            finished_at=stamp_optional(order.finished_at),
            before=proof.before,
            after=proof.after,
            force=spec.force,
        )

    def on_expiry(self, tx: Tx, order: StoredOrder, now: datetime) -> tuple[Outcome, str]:
        """Return that the outcome of a reboot that has begun is unknown."""
        if order.status != Status.RUNNING:
            return super().on_expiry(tx, order, now)
        return Outcome.UNKNOWN, UNREPORTED if order.claim else UNCONFIRMED_REBOOT

    def on_end(self, tx: Tx, order: StoredOrder, now: datetime) -> None:
        """Update the patch status; ask for an inventory after the reboot of a guest, which would else lag."""
        if order.outcome == Outcome.OK or kernel.has_returned(order):
            status_update.after_reboot(tx, order, now)
        if order.vmid and order.started_at:
            query_service.ask(tx, [order.agent_id], "proxmox", now)


def _printable(trial: kernel_trial.KernelTrial) -> kernel_trial.KernelTrial:
    return replace(
        trial,
        old_kernel=plain(trial.old_kernel),
        new_kernel=plain(trial.new_kernel),
        missing=[plain(item) for item in trial.missing],
        note=plain(trial.note),
    )


def _unforced_node(tx: Tx, order: StoredOrder) -> Agent | None:
    """Return the agent whose host an order reboots; None for a guest, and with force."""
    return None if order.vmid or order.request_as(RebootSpec).force else agent_store.find(tx, order.agent_id)


def _require_no_other(tx: Tx, agent: Agent, target: Target) -> None:
    scope = lease_store.scope_of(tx, agent.id, target.vmid)
    lease_store.lock_target(tx, scope, target.name)
    other = reboot_store.open_on(tx, scope, target.name)
    if other is not None:
        raise Conflict(f"The reboot {other.id} of {target.name} is {other.status}.", id=other.id, status=other.status)
