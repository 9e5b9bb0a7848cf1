"""Named faults of a lab: ``node-down=pve2``, ``slow=250@/cluster/.*``, ``lock=101:backup`` ...

``nanny-ops lab up --fault`` and tests use the same syntax. Each is parsed before the lab opens and injected after.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass
from typing import Protocol

from nanny_ops.errors import SettingsError
from nanny_ops.lab.pve import fault
from nanny_ops.lab.pve.fault import Fault, FaultRequest, Faults, Interceptor, Refuse, Slow
from nanny_ops.lab.pve.state.access import Access, Grant
from nanny_ops.lab.pve.state.cluster import Cluster
from nanny_ops.lab.pve.state.node import Node

#: Seconds until a client that connects directly to the dropped port is cut off.
DROP_TIMEOUT = 30.0
#: Role of an agent whose privileges were removed.
REDUCED_ROLE = "LabAuditorWithLess"
#: Status -> reason phrase that real Proxmox VE gives with it, for ``status=NNN``.
REASONS = {
    401: "Authentication failed!",
    403: "Permission check failed (/, Sys.Audit)",
    500: "got no worker upid - start worker failed",
    501: "Method 'GET /' not implemented",
    595: "No route to host",
    596: "Broken pipe",
}


class Lab(Protocol):
    """The interface of a lab that faults need."""

    faults: Faults
    access: Access
    cluster: Cluster
    #: Seconds before a 401, and the clock's offset.
    refusal_delay: float
    skew: float

    @property
    def token_id(self) -> str:
        """Return the agent's token."""


@dataclass(frozen=True)
class InjectedFault:
    """One named fault, its value, and the pattern of the paths that it is limited to."""

    name: str
    value: str = ""
    path: str = ".*"

    def number(self) -> int:
        """Return the value as a whole number. Raises SettingsError."""
        if not re.fullmatch(r"-?\d{1,9}", self.value):
            raise SettingsError(f"The fault {self.name} takes a whole number, not '{self.value}'.")
        return int(self.value)


def parse(text: str) -> InjectedFault:
    """Read ``NAME``, ``NAME=VALUE`` or ``NAME=VALUE@PATH``. Raises SettingsError for a name that is not known."""
    whole, _, path = text.partition("@/")
    name, _, value = whole.partition("=")
    if name not in CATALOGUE:
        raise SettingsError(f"There is no fault '{name}'; there are {', '.join(sorted(CATALOGUE))}.")
    try:
        re.compile(path)
    except re.error as error:
        raise SettingsError(f"'/{path}' is no pattern of paths: {error}.") from error
    return InjectedFault(name, value, f"/{path}" if path else ".*")


def cause(lab: Lab, fault: InjectedFault) -> None:
    """Inject a fault into a lab, open or not yet open. Raises SettingsError for a value that is invalid for it."""
    CATALOGUE[fault.name].function(lab, fault)


def _node(lab: Lab, fault: InjectedFault) -> Node:
    node = lab.cluster.nodes.get(fault.value)
    if node is None:
        names = ", ".join(lab.cluster.nodes)
        raise SettingsError(f"The fault {fault.name} takes a node ({names}), not '{fault.value}'.")
    return node


def _node_or_all(lab: Lab, fault: InjectedFault) -> list[Node]:
    return [_node(lab, fault)] if fault.value else list(lab.cluster.nodes.values())


def _kill(lab: Lab, name: str) -> None:
    lab.faults.add(Fault(fault.dead, fault.at(name)))


def _node_down(lab: Lab, fault: InjectedFault) -> None:
    node = _node(lab, fault)
    lab.cluster.set_online(node.name, online=False)
    _kill(lab, node.name)


def _no_quorum(lab: Lab, _trouble: InjectedFault) -> None:
    lab.cluster.quorate = False


def _pvedaemon_stopped(lab: Lab, fault: InjectedFault) -> None:
    for node in _node_or_all(lab, fault):
        node.stopped.add("pvedaemon")


def _pveproxy_stopped(lab: Lab, fault: InjectedFault) -> None:
    node = _node(lab, fault)
    node.stopped.add("pveproxy")
    _kill(lab, node.name)


def _port_dropped(lab: Lab, problem: InjectedFault) -> None:
    node = _node(lab, problem)
    node.dropped = True
    lab.faults.add(Fault(Slow(DROP_TIMEOUT), fault.at(node.name)))
    _kill(lab, node.name)


def _slow(lab: Lab, fault: InjectedFault) -> None:
    _bend(Slow(max(0, fault.number()) / 1000))(lab, fault)


