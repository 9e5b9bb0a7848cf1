"""Root's commands on this node, for what the API does not offer to the token of jobs."""

from typing import Protocol

from nanny_ops.errors import ProxmoxError
from nanny_ops.machine.proxmox.bind_mounts import snapshot_task
from nanny_ops.machine.proxmox.guest_location import Guest
from nanny_ops.machine.proxmox.pvesh import TIMEOUT, Pvesh
from nanny_ops.machine.proxmox.task import Api
from nanny_ops.protocol.logic.package_list import plain


class RootApi(Api, Protocol):
    """The API as root, and the commands that it lacks."""

    def unlock(self, guest: Guest) -> None:
        """Remove the lock of a guest of this node. Raises MachineError."""

    def bind_snapshot(self, verb: snapshot_task.Verb, guest: Guest, name: str, description: str = "") -> str:
        """Start a task for a snapshot that leaves out bind mounts, and return its UPID. Raises SnapshotImpossible."""


class Root(Pvesh):
    """Root's commands on this node."""

    def unlock(self, guest: Guest) -> None:
        """Remove the lock of a guest; the API has no call for that. Raises MachineError."""
        argv = [guest.program, "unlock", str(guest.vmid)]
        result = self.run(argv, timeout=TIMEOUT, env=self.environ, cwd="/")
        if result.exit_code != 0:
            raise ProxmoxError(f"'{' '.join(argv)}' failed: {plain(result.stderr.decode('utf-8', 'replace')[:300])}")

    def bind_snapshot(self, verb: snapshot_task.Verb, guest: Guest, name: str, description: str = "") -> str:
        """Start a task for a snapshot that leaves out bind mounts, and return its UPID. Raises SnapshotImpossible."""
        return snapshot_task.start(self.run, self.environ, verb, guest.vmid, name, description)


ROOT = Root()
