"""Read what a maintenance decides by: votes, gates, room on the other nodes, and this node's guests."""

from collections.abc import Collection
from contextlib import suppress
from dataclasses import replace

from nanny_ops.errors import ProxmoxError, ProxmoxUnreachable
from nanny_ops.machine.drain import ha_config, ha_manager, ha_status, precondition
from nanny_ops.machine.drain.cluster_access import ClusterAccess
from nanny_ops.machine.drain.gate import read_gates, read_votes
from nanny_ops.machine.drain.guest_config import with_config
from nanny_ops.machine.drain.journal import MOVING, Journal
from nanny_ops.machine.drain.reboot_check import fencing_risk
from nanny_ops.machine.proxmox.guest import replications
from nanny_ops.machine.proxmox.row import Row, Rows, describe_unexpected
from nanny_ops.machine.proxmox.task import Api
from nanny_ops.protocol.drain import ClusterReading, DrainGuest, DrainPeer, FailingReplication, HaRules, machine_version
from nanny_ops.protocol.logic.drain_changes import IGNORED
from nanny_ops.protocol.logic.package_list import plain

__all__ = ["locate", "read", "with_config"]


def read(
    cluster: ClusterAccess, also: Collection[int], journal: Journal | None = None, *, rebooting: bool = True
) -> ClusterReading:
    """Read the cluster; ``also`` are guests to report wherever they are. Raises MachineError."""
    rows = _resources(cluster)
    others = [row for row in rows if row["type"] == "node" and row["node"] in {*cluster.online} - {cluster.node}]
    here = {row["vmid"] for row in rows if row["type"] in ("lxc", "qemu") and row["node"] == cluster.node}
    guests = _with_details(cluster, rows, _guests(cluster, rows, here.union(also), journal))
    guests = [guest for guest in guests if guest.running or guest.onboot or guest.vmid in also]
    bridges = {name for guest in guests for name in guest.bridges}
    peers = [_peer(cluster, row, rows, bridges) for row in sorted(others, key=lambda row: row["node"])]
    peers = [_with_software(cluster, peer, guests) for peer in peers]
    votes = read_votes(cluster)
    indispensable = votes is not None and votes.expected - votes.own < votes.needed
    return ClusterReading(
        node=cluster.node,
        votes=votes,
        has_ha=bool(fencing_risk(cluster)) if indispensable else None,
        gates=read_gates(cluster, rebooting=rebooting),
        peers=_with_cpus(cluster, peers) if any(guest.host_cpu for guest in guests) else peers,
        guests=guests,
        rebalancing=bool(cluster.api.get("cluster/ha/resources") and ha_manager.rebalancing(cluster.api)),
        left_over=journal.inherited if journal else [],
        changed_settings=journal.settings if journal else None,
    )


def locate(cluster: ClusterAccess, vmids: Collection[int], journal: Journal) -> ClusterReading:
    """Return a reading that only has these guests and the changed settings. Raises MachineError."""
    guests = _guests(cluster, _resources(cluster), vmids, journal)
    return ClusterReading(
        node=cluster.node, votes=None, gates=[], peers=[], guests=guests, changed_settings=journal.settings
    )


def _resources(cluster: ClusterAccess) -> list[Row]:
    # As root: a guest that the token cannot see would go down with the node.
    resources = Rows.of(cluster.root().get("cluster/resources"))
    if not resources.complete:
        raise ProxmoxError(describe_unexpected("the list of guests"))
    return resources.rows


