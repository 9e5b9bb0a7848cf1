"""What a rehearsal has of its node: the API with the token of jobs, root's own commands, and the record of clones."""

import fcntl
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from nanny_ops.machine.proxmox.root import RootApi
from nanny_ops.machine.proxmox.task import PACE, Api, Pace


@dataclass(frozen=True)
class Node:
    """The node of a rehearsal; ``folder`` has the records of its clones."""

    folder: Path
    api: Api
    root: RootApi
    pace: Pace = field(default=PACE)

    @contextmanager
    def alone(self, name: str, wait: Callable[[], None]) -> Iterator[None]:
        """Hold a lock that ends with this process; ``wait`` is called while another has it. Raises OSError."""
        self.folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        descriptor = os.open(self.folder / f"{name}.lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC | os.O_NOFOLLOW, 0o600)
        try:
            while not _try_lock(descriptor):
                wait()
            yield
        finally:
            os.close(descriptor)


def _try_lock(descriptor: int) -> bool:
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True
