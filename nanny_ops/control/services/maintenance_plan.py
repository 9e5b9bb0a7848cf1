"""Decide from a reading where the guests of a node go, and which gates are closed."""

from collections import Counter
from dataclasses import replace

from nanny_ops.protocol.drain import ClusterReading, DrainGuest, DrainPeer, Gate, GateName, Votes, gate
from nanny_ops.protocol.maintenance import GuestPlacement, MaintenanceOptions, Method

#: The share of a node's memory that may be in use after guests have moved to it.
MEMORY_SHARE = 0.9
#: Gates that the agent evaluates; one that it does not report is unknown.
REPORTED: tuple[GateName, ...] = ("ha", "replication", "ceph", "tasks", "services")
DOWNTIME_OPTION = "--allow-downtime"


def cluster_gates(reading: ClusterReading) -> list[Gate]:
    """Return the gates that must be open at every step."""
    found = {item.name: item for item in reading.gates}
    missing = ["The agent has not reported it."]
    return [_quorum(reading.votes), *(found.get(name) or gate(name, missing, "unknown") for name in REPORTED)]


def running_here(reading: ClusterReading) -> list[DrainGuest]:
    """Return the guests that run on the node that was read."""
    return [guest for guest in reading.guests if guest.running and guest.node == reading.node]


def place(reading: ClusterReading, options: MaintenanceOptions) -> tuple[list[GuestPlacement], list[Gate]]:
    """Return a placement for each running guest, and the gates ``room`` and ``guests``.

    The largest guest goes first, to a node that has its replica, or else to the one with the most free memory.
    """
    peers = {peer.name: peer for peer in reading.peers}
    placements, no_capacity, tied = [], list[str](), list[str]()
    guests = sorted(running_here(reading), key=lambda guest: (-guest.memory, guest.vmid))
    for guest in guests:
        # The HA manager moves its guests off a node in maintenance mode whatever the options say.
        may_stay = not guest.ha or reading.votes is None
        if reason := _obstacle(guest, options, standalone=reading.votes is None, may_stay=may_stay):
            stays = options.allow_downtime and may_stay
            placements.append(_placement(guest, "stay" if stays else "blocked", reason=reason))
            tied += [] if stays else [f"Guest {guest.vmid}: {reason}"]
        elif fitting := [peer for peer in peers.values() if not _shortfall(guest, peer)]:
            best = max(fitting, key=lambda peer: (peer.name in guest.replicas, _free_memory(peer)))
            peers[best.name] = _with_guest(best, guest)
            method: Method = "ha" if guest.ha else "live" if guest.kind == "qemu" else "restart"
            placements.append(_placement(guest, method, target=best.name))
        else:
            shortfalls = ", ".join(f"{peer.name} lacks {_shortfall(guest, peer)}" for peer in list(peers.values())[:4])
            reason, stays = f"{shortfalls or 'No other node is online'}.", options.allow_downtime and may_stay
            placements.append(_placement(guest, "stay" if stays else "blocked", reason=reason))
            no_capacity += [] if stays else [f"Guest {guest.vmid}: {reason}"]
    locked = [f"Guest {guest.vmid} is locked ({guest.lock})." for guest in guests if guest.lock]
    gates = [gate("room", no_capacity), gate("guests", tied, "failed") if tied else gate("guests", locked)]
    return sorted(placements, key=lambda placement: placement.vmid), gates


def locate(placements: list[GuestPlacement], reading: ClusterReading) -> list[GuestPlacement]:
    """Return placements with the nodes on which their guests are now."""
    nodes = {guest.vmid: guest.node for guest in reading.guests}
    return [replace(placement, location=nodes.get(placement.vmid, "")) for placement in placements]


def moved(placement: GuestPlacement) -> GuestPlacement:
    """Return a placement after a successful evacuation, until the next reading says where its guest is."""
    return replace(placement, location=placement.target) if placement.method in ("live", "restart") else placement


def empty_gate(placements: list[GuestPlacement], reading: ClusterReading) -> Gate:
    """Return the gate that checks that only guests planned to stay run on the node."""
    staying = {placement.vmid for placement in placements if placement.method == "stay"}
    left = [guest.vmid for guest in running_here(reading) if guest.vmid not in staying]
    return gate("guests", [f"Guest {vmid} runs on the drained node; resume to move it." for vmid in left], "failed")


