"""The guest of a job in the Proxmox VE API; it is looked up before each step, since guests migrate."""

from dataclasses import dataclass
from typing import Any

from nanny_ops.errors import ProxmoxError
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.proxmox import power
from nanny_ops.machine.proxmox.power import Guest
from nanny_ops.machine.proxmox.task import PACE, Api, Pace
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch_report import LeftIn


def local_node(api: Api, otherwise: str) -> str:
    """Return the name of the node that responds, or ``otherwise`` if the token has no permission to read it."""
    try:
        rows: list[dict[str, Any]] = api.get("cluster/status")
    except ProxmoxError:
        return otherwise
    return next((str(row["name"]) for row in rows if row.get("type") == "node" and row.get("local")), otherwise)


@dataclass(frozen=True)
class PveGuest:
    """A guest by its ID, as the API of this node reports it."""

    api: Api
    node: str
    vmid: int
    pace: Pace = PACE

    def row(self) -> dict[str, Any]:
        """Return the guest's row in the cluster's resources. Raises ProxmoxError; StepFailed if it is gone or moved."""
        found = self._listed()
        if str(found["node"]) != self.node:
            raise StepFailed(
                Outcome.TARGET_LOST,
                f"Guest {self.vmid} has moved from node {self.node} to {found['node']}.",
                end=StepEnd.MOVED,
            )
        return found

    def find(self) -> Guest:
        """Return the guest, which is on this node. Raises as :meth:`row`."""
        return self._guest_of(self.row())

    def anywhere(self) -> Guest:
        """Return the guest on whichever node has it. Raises ProxmoxError; StepFailed if it is gone."""
        return self._guest_of(self._listed())

    def status(self) -> dict[str, Any]:
        """Return the current status of the guest. Raises as :meth:`row`."""
        return power.current(self.api, self.find())

    def left_in(self) -> LeftIn:
        """Return the guest's state: ``gone`` if it has left this node, ``unknown`` if it cannot be read."""
        try:
            status = self.status().get("status")
        except StepFailed:
            return "gone"
        except ProxmoxError:
            return "unknown"
        return "running" if status == "running" else "stopped" if status == "stopped" else "unknown"

    def _listed(self) -> dict[str, Any]:
        rows: list[dict[str, Any]] = self.api.get("cluster/resources", type="vm")
        found = next((row for row in rows if int(row.get("vmid", 0)) == self.vmid), None)
        if found is None:
            raise StepFailed(
                Outcome.TARGET_UNKNOWN,
                f"Guest {self.vmid} does not exist, or the API token may not see it (VM.Audit on /vms/{self.vmid}).",
            )
        return found

    def _guest_of(self, row: dict[str, Any]) -> Guest:
        return Guest(str(row["node"]), "qemu" if row.get("type") == "qemu" else "lxc", self.vmid)