def _status(lab: Lab, fault: InjectedFault) -> None:
    status = fault.number()
    if status not in REASONS:
        raise SettingsError(f"The fault status takes one of {', '.join(map(str, REASONS))}, not {status}.")
    _bend(Refuse(status, REASONS[status], lab.refusal_delay if status == 401 else 0.0))(lab, fault)


def _bend(bend: Interceptor) -> Callable[[Lab, InjectedFault], None]:
    def bent(lab: Lab, problem: InjectedFault) -> None:
        condition: Callable[[FaultRequest], bool] = fault.on(problem.path)
        lab.faults.add(Fault(bend, condition))

    return bent


def _forbidden(lab: Lab, fault: InjectedFault) -> None:
    """Remove one privilege from the agent's token, or all."""
    access, user = lab.access, lab.token_id.partition("!")[0]
    if fault.value and fault.value not in access.known_privileges:
        raise SettingsError(f"Proxmox VE {lab.cluster.release} has no privilege '{fault.value}'.")
    held = access.privileges(user, "/")
    access.custom[REDUCED_ROLE] = held - {fault.value} if fault.value else frozenset()
    access.grants[:] = [grant for grant in access.grants if grant.who != user]
    if access.custom[REDUCED_ROLE]:
        access.grants.append(Grant("/", user, REDUCED_ROLE))


def _expired(lab: Lab, _trouble: InjectedFault) -> None:
    lab.access.tokens[lab.token_id].expire = 1


def _clock_skew(lab: Lab, fault: InjectedFault) -> None:
    lab.skew = float(fault.number())


def _storage_full(lab: Lab, fault: InjectedFault) -> None:
    for node in _node_or_all(lab, fault):
        node.disk_used = node.disk


def _lock(lab: Lab, fault: InjectedFault) -> None:
    vmid, _, lock = fault.value.partition(":")
    if not vmid.isdigit() or int(vmid) not in lab.cluster.guests or not re.fullmatch(r"[a-z-]+", lock):
        raise SettingsError(f"The fault lock takes a guest's number and a lock, as in 101:backup, not '{fault.value}'.")
    lab.cluster.update(int(vmid), lock=lock)


@dataclass(frozen=True)
class Kind:
    """One kind of fault: what its value is, what it does to a lab, and the function that does it.

    A value in brackets may be left out; a kind ``on_path`` may be limited to paths, as in ``slow=250@/cluster/.*``.
    """

    value: str
    does: str
    function: Callable[[Lab, InjectedFault], None]
    on_path: bool = False

    def usage(self, name: str) -> str:
        """Return how it is written."""
        value = self.value.strip("[]")
        written = f"{name}={value}" if value else name
        return f"{name} or {written}" if self.value.startswith("[") else written


CATALOGUE: dict[str, Kind] = {
    "node-down": Kind(
        "NODE",
        "a node has lost its power: its peers answer 595 after 3 s, its guests are still listed as running, and with "
        "half of the nodes the quorum is lost",
        _node_down,
    ),
    "no-quorum": Kind("", "the cluster has no quorum: reading works, starting and changing do not", _no_quorum),
    "pvedaemon-stopped": Kind(
        "[NODE]", "calls that need root are answered with 595, on one node or on all", _pvedaemon_stopped
    ),
    "pveproxy-stopped": Kind("NODE", "a node's API is down; its peers answer 595 for it", _pveproxy_stopped),
    "port-dropped": Kind("NODE", "packets to a node's API are dropped; its peers answer 595 after 30 s", _port_dropped),
    "slow": Kind("MS", "answers come so many milliseconds late", _slow, on_path=True),
    "status": Kind(
        "NNN",
        f"calls are answered with one of {', '.join(map(str, REASONS))} and not carried out",
        _status,
        on_path=True,
    ),
    "half-json": Kind("", "answers are half a JSON text", _bend(fault.half_json), on_path=True),
    "gzip": Kind("", "answers are compressed, though not asked for", _bend(fault.packed), on_path=True),
    "cut": Kind("", "the connection is cut in the middle of an answer", _bend(fault.cut), on_path=True),
    "forbidden": Kind(
        "[PRIVILEGE]", "the agent's token lacks all privileges, or one; lists get shorter without an error", _forbidden
    ),
    "expired": Kind("", "the agent's token has expired: 401 after 3 s", _expired),
    "clock-skew": Kind("SECONDS", "the clock is ahead, or behind if negative", _clock_skew),
    "storage-full": Kind("[NODE]", "the storage of all nodes, or of one, has no space left", _storage_full),
    "lock": Kind("VMID:LOCK", "a guest is locked, as by a backup", _lock),
}
#: Their descriptions.
USAGE = ", ".join(kind.usage(name) for name, kind in CATALOGUE.items())
