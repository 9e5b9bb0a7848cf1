"""Pin the admin's holds on a target, and remove ended pins. The job installs nothing, and can be repeated safely."""

from contextlib import suppress
from pathlib import Path

from nanny_ops.errors import MachineError
from nanny_ops.machine.interface.verbs import JobResult, UnpinJob
from nanny_ops.machine.procedure.pins import pin_file
from nanny_ops.machine.procedure.pins.pin_file import Content
from nanny_ops.machine.procedure.pins.record import Record
from nanny_ops.machine.procedure.target_query import Commands
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.text.plural import first_of

#: Pins that a result names.
NAMED = 10


def unpin(jobs_dir: Path, job: UnpinJob, target: Commands) -> JobResult:
    """Write the pins of the job's holds, remove all others that it does not keep, and return what the file has."""
    warnings: list[str] = []
    record = Record(jobs_dir, job.vmid)
    # Only a version that the target had pinned before, so that no order can keep a future fix away.
    restored = [] if job.forbids_pins else sorted(set(job.keep).intersection(record.known()))
    content = Content(add=restored, keep=job.keep, holds=job.holds, only_keeps_holds=job.forbids_pins)
    try:
        pins, holds = pin_file.write(target, content, warnings.append)
    except MachineError as error:
        return JobResult(outcome=Outcome.SCRIPT_FAILED.value, reason=f"The pins were not changed: {error.message}")
    with suppress(OSError):  # the next update check stores them too
        record.note_seen([*pins, *holds])
    lists = {
        "These holds are pinned": [one for one in holds if holds[one]],
        "These holds are not pinned": [one for one in job.holds or () if not holds.get(one)],
        "These pins are still needed": pins,
    }
    told = [f"{title}: {first_of(names, NAMED)}." for title, names in lists.items() if names]
    reason = " ".join([*(told or ["No pin of nanny-ops remains."]), *warnings])
    return JobResult(outcome=Outcome.OK.value, reason=reason, pins=pins, pinned_holds=holds)
