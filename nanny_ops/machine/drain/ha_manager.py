"""Keep the HA manager from moving guests by itself during a maintenance, and give it its settings back afterwards.

It picks a target by counting guests, shuts a container down before it tries, and retries without end. So it gets an
explicit request for each guest, and a node enters maintenance mode only when nothing is left for it to move.
"""

from collections.abc import Collection
from functools import cached_property

from nanny_ops.errors import ProxmoxError
from nanny_ops.machine.drain import ha_config, ha_status
from nanny_ops.machine.drain.cluster_access import ClusterAccess
from nanny_ops.machine.drain.journal import Journal
from nanny_ops.machine.proxmox import ha
from nanny_ops.machine.proxmox.task import Api
from nanny_ops.protocol.logic.drain_changes import FAILBACK, HA_MODE, IGNORED, REBALANCE

#: Options of the scheduler by which the manager moves guests to nodes with less load.
REBALANCING = ("ha-auto-rebalance", "ha-rebalance-on-start")


class HaManager:
    """Changes settings of HA and notes each in the journal first. Every method raises MachineError, OSError."""

    def __init__(self, cluster: ClusterAccess, journal: Journal) -> None:
        """Read nothing yet."""
        self._cluster, self._journal = cluster, journal

    @cached_property
    def config(self) -> ha_config.HaConfig:
        """Return the groups and rules as they were at the first call."""
        return ha_config.read(self._cluster.api)

    def status(self) -> ha_status.HaStatus:
        """Return the current status."""
        return ha_status.read(self._cluster.api)

    def hold_still(self, vmids: Collection[int]) -> None:
        """Switch off what would undo the moves of these guests: rebalancing, and the failback to a preferred node."""
        cluster, managed = self._cluster, self.config.resources.keys() & vmids
        if self.config.resources and (options := rebalancing(cluster.api)):
            self._journal.add(*(REBALANCE + name for name in options))
            self._set_scheduler(dict.fromkeys(options, "0"))
        for path in sorted({self.config.failback_path(vmid) for vmid in managed} - {""}):
            self._journal.add(FAILBACK + path)
            self._set_failback(path, enabled=False)

    def let_go(self) -> None:
        """Undo :meth:`hold_still`, for the groups and resources that still exist."""
        config, journal = self.config, self._journal
        existing = {f"resources/{row['sid']}" for row in config.resources.values()}
        for path in journal.values(FAILBACK):
            if path in existing or path.removeprefix("groups/") in config.groups:
                self._set_failback(path, enabled=True)
            journal.remove(FAILBACK + path)
        if options := journal.values(REBALANCE):
            self._set_scheduler(dict.fromkeys(options, "1"))
            journal.remove(*(REBALANCE + name for name in options))

    def bundle(self, vmid: int) -> set[int]:
        """Return the started guests among those that a rule keeps together with a guest, including itself."""
        if len(members := self.config.together(vmid)) == 1:
            return members
        started = {other for other, row in self.status().resources.items() if row["request_state"] == "started"}
        return {vmid} | members.intersection([*started, *self._journal.vmids(IGNORED)])

    def ignore(self, vmids: Collection[int]) -> None:
        """Take those of these guests that the manager keeps running out of its care, and wait until it has let go."""
        cluster, rows = self._cluster, self.status().resources.items()
        sids = {vmid: row["sid"] for vmid, row in rows if vmid in vmids and row["request_state"] == "started"}
        for vmid, sid in sorted(sids.items()):
            self._journal.add(f"{IGNORED}{vmid}")
            cluster.root().put(f"cluster/ha/resources/{sid}", state="ignored")

        def dropped() -> bool:
            known = cluster.api.get("cluster/ha/status/manager_status")["manager_status"].get("service_status") or {}
            return not any(sid in known for sid in sids.values())

        if sids and not cluster.wait(dropped, ha.ROUNDS):
            raise ProxmoxError(f"The HA manager still manages {', '.join(sids.values())}; see 'ha-manager status'.")

    def hand_back(self, vmid: int, *, to_run: bool) -> None:
        """Undo :meth:`ignore`, unless somebody has set another state meanwhile."""
        for row in self._cluster.api.get("cluster/ha/resources"):
            if row["sid"].endswith(f":{vmid}") and row.get("state") == "ignored":
                self._cluster.root().put(f"cluster/ha/resources/{row['sid']}", state="started" if to_run else "stopped")
        self._journal.remove(f"{IGNORED}{vmid}")

    @property
    def in_mode(self) -> bool:
        """Return whether this node is in maintenance mode."""
        return self.status().modes.get(self._cluster.node) == ha_status.MAINTENANCE

    def enter_mode(self) -> None:
        """Enter maintenance mode, so that the manager sends no guest here and does not fence the rebooting node."""
        if not self.status().resources:
            return
        self._require_empty()
        if not self.in_mode:
            self._journal.add(HA_MODE)
            self._set_mode(enabled=True)
            if self.status().active_on(self._cluster.node):  # one has arrived in between
                self.leave_mode()
                self._require_empty()

    def leave_mode(self) -> None:
        """Leave maintenance mode, unless somebody else has entered it."""
        if HA_MODE in self._journal.entries:
            self._set_mode(enabled=False)
            self._journal.remove(HA_MODE)

    def _require_empty(self) -> None:
        if left := self.status().active_on(self._cluster.node):
            guests = ", ".join(map(str, sorted(left)))
            raise ProxmoxError(f"The plan has no target for the HA guests {guests}; resume to plan again.")

    def _set_mode(self, *, enabled: bool) -> None:
        cluster, verb = self._cluster, "enable" if enabled else "disable"
        cluster.output("ha-manager", "crm-command", "node-maintenance", verb, cluster.node)
        wanted = (ha_status.MAINTENANCE,) if enabled else ("active", "idle")
        if not cluster.wait(lambda: self.status().modes.get(cluster.node) in wanted, ha.ROUNDS):
            raise ProxmoxError(f"The HA manager did not {verb} the maintenance mode; see 'ha-manager status'.")

    def _set_failback(self, path: str, *, enabled: bool) -> None:
        setting = {"nofailback": int(not enabled)} if path.startswith("groups/") else {"failback": int(enabled)}
        self._cluster.root().put(f"cluster/ha/{path}", **setting)

    def _set_scheduler(self, changes: dict[str, str]) -> None:
        options = _scheduler(self._cluster.api) | changes
        self._cluster.root().put("cluster/options", crs=",".join(f"{name}={value}" for name, value in options.items()))


def rebalancing(api: Api) -> list[str]:
    """Return the options by which the manager rebalances guests now. Raises ProxmoxError."""
    options = _scheduler(api)
    return [name for name in REBALANCING if options.get(name, "0").lower() in ("1", "true", "yes", "on")]


def _scheduler(api: Api) -> dict[str, str]:
    """Return the option ``crs``, which is written as text and read as an object."""
    return {name: str(value) for name, value in (api.get("cluster/options").get("crs") or {}).items()}
