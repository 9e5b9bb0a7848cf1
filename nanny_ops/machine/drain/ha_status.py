"""The state of the HA managers, from ``/cluster/ha/status/current``."""

import re
from dataclasses import dataclass

from nanny_ops.machine.proxmox.row import Row
from nanny_ops.machine.proxmox.task import Api

MAINTENANCE = "maintenance mode"
#: States of a resource in which the manager has nothing to do.
IDLE = frozenset({"started", "stopped", "disabled"})
#: A manager's mode is only in its text, as in "pve1 (active, Mon Jan  5 02:00:00 2026)".
_MODE = re.compile(r"\(([^,)]+)")


@dataclass(frozen=True)
class HaStatus:
    """``modes`` has the mode of each node's manager; ``resources`` the managed guests by ID, without ignored ones."""

    master: str
    modes: dict[str, str]
    resources: dict[int, Row]
    disarmed: bool

    @property
    def busy(self) -> list[Row]:
        """Return the resources that are in transition or in error."""
        return [row for row in self.resources.values() if row["state"] not in IDLE]

    def active_on(self, node: str) -> list[int]:
        """Return the guests of a node that are not stopped."""
        rows = self.resources.items()
        return [vmid for vmid, row in rows if row.get("node") == node and row["state"] not in ("stopped", "disabled")]


def read(api: Api) -> HaStatus:
    """Read the status. Raises ProxmoxError."""
    rows: list[Row] = api.get("cluster/ha/status/current")
    managed = [row for row in rows if row["type"] == "service" and row.get("request_state") != "ignored"]
    return HaStatus(
        master=next((_mode(row) for row in rows if row["type"] == "master"), "missing"),
        modes={row["node"]: _mode(row) for row in rows if row["type"] == "lrm"},
        resources={int(row["sid"].partition(":")[2]): row for row in managed},
        disarmed=any(row.get("armed-state") in ("disarming", "disarmed") for row in rows),
    )


def _mode(row: Row) -> str:
    match = _MODE.search(row["status"])
    mode = match[1] if match else "unknown"
    # Without "mode" it is only the state of a manager that kept a guest during the mode. It works, and says so until
    # it is restarted.
    return "active" if mode == "maintenance" else mode
