"""Decide from a reading where the guests of a node go, and which gates are closed."""

from collections.abc import Collection
from dataclasses import dataclass, field, replace

from nanny_ops.control.maintenance.obstacle import (
    Hindrance,
    Shortfall,
    describe_failure,
    free_memory,
    local_disks,
    may_recover,
    obstacle,
    shortfall,
    space,
)
from nanny_ops.protocol.drain import NODE_GATES, ClusterReading, DrainGuest, DrainPeer, Gate, gate
from nanny_ops.protocol.maintenance import GuestPlacement, MaintenanceNode, MaintenanceOptions, Method
from nanny_ops.protocol.text import duration
from nanny_ops.protocol.text.plural import counted

DOWNTIME_OPTION = "--allow-downtime"
LEFT_OVER = "An earlier maintenance did not restore this node; the next maintenance first undoes what is left of"
QUORUM_LOSS = (
    "During the reboot the other node has no quorum: its guests keep running, but none can be started, changed or "
    "backed up. If this node does not come back, that lasts until you run 'pvecm expected 1' there."
)


@dataclass(frozen=True)
class OwnSnapshots:
    """By VMID: the snapshots that may be removed so that a guest can move, and why those of other guests stay."""

    removable: dict[int, list[str]] = field(default_factory=dict)
    kept: dict[int, str] = field(default_factory=dict)
    #: The word for each guest in the command that removes its snapshots; another cluster may have the same VMID.
    named: dict[int, str] = field(default_factory=dict)


def cluster_gates(reading: ClusterReading, *, rebooting: bool = True, allow_quorum_loss: bool = False) -> list[Gate]:
    """Return the gates that must be open at every step."""
    found = {item.name: item for item in reading.gates}
    missing = ["The agent has not reported it."]
    quorum = _quorum(reading, rebooting=rebooting, allow_loss=allow_quorum_loss)
    return [quorum, *(found.get(name) or gate(name, missing, "unknown") for name in NODE_GATES)]


def running_here(reading: ClusterReading) -> list[DrainGuest]:
    """Return the guests that run on the node that was read."""
    return [guest for guest in reading.guests if guest.running and guest.node == reading.node]


def started_by_boot(reading: ClusterReading, interrupted: Collection[int] = ()) -> list[DrainGuest]:
    """Return the stopped guests that a boot of the node would start, apart from those that we have stopped."""
    stopped = (guest for guest in reading.guests if guest.node == reading.node and not guest.running)
    return [guest for guest in stopped if guest.onboot and not guest.unfinished_move and guest.vmid not in interrupted]


