"""Whether a host runs the kernel that it was rebooted for.

A boot loader that keeps starting another one would otherwise have the host drained and rebooted in every window.
"""

from collections.abc import Mapping
from datetime import timedelta
from typing import Any, Literal

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.spec import RebootProof, RebootSpec
from nanny_ops.protocol.agents.kernels import UNPIN, pin_command
from nanny_ops.protocol.kernel_trial import KernelPin, KernelTrial
from nanny_ops.protocol.operation import Status
from nanny_ops.protocol.text.clock import EPOCH, parse_reported

#: An agent reports its kernel at its start, but that reading may arrive after the result of the reboot.
REPORTED_WITHIN = timedelta(minutes=1)
REMEDY = f"Correct its boot loader and reboot it, or pin the kernel that runs ('{pin_command()}')."
PIN_REMEDY = (
    "nanny-ops has pinned that kernel, but the boot loader does not follow the pin. Check 'proxmox-boot-tool status' "
    f"and the default entry of the boot loader, or remove the pin with '{UNPIN}'."
)


def expected(tx: Tx, agent: Agent) -> str:
    """Return the kernel of a host's next boot by its last patch or dry run; empty if unknown."""
    found = patch_status_store.find(tx, agent.cluster_pk or agent.id, patch_status_store.host_key(agent.id))
    return str(found.body.get("kernel_newest", "")) if found else ""


def trial_of(order: StoredOrder | None) -> KernelTrial | None:
    """Return the trial boot of a reboot; None for any other order, and for a reboot without a trial."""
    return order.result_as(RebootProof).trial if order is not None and order.kind == "reboot" else None


def has_returned(order: StoredOrder | None) -> bool:
    """Return whether an order is a reboot with a trial after which the node runs its old kernel again."""
    trial = trial_of(order)
    return trial is not None and trial.is_unconfirmed


def verify(agent: Agent, reboot: StoredOrder | None) -> tuple[Literal["ok", "unknown", "failed"], str]:
    """Return whether a host runs the expected kernel after a reboot, and why not."""
    if reboot is None or (wanted := _wanted(reboot)) in (None, agent.kernel_version):
        return "ok", ""
    if (agent.last_seen or EPOCH) < (reboot.finished_at or EPOCH) + REPORTED_WITHIN:
        return "unknown", f"The node has not reported the kernel {wanted} yet."
    running, pin = agent.kernel_version or "?", agent.kernel_pin
    if pin is not None and pin.kernel == running:  # the pin is newer than the check that named the expected kernel
        return "ok", ""
    return "failed", f"After the reboot, the node runs the kernel {running} instead of {wanted}. {_remedy(pin, wanted)}"


def futile_reason(tx: Tx, patch: StoredOrder, report: Mapping[str, Any]) -> str:
    """Return why a reboot will not help: it is only required for a kernel that the last one did not start."""
    running, newest = report.get("kernel_running"), report.get("kernel_newest")
    if patch.target != "host" or not newest or running == newest or len(report.get("reboot_why", ())) > 1:
        return ""
    last = _last_reboot(tx, patch.team_id, patch.agent_id)
    if last is None or _wanted(last) != newest:
        return ""
    agent = agent_store.find(tx, patch.agent_id)
    pin = agent.kernel_pin if agent else None
    if pin is not None and (parse_reported(pin.since) or EPOCH) > last.created_at:  # no reboot has tried the pin
        return ""
    fact = f"The last reboot started the kernel {running} instead of {newest}, so the node is not rebooted again."
    return f"{fact} {_remedy(pin, newest)}"


def awaits_trial(tx: Tx, agent: Agent, installed: str) -> bool:
    """Return whether a reboot with a trial would start the newest ``installed`` kernel in spite of our pin."""
    if not installed or (pin := agent.kernel_pin) is None or not pin.allows_trial_of(installed):
        return False
    # A node that could not try this kernel at its last reboot would otherwise be rebooted in every window.
    last = trial_of(_last_reboot(tx, agent.team_id, agent.id))
    return last is None or last.new_kernel != installed


def _last_reboot(tx: Tx, team_id: str, agent_id: str) -> StoredOrder | None:
    filters = {"agent_id": agent_id, "target": "host", "status": Status.COMPLETED.value}
    found, _ = order_store.page(tx, "reboot", [team_id], 1, 0, **filters)
    return found[0] if found else None


def _remedy(pin: KernelPin | None, wanted: str | None) -> str:
    """Return what to do; the advice to pin the running kernel would replace our pin with the kernel that it avoids."""
    return PIN_REMEDY if pin is not None and pin.kernel == wanted else REMEDY


def _wanted(reboot: StoredOrder) -> str | None:
    """Return the kernel that a reboot was to start; a trial also starts a newer kernel than the one we have pinned."""
    trial = trial_of(reboot)
    return trial.new_kernel if trial and trial.state == "confirmed" else reboot.request_as(RebootSpec).kernel
