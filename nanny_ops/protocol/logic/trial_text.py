"""The words for the result of a kernel's trial boot, for the verdict of a node and for messages."""

from nanny_ops.protocol.kernel_trial import KernelTrial
from nanny_ops.protocol.maintenance import MaintenanceNode
from nanny_ops.protocol.result_record import ResultRecord
from nanny_ops.protocol.text import phrases
from nanny_ops.protocol.text.plural import first_of
from nanny_ops.protocol.verdict import TargetVerdict, VerdictReason

#: How many of the missing things a result names, and the characters that each may have.
NAMED, NAME_CAP = 6, 160
_CODES = {"unrelated": "missing_after_reboot", "not_started": "kernel_not_tried"}


def reason(trial: KernelTrial) -> VerdictReason:
    """Return the reason for the verdict of a node whose trial was not confirmed."""
    is_unpinned = trial.state == "failed" and not trial.pinned
    code = "kernel_not_pinned" if is_unpinned else _CODES.get(trial.state, "kernel_failed")
    return VerdictReason(code=code, detail=describe(trial))


def record(trial: KernelTrial) -> ResultRecord:
    """Return the result of a trial that was not confirmed, with what to do."""
    found = reason(trial)
    actions = TargetVerdict(level=found.entry.level, reasons=[found]).actions("host", "")
    return found.record().adding(action=actions)


def describe(trial: KernelTrial) -> str:
    """Return sentences on what happened to the new kernel, and on the kernel that runs now."""
    new = trial.new_kernel
    missing = first_of([item[:NAME_CAP] for item in trial.missing], NAMED)
    match trial.state:
        case "confirmed":
            facts = [f"The kernel {new} passed its trial boot"]
        case "not_possible":
            facts = ["The node was rebooted without a trial boot"]
        case "not_started":
            facts = [f"The boot loader did not start the kernel {new}", _running(trial)]
        case "unrelated":
            facts = [f"The kernel {new} and the old kernel both came up without: {missing}", _running(trial)]
        case _ if missing:
            facts = [f"The kernel {new} came up without: {missing}", _running(trial)]
        case _:
            facts = [f"The kernel {new} did not finish its trial boot", _running(trial)]
    return phrases.sentences([*facts, trial.note])


def omitted(nodes: list[MaintenanceNode]) -> list[str]:
    """Return a sentence for each node that was rebooted without the trial boot that was asked for, with the reason."""
    return [
        phrases.sentences([f"The node {node.name} was rebooted without a trial boot", why])
        for node in nodes
        if node.rebooted and (why := _obstacle(node))
    ]


def _obstacle(node: MaintenanceNode) -> str:
    """Return why a node's reboot was no trial; without a result, the plan tells."""
    if node.trial is not None:
        return node.trial.note if node.trial.state == "not_possible" else ""
    return node.trial_outlook.obstacle if node.trial_outlook else ""


def _running(trial: KernelTrial) -> str:
    running = f"The node runs the kernel {trial.old_kernel}"
    if trial.pinned:
        return f"{running}, which is pinned"
    if trial.state == "failed":  # the note says why, and which kernel is the default
        return f"{running}, which is not pinned"
    return f"{running}, which is not pinned, so the next reboot starts {trial.new_kernel}"
