"""Leave a guest alone that turns out to be an appliance, before it gets a snapshot.

The control plane orders no patch for the appliances that it knows. Others look like an ordinary distribution from
outside, so the job asks as the shipped scripts do, by the function ``appliance`` of ``patch_scripts/common.sh``.
"""

from nanny_ops.machine.packages import note
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.targets.script_run import RunResult
from nanny_ops.patch_scripts.assembled import appliance_function
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import Outcome

#: Prints the kind of an appliance, and nothing on other systems.
QUERY = f"root=\n{appliance_function()}appliance"
#: A script without this function is the admin's own, and may be made for an appliance.
_REFUSES_APPLIANCES = b"\nappliance() {\n"
#: The exit code of a script that does not support the system.
WRONG_SYSTEM = 3


def refuse(context: JobContext, output: str) -> None:
    """Raise StepFailed if the output of :data:`QUERY` shows a guest that the job's script would refuse."""
    kind = plain(output.strip())[: note.WORD]
    if not kind or context.job.vmid is None or _REFUSES_APPLIANCES not in context.job.script:
        return
    context.remember(appliance=kind)
    message = (
        f"Guest {context.job.vmid} has its own updater ({kind}), so nanny-ops does not patch it. Nothing was changed."
    )
    raise StepFailed(Outcome.UNSUPPORTED, message, says_unchanged=True, end=StepEnd.APPLIANCE)


def was_refused_by_script(context: JobContext, run_result: RunResult) -> bool:
    """Return whether the script has found its guest to be an appliance, as it does in a dry run."""
    if context.job.vmid is None or run_result.done is None or run_result.done.exit_code != WRONG_SYSTEM:
        return False
    return bool(note.read(run_result.done.stdout).appliance)