def place(
    reading: ClusterReading,
    options: MaintenanceOptions,
    *,
    rebooting: bool = False,
    own: OwnSnapshots | None = None,
) -> tuple[list[GuestPlacement], list[Gate]]:
    """Return a placement for each running guest, and the gates ``room`` and ``guests``.

    Guests with a choice of nodes come last, and among equals the largest first. Each goes to the node that its HA rule
    prefers, then to one that has its replica, then to the one with the most free memory.
    """
    peers = {peer.name: peer for peer in reading.peers}
    placements, no_capacity, tied = list[GuestPlacement](), list[str](), list[str]()
    standalone, own = reading.votes is None, own or OwnSnapshots()
    for bundle in _bundles(reading):
        causes = {guest.vmid: _hindrance(guest, options, own, standalone=standalone) for guest in bundle}
        stuck = next((vmid for vmid, found in causes.items() if found.cause), None)
        tried = {name: _try(bundle, peer, reading) for name, peer in peers.items()}
        if stuck is None and (fitting := [name for name, (_, lack) in tried.items() if not lack]):
            best = max(fitting, key=lambda name: _rank(bundle[0], peers[name]))
            peers[best] = tried[best][0]
            for guest in bundle:
                placement = _placement(guest, _method(guest), target=best)
                placements.append(replace(placement, snapshots_to_remove=own.removable.get(guest.vmid, [])))
            continue
        for guest in bundle:
            stays, found = options.allow_downtime, causes[guest.vmid]
            if stuck is None:
                text = ", ".join(f"{name} {lack.text}" for name, (_, lack) in list(tried.items())[:4] if lack)
                text = text or "No other node is online"
            else:
                text = f"It {found.cause or f'must share its node with guest {stuck}, which cannot move'}"
            reason = f"{text}." if stays else f"{text}; {_remedies(found)}."
            if guest.vmid in own.kept and not standalone:
                reason += f" No maintenance removes its snapshots: {own.kept[guest.vmid]}"
            placements.append(_placement(guest, "stay" if stays else "blocked", reason=reason))
            if not stays:
                (no_capacity if stuck is None and _may_pass(tried, reading) else tied).append(
                    f"Guest {guest.vmid}: {reason}"
                )
    changed = [*running_here(reading), *(started_by_boot(reading) if rebooting else ())]
    locked = [
        f"Guest {guest.vmid} is locked ({guest.lock})." for guest in changed if guest.lock not in ("", "suspended")
    ]
    waiting = [*locked, *_awaited_replications(reading, placements)]
    gates = [gate("room", no_capacity), gate("guests", tied, "failed") if tied else gate("guests", waiting)]
    return sorted(placements, key=lambda placement: placement.vmid), gates


def _hindrance(guest: DrainGuest, options: MaintenanceOptions, own: OwnSnapshots, *, standalone: bool) -> Hindrance:
    is_removable, named = guest.vmid in own.removable, own.named.get(guest.vmid, "")
    return obstacle(guest, options, standalone=standalone, is_removable=is_removable, named=named)


def _awaited_replications(reading: ClusterReading, placements: list[GuestPlacement]) -> list[str]:
    """Return a sentence for each planned migration whose replication job has failed lately, as after a reboot."""
    targets = {placement.vmid: placement.target for placement in placements}
    return [
        f"Guest {guest.vmid} waits for the next run while {describe_failure(job)}."
        for guest in running_here(reading)
        for job in guest.failing_replications
        if job.target == targets[guest.vmid]
    ]


def notes(node: MaintenanceNode, reading: ClusterReading) -> list[str]:
    """Return what a node's plan switches off for the time of the maintenance."""
    methods = {guest.vmid: guest.method for guest in node.guests}
    managed = [guest for guest in running_here(reading) if guest.ha]
    moving = [(guest.vmid, guest.ha_rules) for guest in managed if methods[guest.vmid] == "ha" and guest.ha_rules]
    lists = {
        "These stopped guests stay stopped; their onboot option is disabled during the maintenance": node.kept_stopped,
        "HA ignores these guests while they stay": [guest.vmid for guest in managed if methods[guest.vmid] == "stay"],
        "HA ignores these guests while they move together": [vmid for vmid, rules in moving if rules.together],
        "HA failback is disabled for these guests during the maintenance": [
            vmid for vmid, rules in moving if rules.failback
        ],
    }
    found = [f"{text}: {', '.join(map(str, vmids))}." for text, vmids in lists.items() if vmids]
    found += [
        f"Guest {guest.vmid} does not move to {job.target} while {describe_failure(job)}."
        for guest in running_here(reading)
        for job in guest.failing_replications
        if not may_recover(job)
    ]
    if reading.rebalancing:
        found.append("HA rebalancing is disabled during the maintenance.")
    if reading.left_over:
        found.append(f"{LEFT_OVER}: {', '.join(reading.left_over)}.")
    return found


def locate(placements: list[GuestPlacement], reading: ClusterReading) -> list[GuestPlacement]:
    """Return placements with the nodes on which their guests are now, and whether they run."""
    guests = {guest.vmid: guest for guest in reading.guests}

    def located(placement: GuestPlacement) -> GuestPlacement:
        if (guest := guests.get(placement.vmid)) is None:
            return replace(placement, location="", running=False)
        moved = placement.moved or guest.unfinished_move or guest.node != reading.node
        seconds = guest.downtime_seconds
        return replace(placement, location=guest.node, running=guest.running, moved=moved, downtime_seconds=seconds)

    return [located(placement) for placement in placements]