def _guests(
    cluster: ClusterAccess, rows: list[Row], vmids: Collection[int], journal: Journal | None
) -> list[DrainGuest]:
    wanted = [row for row in rows if row["type"] in ("lxc", "qemu") and row["vmid"] in vmids]
    current = _current(cluster, {(row["node"], row["type"]) for row in wanted})
    managed = {*ha_status.read(cluster.api).resources, *(journal.vmids(IGNORED) if journal else ())}
    guests = []
    for row in sorted(wanted, key=lambda row: row["vmid"]):
        vmid, here = row["vmid"], row["node"] == cluster.node
        status = current.get(vmid, row if here else {"status": "stopped"})
        guests.append(
            DrainGuest(
                vmid=vmid,
                kind=row["type"],
                name=row.get("name", "")[:255],
                node=row["node"],
                running=status.get("status") != "stopped",
                ha=vmid in managed,
                cpus=int(row.get("maxcpu", 0)),
                memory=row.get("maxmem", 0),
                unfinished_move=journal is not None and vmid in journal.vmids(MOVING),
                downtime_seconds=journal.downtime(vmid, cluster.now() - status.get("uptime", 0)) if journal else 0,
            )
        )
    return guests


def _current(cluster: ClusterAccess, lists: set[tuple[str, str]]) -> dict[int, Row]:
    """Ask the nodes, since the status in /cluster/resources is up to ten seconds old, and outlasts a dead node."""
    found: dict[int, Row] = {}
    for node, kind in sorted(lists):
        with suppress(*(() if node == cluster.node else (ProxmoxUnreachable,))):
            found |= {int(row["vmid"]): row for row in cluster.api.get(f"nodes/{node}/{kind}")}
    return found


def _with_details(cluster: ClusterAccess, rows: list[Row], guests: list[DrainGuest]) -> list[DrainGuest]:
    """Add what moving them needs to the running guests of this node, and ``onboot`` to the stopped ones."""
    api, jobs, detailed = cluster.api, cluster.api.get("cluster/replication"), []
    storages = {row["storage"]: row for row in rows if row["type"] == "storage"}
    rules = ha_config.read(api) if any(guest.ha for guest in guests) else None
    states = replications(api.get(f"nodes/{cluster.node}/replication")) if jobs else {}
    can_ask = precondition.can_ask(cluster)
    for guest in guests:
        if guest.node == cluster.node and guest.running:
            # A migration runs a disabled job, too, and is refused if the job is to be removed.
            replicas = [job["target"] for job in jobs if int(job["guest"]) == guest.vmid and not job.get("remove_job")]
            own = _ha_rules(rules, guest, rows, guests) if rules and guest.ha else None
            failing = [_failing(job) for job in states.get(guest.vmid, ()) if job["fail_count"]]
            guest = replace(guest, replicas=replicas, failing_replications=failing, ha_rules=own)
            guest = _with_storage(cluster, guest, storages)
            if can_ask:
                guest = precondition.with_refusals(cluster, guest)
        elif guest.node == cluster.node and not guest.ha:
            config = api.get(f"nodes/{guest.node}/{guest.kind}/{guest.vmid}/config")
            onboot = bool(config.get("onboot")) and not config.get("template")
            guest = replace(guest, onboot=onboot, lock=str(config.get("lock", "")))
        detailed.append(guest)
    return detailed


def _failing(job: Row) -> FailingReplication:
    return FailingReplication(
        job=job["id"],
        target=job["target"],
        failures=job["fail_count"],
        error=plain(" ".join(job["error"].split()))[-255:],  # the cause follows a long command line
        disabled=job["disabled"],
    )


def _with_storage(cluster: ClusterAccess, guest: DrainGuest, storages: dict[str, Row]) -> DrainGuest:
    api, path = cluster.api, f"nodes/{guest.node}/{guest.kind}/{guest.vmid}"
    config = api.get(f"{path}/config", current=1)
    names = [row["name"] for row in api.get(f"{path}/snapshot") if row["name"] != "current"]
    snapshots = {name: api.get(f"{path}/config", snapshot=name) for name in names}
    machine = api.get(f"{path}/status/current").get("running-machine") if guest.kind == "qemu" else ""
    shared = {name for name, row in storages.items() if row.get("shared")}
    guest = with_config(replace(guest, machine=machine or ""), config, shared, snapshots)
    typed = [replace(disk, storage_type=storages.get(disk.storage, {}).get("plugintype", "")) for disk in guest.disks]
    return replace(guest, disks=typed)


