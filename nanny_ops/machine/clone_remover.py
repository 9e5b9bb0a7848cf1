"""The process that removes the clones which their rehearsals have left, for example after a power cut.

Usage: ``python -m nanny_ops.machine.clone_remover FOLDER [--in-unit]``. It exits when no clone is left.
"""

import logging
import sys
from contextlib import closing
from pathlib import Path

from nanny_ops.errors import MachineError, VerbRefused
from nanny_ops.machine.guest_starter import lock_instance
from nanny_ops.machine.launch import pending_clone
from nanny_ops.machine.launch.job_store import FOLDER
from nanny_ops.machine.procedure import access
from nanny_ops.machine.proxmox.root import Root
from nanny_ops.machine.rehearsal.node import Node
from nanny_ops.machine.rehearsal.removal import remove
from nanny_ops.machine.run import daemonize
from nanny_ops.machine.targets import target_lock

log = logging.getLogger("nanny_ops.machine.clone_remover")  # whose __name__ is __main__
#: Seconds between rounds: short ones at first, since an original may wait for its start.
PAUSE, LATER_PAUSE, SOON = 15.0, 300.0, 600.0


def remove_all(node: Node) -> None:
    """Continue until no clone is recorded, or for :data:`pending_clone.RETRY_SECONDS`."""
    began = node.pace.tick()
    while True:
        for clone in pending_clone.list_pending(node.folder):
            try:
                with target_lock.for_job(node.folder.with_name(FOLDER), clone.order_id, clone.original):
                    left = remove(node, clone, patience=0)
            except VerbRefused:  # an order is running on the original, perhaps the one whose clone this is
                continue
            log.info("event=clone_removal vmid=%d order=%s left=%r", clone.vmid, clone.order_id, left)
        seconds = node.pace.tick() - began
        if not pending_clone.list_pending(node.folder) or seconds > pending_clone.RETRY_SECONDS:
            return
        node.pace.sleep(PAUSE if seconds < SOON else LATER_PAUSE)


def main(argv: list[str]) -> int:
    """Detach from the caller, unless running in a separate unit, and remove clones."""
    logging.basicConfig(stream=sys.stderr, level="INFO", format="%(levelname)s %(name)s %(message)s")
    folder = Path(argv[1])
    try:
        credentials = access.read(folder.with_name(FOLDER))
        api = access.connect(credentials.access) if credentials else None
    except MachineError as error:
        log.error("event=clones_left reason=%r", error.message)
        return 1
    if api is None:
        log.error("event=clones_left reason=%r", "Jobs have no API token of Proxmox VE any more.")
        return 1
    if argv[2:] != ["--in-unit"]:
        daemonize()
    with closing(api), lock_instance(folder) as only:
        if only:
            remove_all(Node(folder, api, Root()))
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv))
