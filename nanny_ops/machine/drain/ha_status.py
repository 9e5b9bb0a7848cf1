"""The state of the HA managers, from ``/cluster/ha/status/current``."""

import re
from collections.abc import Collection
from dataclasses import dataclass

from nanny_ops.machine.proxmox.row import Row
from nanny_ops.machine.proxmox.task import Api

MAINTENANCE = "maintenance mode"
#: States of a resource in which the manager has nothing to do.
IDLE = frozenset({"started", "stopped", "disabled"})
#: A manager's mode is only in its text, as in "pve1 (active, Mon Jan  5 02:00:00 2026)".
_MODE = re.compile(r"\(([^,)]+)")
#: Proxmox VE 9.2 adds the state of the watchdog, as in "pve1 (active, watchdog active, Mon Jan  5 02:00:00 2026)".
_WATCHDOG = re.compile(r", watchdog (\w+)")
#: Modes that show nothing about the watchdog: the manager is stopped, it hangs, or the node's clock is wrong.
_OUTDATED = frozenset({"old timestamp - dead?", "detected time drift!", "unable to read lrm status"})


@dataclass(frozen=True)
class HaStatus:
    """``modes`` has the mode of each node's manager; ``resources`` the managed guests by ID, without ignored ones."""

    master: str
    modes: dict[str, str]
    resources: dict[int, Row]
    disarmed: bool
    #: The nodes whose local manager has armed its watchdog, or may have.
    armed: frozenset[str]
    #: Whether a resource runs or is about to, so that any manager that receives it arms its watchdog.
    can_arm: bool

    def fencing_risk(self, nodes: Collection[str]) -> str:
        """Return why HA could reset one of these nodes if it lost quorum; empty if HA could not."""
        if nodes and self.can_arm:
            return "With running HA resources, a node without quorum resets itself."
        if armed := sorted(self.armed.intersection(nodes)):
            return (
                f"The HA watchdog is still armed on {', '.join(armed)}, and such a node resets itself without quorum. "
                "Wait until 'ha-manager status' shows the node as idle, about ten minutes after its last resource."
            )
        return ""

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
    master = next((_mode(row) for row in rows if row["type"] == "master"), "missing")
    is_released = any(row.get("armed-state") == "disarmed" for row in rows)
    in_use = master == "active" or any(row["type"] == "service" for row in rows)
    managers = [] if is_released else [row for row in rows if row["type"] == "lrm"]
    return HaStatus(
        master=master,
        modes={row["node"]: _mode(row) for row in rows if row["type"] == "lrm"},
        resources={int(row["sid"].partition(":")[2]): row for row in managed},
        disarmed=any(row.get("armed-state") in ("disarming", "disarmed") for row in rows),
        armed=frozenset(row["node"] for row in managers if _is_armed(row, in_use=in_use)),
        can_arm=not is_released and not all(map(_stays_stopped, managed)),
    )


def _is_armed(manager: Row, *, in_use: bool) -> bool:
    """Judge a local manager, which keeps its watchdog for 60 rounds after its last resource was removed or ignored."""
    mode, watchdog = _mode(manager), _WATCHDOG.search(manager["status"])
    if mode in _OUTDATED:
        # The master stays active for 90 rounds after the last resource, which is longer than any local manager.
        return in_use
    if watchdog and mode.endswith(" mode"):
        return watchdog[1] == "active"
    # "watchdog standby" is also shown for a manager that is about to take its lock, or has just lost it.
    return mode != "idle"


def _stays_stopped(resource: Row) -> bool:
    return resource["state"] in ("stopped", "disabled") and resource.get("request_state") != "started"


def _mode(row: Row) -> str:
    match = _MODE.search(row["status"])
    mode = match[1] if match else "unknown"
    # Without "mode" it is only the state of a manager that kept a guest during the mode. It works, and says so until
    # it is restarted.
    return "active" if mode == "maintenance" else mode
