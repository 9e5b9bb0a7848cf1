"""Pin what an ordered rollback has undone, by the node's own record of those patches."""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from nanny_ops.errors import MachineError
from nanny_ops.machine.interface.verbs import RollbackJob
from nanny_ops.machine.procedure.pins import pin_file
from nanny_ops.machine.procedure.pins.pin_file import Content
from nanny_ops.machine.procedure.pins.record import Record
from nanny_ops.machine.procedure.target_query import Commands
from nanny_ops.machine.proxmox.task import Pace
from nanny_ops.protocol.text.plural import first_of

#: Seconds until a guest that has just started must run programs, and between two attempts.
PATIENCE, PAUSE = 120.0, 5.0
#: Pins that a result names.
NAMED = 5
FORBIDDEN = "The node's policy forbids new pins, so the guest's own updates may install the rolled-back updates again."
WAS_FORBIDDEN = (
    "The node's policy forbade new pins at the time of the patch, "
    "so the guest's own updates may install the rolled-back updates again."
)


class Settled(NamedTuple):
    """The pins that a guest has after its rollback, as far as they were read, and a sentence for the result."""

    pins: list[str]
    remark: str


def settle(jobs_dir: Path, job: RollbackJob, inside: Callable[[], Commands], pace: Pace) -> Settled:
    """Write the pin file of a guest that has just been started; that of the snapshot lacks the newer pins."""
    record = Record(jobs_dir, job.vmid)
    content = record.after_rollback(job.operation_id) or Content()
    was_forbidden = bool(content.keep) and not content.add
    content = replace(content, add=[*record.seen(), *content.add])
    if not (content.add or content.keep):
        return Settled([], "")
    if job.forbids_pins:
        content = Content(keep=[*content.keep, *content.add])
    warnings: list[str] = []
    try:
        pins = _when_ready(lambda: pin_file.write(inside(), content, warnings.append).pins, pace)
    except MachineError as error:
        return Settled([], pin_file.failure(error))
    with suppress(OSError):  # the check that follows each rollback stores them too
        record.note_seen(pins)
    remarks = [f"Pinned in the guest: {first_of(pins, NAMED)}."] if pins else []
    remarks += warnings
    if job.forbids_pins or was_forbidden:
        remarks.insert(0, FORBIDDEN if job.forbids_pins else WAS_FORBIDDEN)
    return Settled(pins, " ".join(remarks))


def _when_ready(write: Callable[[], list[str]], pace: Pace) -> list[str]:
    until = pace.tick() + PATIENCE
    while True:
        try:
            return write()
        except MachineError:
            if pace.tick() >= until:
                raise
            pace.sleep(PAUSE)
