"""Drain orders: the steps of a node's maintenance that read the cluster, move guests away and bring them back."""

import re
from dataclasses import dataclass, field
from typing import Annotated, Literal

from annotated_types import Ge, Le, MaxLen

from nanny_ops.protocol.agents import kernels
from nanny_ops.protocol.kernel_trial import KernelTrialOutlook
from nanny_ops.protocol.order import OrderResult

#: Limits of one order: guests, concurrent migrations and seconds.
MAX_GUESTS, MAX_PARALLEL, MAX_TIMEOUT = 2000, 16, 86_400
#: Characters of a gate's reason.
REASON_CAP = 1000
NODE_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9-]{0,62}")
_MACHINE = re.compile(r"(\d+)\.(\d+)(?:\.\d+)?(?:\+pve(\d+))?")

#: ``start`` follows a reboot or a halt: it starts the guests that the reboot has stopped, and clears our ``noout``.
#: ``reboot-check`` is the dry run of a single reboot, and belongs to no maintenance.
#: ``pin-kernel`` prepares the maintenance that boots the previous kernel; a downgrade places it.
DrainAction = Literal["check", "evacuate", "start", "restore", "reboot-check", "pin-kernel"]
READ_ONLY_ACTIONS = ("check", "reboot-check")
GateName = Literal["quorum", "ha", "replication", "ceph", "tasks", "services", "room", "guests", "members"]
#: The gates that a node evaluates itself.
NODE_GATES: tuple[GateName, ...] = ("ha", "replication", "ceph", "tasks", "services")
#: ``waiting`` and ``unknown`` may pass by themselves; ``failed`` needs attention.
GateState = Literal["ok", "waiting", "unknown", "failed"]
Name = Annotated[str, MaxLen(255)]
Names = Annotated[list[Name], MaxLen(4096)]
Amount = Annotated[int, Ge(0), Le(2**62)]


@dataclass(frozen=True, kw_only=True)
class GuestMove:
    """Migrate a guest of the agent's node to ``target``."""

    vmid: int
    target: str


@dataclass(frozen=True, kw_only=True)
class DrainSpec:
    """What a drain order does; ``restore`` undoes only what ``evacuate`` did for the same maintenance."""

    action: DrainAction
    maintenance_id: str
    #: For ``check`` guests to report wherever they are; for ``evacuate`` all guests that it may change; for ``start``
    #: and ``restore`` those to start because the reboot stopped them.
    guests: list[int] = field(default_factory=list)
    moves: list[GuestMove] = field(default_factory=list)
    #: For ``evacuate``: guests that keep running on the node, and stopped ones that its boot must not start.
    staying: list[int] = field(default_factory=list)
    stopped: list[int] = field(default_factory=list)
    parallel: int = 1
    timeout_seconds: int = 600
    #: For ``check``: no reboot is to come, so Ceph need not be able to spare the node. For ``start``: there has been
    #: none, so no OSD is waited for.
    without_reboot: bool = False
    #: For ``check``: report whether a trial boot is possible, for which the node mounts its EFI system partitions.
    kernel_trial: bool = False
    #: For ``pin-kernel``: the kernel of the plan. The node refuses any other kernel than its previous one.
    kernel: str = ""


@dataclass(frozen=True, kw_only=True)
class Gate:
    """A condition that must hold before the maintenance goes on."""

    name: GateName
    state: GateState = "ok"
    reason: Annotated[str, MaxLen(REASON_CAP)] = ""


@dataclass(frozen=True, kw_only=True)
class Votes:
    """Votes of corosync, including a QDevice: configured, present, needed for quorum, and those of this node."""

    expected: Amount
    total: Amount
    needed: Amount
    own: Amount
    #: The present votes of the QDevice; 0 if unknown.
    qdevice: Amount = 0
    #: Whether the QDevice runs on this node or in one of its guests. Only the check before a reboot reads this, and
    #: only if quorum depends on the QDevice.
    qdevice_is_local: bool = False
    #: The guest of this node in which the QDevice runs.
    qdevice_guest: Amount | None = None

    @property
    def after_reboot(self) -> int:
        """Return the votes that remain while this node is down."""
        return self.total - self.own - (self.qdevice if self.qdevice_is_local else 0)


@dataclass(frozen=True, kw_only=True)
class DrainPeer:
    """Another node that is online; sizes in bytes, ``storages`` with the free space of each available one."""

    name: Name
    cpus: Amount
    memory: Amount
    memory_used: Amount
    storages: dict[Name, Amount] = field(default_factory=dict)
    #: Bridges of the drained node that its guests use and this one lacks.
    missing_bridges: Names = field(default_factory=list)
    #: Whether its CPU is of another model and lacks features of the drained node's; read only if a guest uses them.
    lesser_cpu: bool = False
    #: Those hook scripts on local storage that the guests need and it has.
    hookscripts: Names = field(default_factory=list)
    #: The newest machine type of its QEMU; read only if a VM reports its own.
    machine: Name = ""


@dataclass(frozen=True, kw_only=True)
class DrainDisk:
    """A volume of a guest; ``size`` in bytes."""

    volume: Name
    storage: Name
    size: Amount
    shared: bool
    #: Such as ``lvmthin``; empty if unknown.
    storage_type: Name = ""
    #: The snapshots that include it.
    snapshots: Names = field(default_factory=list)
    #: False if the replication of its guest leaves it out.
    replicate: bool = True


