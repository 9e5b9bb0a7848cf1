"""The trial boot of a new kernel in a maintenance: what the plan says about it, and what follows its result."""

from nanny_ops.control.maintenance import order as maintenance_order
from nanny_ops.control.maintenance.run import MaintenanceRun
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.reboots import kernel
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.drain import ClusterReading
from nanny_ops.protocol.kernel_trial import KernelTrialOutlook
from nanny_ops.protocol.logic import trial_text
from nanny_ops.protocol.maintenance import MaintenanceNode, MaintenanceOptions
from nanny_ops.protocol.rollout import RebootRule
from nanny_ops.protocol.text import phrases

POSSIBLE = "A new kernel gets a trial boot. If the trial fails, the node returns to the running kernel."
IMPOSSIBLE = "A trial boot is not possible, so the node cannot return from a faulty kernel by itself."
UNKNOWN = "The agent did not report whether a trial boot is possible."


def require_reboot(options: MaintenanceOptions, reboot: RebootRule) -> None:
    """Raise ValidationFailed if a maintenance or its schedule asks for a trial boot, but allows no reboot."""
    if options.kernel_trial and reboot == "never":
        raise ValidationFailed(
            "reboot: a kernel trial needs a reboot. Choose 'if-required' or 'always', or turn the kernel trial off.",
            field="reboot",
        )


def plan(run: MaintenanceRun, node: MaintenanceNode, reading: ClusterReading) -> None:
    """Note whether a node can give a new kernel a trial boot, if the maintenance asks for that."""
    if not run.request.kernel_trial or node.rebooted:
        return
    _replace_note(node, _planned(reading.kernel_trial))
    node.trial_outlook = reading.kernel_trial


def is_due(run: MaintenanceRun, node: MaintenanceNode, installed: str) -> bool:
    """Return whether a node needs a reboot only to try a kernel that is newer than the one that our pin avoids."""
    is_possible = node.trial_outlook is not None and not node.trial_outlook.obstacle
    return is_possible and kernel.awaits_trial(run.tx, maintenance_order.agent_of(run, node), installed)


def note_result(node: MaintenanceNode, order: StoredOrder) -> None:
    """Note the trial of a task that has ended, if any. An unconfirmed trial counts as the node's reboot."""
    if (trial := kernel.trial_of(order)) is None:
        return
    node.trial = trial
    _replace_note(node, "" if trial.is_unconfirmed else trial_text.describe(trial))
    node.rebooted = node.rebooted or trial.is_unconfirmed


def halt_reason(run: MaintenanceRun, order: StoredOrder) -> str:
    """Return what a trial has found, what to do, and what a resumption means; empty unless it was not confirmed."""
    trial = kernel.trial_of(order)
    if trial is None or not trial.is_unconfirmed:
        return ""
    actions = trial_text.record(trial).values("action")
    return phrases.sentences([trial_text.describe(trial), *actions, *warnings(run.progress.nodes)])


def warnings(nodes: list[MaintenanceNode]) -> list[str]:
    """Return what a resumption after an unconfirmed trial means for the nodes that have not started."""
    trial = next((node.unconfirmed_trial for node in nodes if node.drained), None)
    waiting = [node for node in nodes if node.state == "pending"]
    if trial is None or not waiting:
        return []
    names = ", ".join(node.name for node in waiting)
    found = [f"The maintenance, if resumed, may also reboot {names} into the kernel {trial.new_kernel}."]
    if exposed := [node.name for node in waiting if node.trial_outlook is None or node.trial_outlook.obstacle]:
        found.append(
            f"If that kernel fails there too, {', '.join(exposed)} cannot return to the old kernel unattended."
        )
    return found


def _planned(outlook: KernelTrialOutlook | None) -> str:
    if outlook is None:
        return UNKNOWN
    return phrases.sentences([IMPOSSIBLE, outlook.obstacle]) if outlook.obstacle else POSSIBLE


def _replace_note(node: MaintenanceNode, text: str) -> None:
    """Replace the note on the node's stored outlook, which a later reading or the result has outdated."""
    others = [note for note in node.notes if note not in (_planned(node.trial_outlook), text)]
    node.notes = [*others, text] if text else others
