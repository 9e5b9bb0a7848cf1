"""Remove the apt pins that have ended from a target. The job installs nothing, and can be repeated safely."""

from contextlib import suppress
from pathlib import Path

from nanny_ops.errors import MachineError
from nanny_ops.machine.interface.verbs import JobResult, UnpinJob
from nanny_ops.machine.procedure.pins import pin_file
from nanny_ops.machine.procedure.pins.pin_file import Content
from nanny_ops.machine.procedure.pins.record import Record
from nanny_ops.machine.procedure.target_query import Commands
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.pins import PIN_FILE
from nanny_ops.protocol.text.plural import first_of

#: Pins that a result names.
NAMED = 10


def unpin(jobs_dir: Path, job: UnpinJob, target: Commands) -> JobResult:
    """Remove all pins except those that the job keeps, and return the remaining pins in the result."""
    warnings: list[str] = []
    try:
        pins = pin_file.write(target, Content(keep=job.keep), warnings.append)
    except MachineError as error:
        return JobResult(outcome=Outcome.SCRIPT_FAILED.value, reason=f"{PIN_FILE} was not changed: {error.message}")
    with suppress(OSError):  # the next update check stores them too
        Record(jobs_dir, job.vmid).note_seen(pins)
    reason = f"These pins are still needed: {first_of(pins, NAMED)}." if pins else "No pin of nanny-ops remains."
    return JobResult(outcome=Outcome.OK.value, reason=" ".join([reason, *warnings]), pins=pins)
