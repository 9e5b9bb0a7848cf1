"""Read what a maintenance decides by: votes, gates, room on the other nodes, and this node's guests."""

import re
from collections.abc import Collection
from dataclasses import replace

from nanny_ops.errors import ProxmoxError
from nanny_ops.machine.drain import ha_status
from nanny_ops.machine.drain.cluster_access import ClusterAccess
from nanny_ops.machine.drain.gate import read_gates, read_votes
from nanny_ops.machine.proxmox.row import Row, Rows, describe_unexpected
from nanny_ops.protocol.drain import ClusterReading, DrainDisk, DrainGuest, DrainPeer

_DISK = re.compile(r"rootfs|(?:mp|scsi|virtio|sata|ide|efidisk|tpmstate|unused)\d+")
_DEVICE = re.compile(r"(?:hostpci|usb|serial|parallel|dev|virtiofs)\d+|ivshmem")
_VIRTUAL_DEVICE = re.compile(r"socket|(?:host=)?spice(?:,.*)?")
_HOST_CPU = re.compile(r"(?:^|,)(?:cputype=)?(?:host|max)(?:,|$)")
_SIZE = re.compile(r"([0-9.]+)([KMGT]?)")
_UNITS = {"": 1, "K": 1 << 10, "M": 1 << 20, "G": 1 << 30, "T": 1 << 40}


def read(cluster: ClusterAccess, also: Collection[int]) -> ClusterReading:
    """Read the cluster; ``also`` are guests to report wherever they are. Raises MachineError."""
    # As root: a guest that the token cannot see would go down with the node.
    resources = Rows.of(cluster.root().get("cluster/resources"))
    if not resources.complete:
        raise ProxmoxError(describe_unexpected("the list of guests"))
    rows = resources.rows
    bridges = _bridges(cluster, cluster.node)
    others = [row for row in rows if row["type"] == "node" and row["node"] in {*cluster.online} - {cluster.node}]
    guests = sorted(_guests(cluster, rows, also), key=lambda guest: guest.vmid)
    peers = [_peer(cluster, row, rows, bridges) for row in sorted(others, key=lambda row: row["node"])]
    return ClusterReading(
        node=cluster.node,
        votes=read_votes(cluster),
        gates=read_gates(cluster),
        peers=_with_cpus(cluster, peers) if any(guest.host_cpu for guest in guests) else peers,
        guests=guests,
    )


def with_config(guest: DrainGuest, config: Row, shared: Collection[str]) -> DrainGuest:
    """Add disks, bridges and local resources; Proxmox VE 8 has no call that reports them for a container."""
    disks, bridges, local = [], [], []
    for key, value in sorted(config.items()):
        options = {name: text for name, _, text in (part.rpartition("=") for part in str(value).split(","))}
        volume = options.get("") or options.get("file") or options.get("volume") or "none"
        storage = volume.partition(":")[0]
        if _DEVICE.fullmatch(key) and not _VIRTUAL_DEVICE.fullmatch(str(value)):
            local.append(key)
        elif key == "lxc" and any(name == "lxc.mount.entry" for name, _ in value):
            local.append("lxc.mount.entry")
        elif key.startswith("net") and "bridge" in options:
            bridges.append(options["bridge"])
        elif not _DISK.fullmatch(key) or volume == "none" or options.get("shared") == "1":
            continue
        elif volume.startswith("/") or volume == "cdrom" or (":iso/" in volume and storage not in shared):
            local.append(key)
        else:
            size = _SIZE.fullmatch(options.get("size", ""))
            count = int(float(size[1]) * _UNITS[size[2]]) if size else 0
            disks.append(DrainDisk(volume=volume[:255], storage=storage, size=count, shared=storage in shared))
    lock, host_cpu = str(config.get("lock", "")), bool(_HOST_CPU.search(str(config.get("cpu", ""))))
    return replace(guest, disks=disks, bridges=bridges, local_resources=local, lock=lock, host_cpu=host_cpu)


def _guests(cluster: ClusterAccess, rows: list[Row], also: Collection[int]) -> list[DrainGuest]:
    api, node = cluster.api, cluster.node
    # The status in /cluster/resources is up to ten seconds old; a node's own lists are current.
    current = {int(row["vmid"]): row["status"] for kind in ("lxc", "qemu") for row in api.get(f"nodes/{node}/{kind}")}
    shared = {row["storage"] for row in rows if row["type"] == "storage" and row.get("shared")}
    managed, jobs, guests = ha_status.read(api).resources, api.get("cluster/replication"), []
    for row in (row for row in rows if row["type"] in ("lxc", "qemu")):
        vmid = row["vmid"]
        guest = DrainGuest(
            vmid=vmid,
            kind=row["type"],
            name=row.get("name", "")[:255],
            node=row["node"],
            running=current.get(vmid, row.get("status")) != "stopped",
            ha=vmid in managed,
            cpus=int(row.get("maxcpu", 0)),
            memory=row.get("maxmem", 0),
        )
        if guest.node == node and guest.running:
            replicas = [job["target"] for job in jobs if int(job["guest"]) == vmid and not job.get("disable")]
            config = api.get(f"nodes/{node}/{guest.kind}/{vmid}/config", current=1)
            guests.append(with_config(replace(guest, replicas=replicas), config, shared))
        elif vmid in also:
            guests.append(guest)
    return guests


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
        missing_bridges=sorted(bridges - _bridges(cluster, name)),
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


def _bridges(cluster: ClusterAccess, node: str) -> set[str]:
    return {row["iface"] for row in cluster.api.get(f"nodes/{node}/network", type="any_bridge")}
