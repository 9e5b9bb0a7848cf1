"""Pin what an ordered rollback has undone, by the node's own record of those patches."""

from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from nanny_ops.errors import MachineError
from nanny_ops.machine.interface.verbs import RollbackJob
from nanny_ops.machine.procedure.pins import pin_file
from nanny_ops.machine.procedure.pins.record import Record
from nanny_ops.machine.procedure.target_query import Commands
from nanny_ops.machine.proxmox.task import Pace

#: Seconds until a guest that has just started must run programs, and between two attempts.
PATIENCE, PAUSE = 120.0, 5.0


def settle(jobs_dir: Path, job: RollbackJob, inside: Callable[[], Commands], pace: Pace) -> str:
    """Write the pin file of a guest that has just been started; return a sentence if that has failed."""
    record = Record(jobs_dir, job.vmid)
    content = record.after_rollback(job.operation_id)
    if content is None or not content.add:
        return ""
    until = pace.tick() + PATIENCE
    while True:
        try:
            pins = pin_file.write(inside(), content)
        except MachineError as error:
            if pace.tick() >= until:
                return pin_file.failure(error)
            pace.sleep(PAUSE)
        else:
            with suppress(OSError):  # the check that follows each rollback stores them too
                record.note_seen(pins)
            return ""
