"""Ceph's daemons and placement groups, after recordings of Ceph 18.2 on three nodes.

The nodes share the daemons in turn, and each pool keeps its copies on different nodes. Nothing runs in the background:
a span of time begins when somebody first looks.
"""

from collections import Counter
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from itertools import cycle

from nanny_ops.lab.pve.state.node import Node

#: Seconds after which an OSD that is down is taken out, unless ``noout`` is set.
DOWN_OUT_INTERVAL = 600
CLEAN, DEGRADED, RECOVERING = "active+clean", "active+undersized+degraded", "active+recovering+degraded"
OFFLINE = "undersized+degraded+peered"


@dataclass
class Ceph:
    """One Ceph cluster; sizes in bytes; ``checks`` maps the name of a further health check to its sentence."""

    fsid: str = "00000000-0000-4000-8000-0000000000ce"
    health: str = "HEALTH_OK"
    checks: dict[str, str] = field(default_factory=dict)
    #: The OSDs from ``osds_up`` on are down, and those from ``osds_in`` on are out.
    osds: int = 3
    osds_up: int = 3
    osds_in: int = 3
    #: By default each node has a monitor and a manager of its name.
    monitors: tuple[str, ...] = ()
    total: int = 6 << 40
    used: int = 2 << 40
    placement_groups: int = 129
    flags: set[str] = field(default_factory=set)
    #: ``size`` and ``min_size`` of each pool.
    pools: dict[str, tuple[int, int]] = field(default_factory=lambda: {"rbd": (3, 2)})
    managers: tuple[str, ...] = ()
    #: The node of each metadata server. The first has the name of its node, and further ones end in ``-2`` and so on.
    metadata_servers: tuple[str, ...] = ()
    #: Daemons that do not start, such as ``osd.4`` or ``mon.pve3``.
    dead: set[str] = field(default_factory=set)
    muted: set[str] = field(default_factory=set)
    #: Seconds from a boot until the node's OSDs are up, and from then until their groups are clean.
    start_seconds: float = 0
    recovery_seconds: float = 0
    #: The nodes that were down, each with the time at which it was first seen again.
    booting: dict[str, float | None] = field(default_factory=dict, compare=False)
    down_since: dict[str, float] = field(default_factory=dict, compare=False)
    taken_out: set[str] = field(default_factory=set, compare=False)


class CephNow:
    """The state of Ceph at one time. A daemon is named as ``osd.4``."""

    def __init__(self, ceph: Ceph, nodes: Mapping[str, Node], now: float) -> None:
        """Look at Ceph, which lets its time pass."""
        self.ceph = ceph
        #: The node of each daemon.
        self.hosts = {
            f"mds.{node}-{number}" if number > 1 else f"mds.{node}": node
            for node, count in Counter(ceph.metadata_servers).items()
            for number in range(1, count + 1)
        }
        for service, names in ("mon", ceph.monitors or nodes), ("mgr", ceph.managers or nodes):
            self.hosts |= {f"{service}.{name}": node for name, node in zip(names, cycle(nodes))}
        self.hosts |= {f"osd.{number}": node for number, node in zip(range(ceph.osds), cycle(nodes))}
        away = {name for name, node in nodes.items() if node.crashed or not node.online}
        self.down = {daemon for daemon, node in self.hosts.items() if node in away}
        self.down |= {*ceph.dead, *self.daemons("osd")[ceph.osds_up :]}
        self.recovering: set[str] = set()
        for node in ceph.booting.keys() - away:
            ceph.booting[node] = since = ceph.booting[node] or now
            if now < since + ceph.start_seconds:
                self.down.update(self.daemons("osd", node))
            elif now < since + ceph.start_seconds + ceph.recovery_seconds:
                self.recovering.update(self.daemons("osd", node))
        ceph.down_since = {osd: ceph.down_since.get(osd, now) for osd in self.daemons("osd") if osd in self.down}
        ceph.taken_out &= self.down
        if "noout" not in ceph.flags:
            ceph.taken_out |= {osd for osd, since in ceph.down_since.items() if now >= since + DOWN_OUT_INTERVAL}
        self.osds_in = [osd for osd in self.daemons("osd")[: ceph.osds_in] if osd not in ceph.taken_out]

    def daemons(self, service: str, node: str = "") -> list[str]:
        """Return the daemons of a service, on one node or on all."""
        return [name for name, host in self.hosts.items() if name.startswith(f"{service}.") and node in ("", host)]

    def running(self, service: str, without: Collection[str] = ()) -> list[str]:
        """Return the daemons of a service that run, apart from some."""
        return [name for name in self.daemons(service) if name not in self.down and name not in without]

    def has_quorum(self, without: Collection[str] = ()) -> bool:
        """Return whether most monitors run, apart from some."""
        return 2 * len(self.running("mon", without)) > len(self.daemons("mon"))

    def groups(self, without: Collection[str] = ()) -> Counter[str]:
        """Count the placement groups by their state, as it would be without some OSDs."""
        by_node: dict[str, list[str]] = {}
        for osd in self.osds_in:
            by_node.setdefault(self.hosts[osd], []).append(osd)
        nodes, states = list(by_node.values()), Counter[str]()
        if not nodes:
            return states
        for number, (size, least) in zip(range(self.ceph.placement_groups), cycle(self.ceph.pools.values())):
            first = number % len(nodes)
            chosen = [*nodes[first:], *nodes[:first]][:size]
            copies = {osds[(number >> place) % len(osds)] for place, osds in enumerate(chosen, 1)}
            copies -= {*self.down, *without}
            if len(copies - self.recovering) < least:
                states[OFFLINE] += 1
            elif len(copies) < size:
                states[DEGRADED] += 1
            else:
                states[RECOVERING if copies & self.recovering else CLEAN] += 1
        return states

    def why_not_stop(self, osds: Collection[str]) -> str:
        """Return the refusal of ``ceph osd ok-to-stop``; empty if it agrees."""
        offline = self.groups(osds)[OFFLINE] if set(osds) - self.down else 0
        return f"unsafe to stop osd(s) at this time ({offline} PGs are or would become offline)" if offline else ""
