"""Keep a guest's state before its patch, its baseline, so that any node of its cluster can check it later.

The node that patches sends the baseline with its result. It is stored beside the report, and is deleted with the order.
A check with ``verifies`` gets it in the answer that lets the check begin. So it goes to the agent that has the order by
then, and never into the event log, which has the order's record. The control plane does not unpack it.
"""

from datetime import datetime

from nanny_ops.control.agents import capability
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import snapshot_store
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.update_status import status_update
from nanny_ops.protocol.before_patch import MAX_BASELINE, BeforePatch


def can_check_baseline(tx: Tx, patch: StoredOrder, agent: Agent) -> bool:
    """Return whether an agent can compare the target of a patch with its state before that patch."""
    # The node that patched keeps the baseline once its watch has ended, and the report has that watch.
    if (
        agent.id == patch.agent_id
        and capability.is_current(agent)
        and patch_store.read_report(tx, patch.id).watch is not None
    ):
        return True
    return bool(_baseline_for(tx, patch, agent))


def baseline_to_keep(tx: Tx, patch: StoredOrder, baseline: str) -> str:
    """Return the baseline of a result if another node may ever need it, and nothing otherwise.

    A malformed one is dropped and not refused, since it must not cost the result.
    """
    if not baseline or len(baseline) > MAX_BASELINE or not (baseline.isascii() and baseline.isprintable()):
        return ""
    if patch.vmid is None or patch.spec.mode != "apply":
        return ""
    agent = agent_store.find(tx, patch.agent_id)
    return baseline if agent is not None and agent.cluster_pk is not None else ""


def baseline_for_check(tx: Tx, check: StoredOrder, now: datetime) -> BeforePatch | None:
    """Return what the agent of an order needs of the patch that the order verifies; None if it verifies none."""
    spec = check.request_as(PatchSpec)
    patch_id = spec.verifies or (spec.regression_check.patch_id if spec.regression_check else "")
    patch_id = spec.undo.patch_id if spec.undo else patch_id
    patch = order_store.find(tx, patch_id) if patch_id else None
    if patch is None or patch.team_id != check.team_id or patch.target != check.target:
        return None
    agent = agent_store.find(tx, check.agent_id)
    if agent is None:
        return None
    return BeforePatch(
        baseline=_baseline_for(tx, patch, agent),
        is_rolled_back=_is_rolled_back(tx, patch),
        may_remedy=now.timestamp() < spec.remedy_until,
    )


def _baseline_for(tx: Tx, patch: StoredOrder, agent: Agent) -> str:
    """Return the stored baseline if the agent can use it; in another cluster the same number is another guest."""
    if not capability.is_current(agent) or agent.cluster_pk is None:
        return ""
    patcher = agent_store.find(tx, patch.agent_id)
    if patcher is None or patcher.cluster_pk != agent.cluster_pk:
        return ""
    return patch_store.baseline_of(tx, patch.id)


def _is_rolled_back(tx: Tx, patch: StoredOrder) -> bool:
    report = patch_store.read_report(tx, patch.id)
    if report.rolled_back:
        return True
    if report.protection is None or patch.vmid is None:
        return False
    # An ordered rollback leaves the report of the patch as it is, and marks its snapshot.
    scope, _ = status_update.place(tx, patch)
    snapshot = snapshot_store.named(tx, scope, patch.vmid, "snapshot", report.protection.name)
    return snapshot is not None and snapshot.state == "rolled_back"