@dataclass(frozen=True, kw_only=True)
class HaRules:
    """Where HA lets a guest run, by its group in Proxmox VE 8 or its rules in 9."""

    #: The group or node affinity rule, its nodes with their priorities, and whether it forbids other nodes.
    name: Name = ""
    nodes: dict[Name, int] = field(default_factory=dict)
    strict: bool = False
    #: Whether the HA manager moves it to the node with the highest priority by itself.
    failback: bool = False
    #: The managed guests of this reading that must share its node while they run.
    together: Annotated[list[Amount], MaxLen(2 * MAX_GUESTS)] = field(default_factory=list)
    #: Nodes with a guest that must not share its node.
    apart: Names = field(default_factory=list)


@dataclass(frozen=True, kw_only=True)
class FailingReplication:
    """A replication job whose last runs have failed; a migration to its target runs it first."""

    job: Name
    target: Name
    failures: Amount
    error: Name = ""
    disabled: bool = False


@dataclass(frozen=True, kw_only=True)
class DrainGuest:
    """A guest; the fields from ``disks`` on are only read for running guests of the agent's node."""

    vmid: Amount
    kind: Literal["lxc", "qemu"]
    name: Name = ""
    node: Name
    running: bool
    ha: bool = False
    lock: Name = ""
    cpus: Amount = 0
    memory: Amount = 0
    #: Whether it ran when a migration began that has neither succeeded nor been undone.
    unfinished_move: bool = False
    #: For how long failed migrations of this maintenance have left it down.
    downtime_seconds: Amount = 0
    #: Whether the node's boot starts it; read only for guests of the agent's node.
    onboot: bool = False
    disks: Annotated[list[DrainDisk], MaxLen(1024)] = field(default_factory=list)
    bridges: Names = field(default_factory=list)
    #: Keys of its configuration that tie it to the node: devices, bind mounts, local ISO images, encryption.
    local_resources: Names = field(default_factory=list)
    #: Whether it is a VM that sees all features of its node's CPU.
    host_cpu: bool = False
    #: Nodes to which its disks are replicated.
    replicas: Names = field(default_factory=list)
    failing_replications: Annotated[list[FailingReplication], MaxLen(256)] = field(default_factory=list)
    hookscript: DrainDisk | None = None
    #: The machine type that a VM runs with, such as ``pc-q35-9.2+pve1``.
    machine: Name = ""
    ha_rules: HaRules | None = None
    #: The nodes to which Proxmox VE would not migrate it, each with the reason as a clause.
    refused_targets: Annotated[dict[Name, Name], MaxLen(256)] = field(default_factory=dict)


@dataclass(frozen=True, kw_only=True)
class ClusterReading:
    """A cluster as one node sees it now; ``votes`` is null for a standalone node."""

    node: Name
    votes: Votes | None
    gates: Annotated[list[Gate], MaxLen(16)]
    peers: Annotated[list[DrainPeer], MaxLen(256)]
    guests: Annotated[list[DrainGuest], MaxLen(2 * MAX_GUESTS)]
    #: Whether the HA manager moves guests to nodes with less load.
    rebalancing: bool = False
    #: Whether HA could reset another node that loses quorum. It is read only if the cluster cannot spare this node's
    #: votes, and is null if unknown.
    has_ha: bool | None = None
    #: Settings that an earlier maintenance has changed and not undone; the next restoration of the node undoes them.
    left_over: Names = field(default_factory=list)
    #: All settings that a restoration would undo, such as ``noout`` or ``onboot:105``; null if unknown.
    changed_settings: Annotated[list[Name], MaxLen(4 * MAX_GUESTS)] | None = None
    #: Whether a new kernel can get a trial boot; null if it was not checked.
    kernel_trial: KernelTrialOutlook | None = None


@dataclass(frozen=True, kw_only=True)
class DrainResult(OrderResult):
    """The result of a drain order; only ``check`` has a whole reading.

    The reading of ``reboot-check`` has the closed gates and the votes. The other readings say
    where the guests are and which settings are changed.
    """

    reading: ClusterReading | None = None


def gate(name: GateName, problems: list[str], state: GateState = "waiting") -> Gate:
    """Return a gate that is ok without problems, and otherwise has this state."""
    reason = " ".join(problems)
    truncated = reason if len(reason) <= REASON_CAP else f"{reason[: REASON_CAP - 3]}..."
    return Gate(name=name, state=state if problems else "ok", reason=truncated)


def machine_version(machine: str) -> tuple[int, int, int]:
    """Return the version of a machine type and its revision by Proxmox; zeros if it has none."""
    match = _MACHINE.search(machine)
    return (int(match[1]), int(match[2]), int(match[3] or 0)) if match else (0, 0, 0)


def spec_problem(spec: DrainSpec) -> str:
    """Return why a spec is malformed; "" if it is not."""
    if not 1 <= spec.parallel <= MAX_PARALLEL or not 1 <= spec.timeout_seconds <= MAX_TIMEOUT:
        return "The concurrency or the time limit is out of bounds."
    if max(len(spec.guests), len(spec.moves)) > MAX_GUESTS or not 1 <= len(spec.maintenance_id) <= 64:
        return "The task has too many guests or names no maintenance."
    if any(move.vmid not in spec.guests or not NODE_NAME.fullmatch(move.target) for move in spec.moves):
        return "A migration names an invalid guest or node."
    if not {*spec.staying, *spec.stopped}.issubset(spec.guests):
        return "The task keeps a guest on the node that it does not list."
    if spec.action == "pin-kernel" and not kernels.VERSION.fullmatch(spec.kernel):
        return "The task names no valid kernel."
    return ""