def moved(placement: GuestPlacement) -> GuestPlacement:
    """Return a placement after a successful evacuation that has not said where the guests are."""
    return replace(placement, location=placement.target) if placement.method in ("live", "restart") else placement


def left_down(placements: list[GuestPlacement], interrupted: Collection[int] = ()) -> list[GuestPlacement]:
    """Return the existing guests that do not run after they were moved, or stopped by the reboot."""
    down = (guest for guest in placements if guest.location and not guest.running)
    return [guest for guest in down if guest.moved or guest.vmid in interrupted]


def running_gate(down: list[GuestPlacement]) -> Gate:
    """Return the gate that checks that no guest is left down."""
    return gate(
        "guests",
        [
            f"Guest {guest.vmid} is not running on {guest.location}; start the guest, or abort the maintenance."
            for guest in down
        ],
    )


def empty_gate(placements: list[GuestPlacement], reading: ClusterReading, booting: list[DrainGuest]) -> Gate:
    """Return the gate that checks that only guests planned to stay run on the node, also after its boot."""
    staying = {placement.vmid for placement in placements if placement.method == "stay"}
    left = [guest.vmid for guest in running_here(reading) if guest.vmid not in staying]
    problems = [
        f"Guest {vmid} is running on the drained node; resume the maintenance to migrate the guest." for vmid in left
    ]
    problems += [
        f"The reboot would start guest {guest.vmid}; resume the maintenance to keep the guest stopped."
        for guest in booting
    ]
    return gate("guests", problems, "failed")


def home_gate(placements: list[GuestPlacement], reading: ClusterReading) -> Gate:
    """Return the gate that checks that every existing guest is back, unless HA has rebalanced it since."""
    away = [placement for placement in placements if placement.location not in ("", reading.node)]
    away = [placement for placement in away if not (reading.rebalancing and placement.method == "ha")]
    return gate("guests", [f"Guest {placement.vmid} is on {placement.location}." for placement in away])


def join(first: Gate, second: Gate) -> Gate:
    """Return one gate for two of the same name."""
    problems = [item.reason for item in (first, second) if item.state != "ok"]
    return gate(first.name, problems, "failed" if "failed" in (first.state, second.state) else "waiting")


def downtime(nodes: list[MaintenanceNode]) -> list[str]:
    """Return a sentence for each guest that was down beyond the plan, or still is."""
    found = []
    for guest in (guest for node in nodes for guest in node.guests):
        if guest.downtime_seconds:
            downtime = duration.describe(guest.downtime_seconds)
            found.append(f"A failed migration left guest {guest.vmid} down for {downtime}.")
        if left_down([guest]):
            found.append(f"Guest {guest.vmid} is not running on {guest.location}.")
    return found


def loses_quorum(reading: ClusterReading) -> bool:
    """Return whether a reboot of the node costs quorum even if all other votes are present."""
    return (votes := reading.votes) is not None and votes.expected - votes.own < votes.needed


def _quorum(reading: ClusterReading, *, rebooting: bool, allow_loss: bool) -> Gate:
    if (votes := reading.votes) is None:
        return Gate(name="quorum", reason="The node is in no cluster.")
    count = (
        f"Quorum needs {counted(votes.needed, 'vote')}, and the cluster has {votes.total - votes.own} without this node"
    )
    if not loses_quorum(reading):
        spare = votes.total - votes.own >= votes.needed
        return Gate(name="quorum", state="ok" if spare else "waiting", reason=f"{count}.")
    if rebooting and not (allow_loss and reading.has_ha is False):
        other = {
            False: f"Or use --allow-quorum-loss. {QUORUM_LOSS}",
            True: "--allow-quorum-loss is refused: without quorum, a node with an armed HA watchdog resets itself.",
            None: "--allow-quorum-loss needs a newer agent, which reports whether HA is in use.",
        }[reading.has_ha]
        return gate(
            "quorum",
            [f"{count}; add a node or a QDevice outside the cluster, or patch with --reboot never.", other],
            "failed",
        )
    missing = f"Only {votes.total} of {counted(votes.expected, 'vote')} {'is' if votes.total == 1 else 'are'} present."
    return gate("quorum", [missing] if votes.total < votes.expected else [])