def _ha_rules(config: ha_config.HaConfig, guest: DrainGuest, rows: list[Row], guests: list[DrainGuest]) -> HaRules:
    nodes = {row["vmid"]: row["node"] for row in rows if row["type"] in ("lxc", "qemu")}
    names = sorted(row["node"] for row in rows if row["type"] == "node")
    affinity, bundle = config.affinity(guest.vmid, names), config.together(guest.vmid) - {guest.vmid}
    apart = (vmid for vmid in config.apart(guest.vmid) if config.resources.get(vmid, {}).get("state") != "ignored")
    return HaRules(
        name=affinity.name if affinity else "",
        nodes=affinity.nodes if affinity else {},
        strict=bool(affinity and affinity.strict),
        failback=guest.vmid in config.resources and bool(config.failback_path(guest.vmid)),
        together=[other.vmid for other in guests if other.vmid in bundle and other.ha],
        apart=sorted({nodes[vmid] for vmid in apart if vmid in nodes}),
    )


def _with_software(cluster: ClusterAccess, peer: DrainPeer, guests: list[DrainGuest]) -> DrainPeer:
    """Add the hook scripts and the QEMU of a node, if a guest needs them."""
    needed = {guest.hookscript.volume for guest in guests if guest.hookscript and not guest.hookscript.shared}
    for storage in sorted({volume.partition(":")[0] for volume in needed}.intersection(peer.storages)):
        # As root: snippets are listed only with a privilege that also allows deleting them.
        found = cluster.root().get(f"nodes/{peer.name}/storage/{storage}/content", content="snippets")
        peer = replace(peer, hookscripts=[*peer.hookscripts, *sorted(needed & {row["volid"] for row in found})])
    if any(guest.machine for guest in guests):
        machines = cluster.api.get(f"nodes/{peer.name}/capabilities/qemu/machines")
        peer = replace(peer, machine=max((row["id"] for row in machines), key=machine_version, default=""))
    return peer


def _peer(cluster: ClusterAccess, node: Row, rows: list[Row], bridges: set[str]) -> DrainPeer:
    """Return a node's room; one without figures has none."""
    name = node["node"]
    storages = [row for row in rows if row["type"] == "storage" and row["node"] == name]
    return DrainPeer(
        name=name,
        cpus=int(node.get("maxcpu", 0)),
        memory=node.get("maxmem", 0) if "mem" in node else 0,
        memory_used=node.get("mem", 0),
        storages={
            row["storage"]: max(0, row.get("maxdisk", 0) - row.get("disk", 0))
            for row in storages
            if row.get("status") == "available"
        },
        missing_bridges=sorted(_missing_bridges(cluster, name, bridges)),
    )


def _with_cpus(cluster: ClusterAccess, peers: list[DrainPeer]) -> list[DrainPeer]:
    """Compare the CPUs; the flags of one model do not count, since they differ between kernels."""
    own, *others = (
        cluster.api.get(f"nodes/{name}/status")["cpuinfo"] for name in (cluster.node, *(peer.name for peer in peers))
    )
    needed = set(own["flags"].split())
    return [
        replace(peer, lesser_cpu=cpu["model"] != own["model"] and not needed.issubset(cpu["flags"].split()))
        for peer, cpu in zip(peers, others, strict=True)
    ]


def _missing_bridges(cluster: ClusterAccess, peer: str, needed: set[str]) -> set[str]:
    """Return those of some bridges that this node has and a peer lacks.

    A token sees only the bridges on which it has SDN.Audit or SDN.Use. Root's lists are complete, but slow to read.
    """
    unseen = needed - _bridges(cluster.api, peer)
    lacking = unseen and unseen - _bridges(cluster.root(), peer)
    return lacking and lacking & _bridges(cluster.root(), cluster.node)


def _bridges(api: Api, node: str) -> set[str]:
    return {row["iface"] for row in api.get(f"nodes/{node}/network", type="any_bridge")}