def home_gate(placements: list[GuestPlacement], node: str) -> Gate:
    """Return the gate that checks that every existing guest is back."""
    away = [placement for placement in placements if placement.location not in ("", node)]
    return gate("guests", [f"Guest {placement.vmid} is on {placement.location}." for placement in away])


def _quorum(votes: Votes | None) -> Gate:
    if votes is None:
        return Gate(name="quorum", reason="The node is in no cluster.")
    count = f"Quorum needs {votes.needed} votes, and the cluster has {votes.total - votes.own} without this node"
    if votes.expected - votes.own < votes.needed:
        return gate("quorum", [f"{count}; add a node or a QDevice."], "failed")
    return Gate(name="quorum", state="ok" if votes.total - votes.own >= votes.needed else "waiting", reason=f"{count}.")


def _obstacle(guest: DrainGuest, options: MaintenanceOptions, *, standalone: bool, may_stay: bool) -> str:
    """Return why a guest may not move, with the options that would help."""
    causes, flags = list[str](), list[str]()
    if standalone:
        causes.append("has no other node")
    elif guest.local_resources:
        causes.append(f"is tied to its node by {', '.join(guest.local_resources)}")
    else:
        if guest.kind == "lxc" and not options.restart_containers:
            causes.append("moves only by a restart")
            flags.append("--restart-containers")
        if (local := _local_disks(guest)) and not options.with_local_disks:
            causes.append(f"has local disks ({', '.join(local)})")
            flags.append("--with-local-disks")
    if not causes:
        return ""
    if options.allow_downtime and may_stay:
        return f"It {' and '.join(causes)}."
    remedy = " or ".join(filter(None, (" ".join(flags), DOWNTIME_OPTION if may_stay else "")))
    return f"It {' and '.join(causes)}; {f'use {remedy}' if remedy else 'stop it first'}."


def _shortfall(guest: DrainGuest, peer: DrainPeer) -> str:
    """Return what a node lacks to host a guest."""
    if guest.memory > _free_memory(peer):
        return "memory"
    if guest.kind == "qemu" and guest.cpus > peer.cpus:
        return "CPUs"
    if guest.host_cpu and peer.lesser_cpu:  # Proxmox VE migrates it nonetheless, and it crashes there
        return "features of the CPU type host"
    for storage, size in _space(guest, peer).items():
        if storage not in peer.storages:
            return f"the storage {storage}"
        if size > peer.storages[storage]:
            return f"space on {storage}"
    return next((f"the bridge {name}" for name in guest.bridges if name in peer.missing_bridges), "")


def _space(guest: DrainGuest, peer: DrainPeer) -> Counter[str]:
    """Return the bytes that a guest needs on each storage of a node."""
    needed = Counter[str]()
    for disk in guest.disks:
        needed[disk.storage] += 0 if disk.shared or peer.name in guest.replicas else disk.size
    return needed


def _free_memory(peer: DrainPeer) -> float:
    return peer.memory * MEMORY_SHARE - peer.memory_used


def _with_guest(peer: DrainPeer, guest: DrainGuest) -> DrainPeer:
    needed = _space(guest, peer)
    storages = {name: free - needed[name] for name, free in peer.storages.items()}
    return replace(peer, memory_used=peer.memory_used + guest.memory, storages=storages)


def _local_disks(guest: DrainGuest) -> list[str]:
    return [disk.volume for disk in guest.disks if not disk.shared]


def _placement(guest: DrainGuest, method: Method, *, target: str = "", reason: str = "") -> GuestPlacement:
    disks = 0 if target in guest.replicas else sum(disk.size for disk in guest.disks if not disk.shared)
    return GuestPlacement(
        vmid=guest.vmid,
        kind=guest.kind,
        name=guest.name,
        method=method,
        target=target,
        local_disks=_local_disks(guest),
        transfer_bytes=disks + (guest.memory if guest.kind == "qemu" else 0) if target else 0,
        location=guest.node,
        reason=reason,
    )