def _bundles(reading: ClusterReading) -> list[list[DrainGuest]]:
    """Return the running guests in the order of their placement; those that HA keeps together are one list."""

    def choices(guest: DrainGuest) -> int:
        return sum(not shortfall(guest, peer) for peer in reading.peers)

    bundles: dict[int, list[DrainGuest]] = {}
    for guest in sorted(running_here(reading), key=lambda guest: (choices(guest), -guest.memory, guest.vmid)):
        bundles.setdefault(min([guest.vmid, *(guest.ha_rules.together if guest.ha_rules else ())]), []).append(guest)
    return list(bundles.values())


def _try(bundle: list[DrainGuest], peer: DrainPeer, reading: ClusterReading) -> tuple[DrainPeer, Shortfall | None]:
    """Return a node's room with these guests on it, and why they do not fit; None if they do."""
    for guest in bundle:
        gone = (other for other in reading.guests if guest.ha_rules and other.vmid in guest.ha_rules.together)
        if partner := next(
            (other for other in gone if other.running and other.node not in (reading.node, peer.name)), None
        ):
            return peer, Shortfall(f"does not have guest {partner.vmid}, which HA keeps together with it")
        if lack := shortfall(guest, peer):
            return peer, lack if len(bundle) == 1 else lack._replace(text=f"{lack.text} (for guest {guest.vmid})")
        needed = space(guest, peer)
        storages = {name: free - needed[name] for name, free in peer.storages.items()}
        peer = replace(peer, memory_used=peer.memory_used + guest.memory, storages=storages)
    return peer, None


def _may_pass(tried: dict[str, tuple[DrainPeer, Shortfall | None]], reading: ClusterReading) -> bool:
    """Return whether waiting can bring room: a node is offline, or lacks what time or its patch may bring."""
    offline = reading.votes is not None and reading.votes.total < reading.votes.expected
    return offline or not tried or any(lack and lack.may_pass for _, lack in tried.values())


def _rank(guest: DrainGuest, peer: DrainPeer) -> tuple[int, bool, float]:
    priority = guest.ha_rules.nodes.get(peer.name, -1) if guest.ha_rules else -1
    return priority, peer.name in guest.replicas, free_memory(peer)


def _remedies(found: Hindrance) -> str:
    if found.removal:
        options = f" and use {found.options}" if found.options else ""
        return f"{found.removal}{options}, or use {DOWNTIME_OPTION}"
    return f"use {found.options} or {DOWNTIME_OPTION}" if found.options else f"use {DOWNTIME_OPTION}"


def _method(guest: DrainGuest) -> Method:
    return "ha" if guest.ha else "live" if guest.kind == "qemu" else "restart"


def _placement(guest: DrainGuest, method: Method, *, target: str = "", reason: str = "") -> GuestPlacement:
    disks = 0 if target in guest.replicas else sum(disk.size for disk in local_disks(guest))
    return GuestPlacement(
        vmid=guest.vmid,
        kind=guest.kind,
        name=guest.name,
        method=method,
        target=target,
        local_disks=[disk.volume for disk in local_disks(guest)],
        transfer_bytes=disks + (guest.memory if guest.kind == "qemu" else 0) if target else 0,
        location=guest.node,
        moved=guest.unfinished_move,
        downtime_seconds=guest.downtime_seconds,
        reason=reason,
    )
