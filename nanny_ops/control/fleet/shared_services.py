"""Ceph and HA, by which the nodes of a cluster depend on each other, as the last inventory has seen them."""

from dataclasses import dataclass, field

import msgspec

from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import fact_store, proxmox_store
from nanny_ops.protocol.pve.cluster import Ceph


@dataclass(frozen=True)
class SharedServices:
    """Those of one cluster."""

    has_ceph: bool = False
    #: Whether Ceph has an error, a monitor or an OSD down, or fewer copies of its data than it should.
    is_degraded: bool = False
    #: Ceph's health checks, each with its summary.
    ceph_checks: list[str] = field(default_factory=list)
    #: Why the last reading of Ceph has failed, as it does while its monitors have no quorum; the rest is then older.
    ceph_unread: str = ""
    #: Whether HA manages any guest.
    has_ha: bool = False
    in_ha_maintenance: list[str] = field(default_factory=list)

    @property
    def bind_nodes(self) -> bool:
        """Return whether the reboot of a node can take data from the others, or have them fenced."""
        return self.has_ceph or self.has_ha

    @property
    def has_noout(self) -> bool:
        """Return whether Ceph's flag noout is set, by whomever."""
        return any(check.startswith("OSDMAP_FLAGS") and "noout" in check for check in self.ceph_checks)


def of_cluster(tx: Tx, cluster: proxmox_store.Cluster) -> SharedServices:
    """Return those of a cluster."""
    ceph, ha = msgspec.convert(cluster.body.get("ceph") or {}, Ceph), cluster.body.get("ha") or []
    lacks_daemon = ceph.osds_up < ceph.osds_in or any(check.startswith("MON_DOWN") for check in ceph.checks or ())
    return SharedServices(
        has_ceph=bool(ceph.health),
        is_degraded=ceph.health == "HEALTH_ERR" or lacks_daemon or ceph.degraded_objects > 0,
        ceph_checks=ceph.checks or [],
        ceph_unread=_why_unread(tx, cluster) if ceph.health else "",
        has_ha=any(entry.get("kind") == "service" for entry in ha),
        # Proxmox VE tells the mode of a node only in this text.
        in_ha_maintenance=[entry.get("node", "") for entry in ha if "(maintenance mode" in entry.get("status", "")],
    )


def of(tx: Tx, agent: Agent) -> SharedServices:
    """Return those of an agent's cluster; a host outside a cluster has none."""
    cluster = proxmox_store.cluster(tx, agent.cluster_pk, [agent.team_id]) if agent.cluster_pk else None
    return of_cluster(tx, cluster) if cluster else SharedServices()


def _why_unread(tx: Tx, cluster: proxmox_store.Cluster) -> str:
    for fact in fact_store.for_objects(tx, cluster.id, cluster.reported_by, (), ["cluster"]):
        if fact.section == "cluster.ceph" and fact.state in fact_store.PROBLEM_STATES:
            return fact.reason or "Its status could not be read."
    return ""
