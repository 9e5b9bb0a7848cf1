"""A cluster in memory that answers drain orders at once, for simulations on an injected clock."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any

import msgspec

from nanny_ops.protocol.drain import (
    ClusterReading,
    DrainGuest,
    DrainPeer,
    DrainResult,
    DrainSpec,
    Gate,
    GateName,
    Votes,
)
from nanny_ops.protocol.kernel_trial import KernelTrialOutlook

GIB = 1 << 30
GATES: tuple[GateName, ...] = ("ha", "replication", "ceph", "tasks", "services")


@dataclass
class SimulatedCluster:
    """Nodes with one vote and 256 GiB each; ``guests`` has the node of each guest; all are on shared storage."""

    nodes: list[str]
    guests: dict[int, str]
    offline: set[str] = field(default_factory=set)
    #: Gates that are not ok.
    closed: list[Gate] = field(default_factory=list)
    #: Guests whose migrations fail.
    stuck: set[int] = field(default_factory=set)
    #: Fields in which a guest differs from a VM that can migrate, such as ``kind`` and ``ha``.
    unusual: dict[int, dict[str, Any]] = field(default_factory=dict)
    #: Why a node cannot give a kernel a trial boot.
    trial_obstacles: dict[str, str] = field(default_factory=dict)
    #: The home of each guest that is away.
    homes: dict[int, str] = field(default_factory=dict)

    def answer(self, node: str, request: Mapping[str, Any]) -> DrainResult:
        """Execute the spec of a drain order on a node."""
        spec = msgspec.convert(request, DrainSpec)
        if spec.action == "check":
            outlook = KernelTrialOutlook(obstacle=self.trial_obstacles.get(node, "")) if spec.kernel_trial else None
            return DrainResult(outcome="ok", reading=replace(self.read(node), kernel_trial=outlook))
        moves = {move.vmid: move.target for move in spec.moves}
        if spec.action == "restore":
            moves = {vmid: home for vmid, home in self.homes.items() if home == node}
        failed = {vmid for vmid, target in moves.items() if vmid in self.stuck or target in self.offline}
        for vmid in (moves.keys() & self.guests.keys()) - failed:
            self.homes.setdefault(vmid, self.guests[vmid])
            self.guests[vmid] = moves[vmid]
            if self.homes[vmid] == moves[vmid]:
                del self.homes[vmid]
        reason = " ".join(f"Guest {vmid} did not move." for vmid in sorted(failed))
        return DrainResult(outcome="partial" if failed else "ok", reason=reason)

    def read(self, node: str) -> ClusterReading:
        """Return the cluster as a node sees it."""
        online, size = [name for name in self.nodes if name not in self.offline], len(self.nodes)
        gates = {name: Gate(name=name) for name in GATES} | {gate.name: gate for gate in self.closed}
        places = list(self.guests.values())
        return ClusterReading(
            node=node,
            votes=Votes(expected=size, total=len(online), needed=size // 2 + 1, own=1) if size > 1 else None,
            has_ha=any(fields.get("ha") for fields in self.unusual.values()),
            gates=list(gates.values()),
            peers=[
                DrainPeer(name=name, cpus=32, memory=256 * GIB, memory_used=places.count(name) * GIB)
                for name in online
                if name != node
            ],
            guests=[
                DrainGuest(
                    vmid=vmid, node=place, running=True, memory=GIB, **{"kind": "qemu", **self.unusual.get(vmid, {})}
                )
                for vmid, place in self.guests.items()
            ],
        )
