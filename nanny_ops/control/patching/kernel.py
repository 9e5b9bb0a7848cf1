"""Whether a host runs the kernel that it was rebooted for.

A boot loader that keeps starting another one would otherwise have the host drained and rebooted in every window.
"""

from collections.abc import Mapping
from datetime import timedelta
from typing import Any, Literal

from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching.spec import RebootSpec
from nanny_ops.protocol.operation import Status
from nanny_ops.protocol.text.clock import EPOCH

#: An agent reports its kernel at its start, but that reading may arrive after the result of the reboot.
REPORTED_WITHIN = timedelta(minutes=1)
REMEDY = "Correct its boot loader and reboot it, or pin the kernel that runs ('proxmox-boot-tool kernel pin')."


def expected(tx: Tx, agent: Agent) -> str:
    """Return the kernel of a host's next boot by its last patch or dry run; empty if unknown."""
    found = patch_status_store.find(tx, agent.cluster_pk or agent.id, patch_status_store.host_key(agent.id))
    return str(found.body.get("kernel_newest", "")) if found else ""


def verify(agent: Agent, reboot: StoredOrder | None) -> tuple[Literal["ok", "unknown", "failed"], str]:
    """Return whether a host runs the expected kernel after a reboot, and why not."""
    if reboot is None or (wanted := reboot.request_as(RebootSpec).kernel) in (None, agent.kernel_version):
        return "ok", ""
    if (agent.last_seen or EPOCH) < (reboot.finished_at or EPOCH) + REPORTED_WITHIN:
        return "unknown", f"The node has not reported the kernel {wanted} yet."
    return (
        "failed",
        f"After the reboot, the node runs the kernel {agent.kernel_version or '?'} instead of {wanted}. {REMEDY}",
    )


def futile_reason(tx: Tx, patch: StoredOrder, report: Mapping[str, Any]) -> str:
    """Return why a reboot will not help: it is only required for a kernel that the last one did not start."""
    running, newest = report.get("kernel_running"), report.get("kernel_newest")
    if patch.target != "host" or not newest or running == newest or len(report.get("reboot_why", ())) > 1:
        return ""
    filters = {"agent_id": patch.agent_id, "target": "host", "status": Status.COMPLETED.value}
    last, _ = order_store.page(tx, "reboot", [patch.team_id], 1, 0, **filters)
    if not last or last[0].request_as(RebootSpec).kernel != newest:
        return ""
    return (
        f"The last reboot started the kernel {running} instead of {newest}, so the node is not rebooted again. {REMEDY}"
    )
