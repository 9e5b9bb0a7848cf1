"""The nodes and guests of a lab's cluster, generated from a seed: the same plan gives the same result."""

import random
from dataclasses import dataclass

from nanny_ops.errors import SettingsError
from nanny_ops.lab.pve.release import VERSIONS
from nanny_ops.lab.pve.state.draft import draft
from nanny_ops.lab.pve.state.guest import Guest
from nanny_ops.lab.pve.state.node import GIB, Node
from nanny_ops.protocol.text.plural import counted

#: Maximum number of guests for which each kind has its own range of 100 ids.
FIRST_CONTAINER, FIRST_MACHINE, FIRST_MACHINE_OF_MANY = 101, 201, 100_001
ROLES = ("web", "db", "mail", "cache", "queue", "wiki", "proxy", "build", "log", "auth", "files", "shop")
TAGS = ("prod", "staging", "test")
MAX_NODES = 128
#: Addresses of simulated machines: networks reserved for documentation (RFC 5737, RFC 3849), so that no packet for one
#: of them can arrive at somebody's machine.
NODES, CONTAINERS, MORE_CONTAINERS = "192.0.2", ("198.51.100", "203.0.113"), "2001:db8:0:1"
#: The first host number assigned in a network, and how many are assigned.
FIRST_NUMBER, NUMBERS = 20, 230


@dataclass(frozen=True)
class LabPlan:
    """The size of a lab; ``real`` of the ``guests`` are real containers, the others are simulated."""

    nodes: int = 3
    guests: int = 12
    real: int = 2
    version: str = "8.4"
    seed: int = 1

    def check(self) -> None:
        """Raise SettingsError for an invalid plan."""
        if not 1 <= self.nodes <= MAX_NODES:
            raise SettingsError(f"A lab has 1 to {MAX_NODES} nodes, not {self.nodes}.")
        if self.guests < 0 or not 0 <= self.real <= containers_of(self.guests):
            raise SettingsError(
                f"Of {counted(self.guests, 'guest')} {containers_of(self.guests)} are containers, not {self.real}."
            )
        if self.version not in VERSIONS:
            raise SettingsError(f"Proxmox VE {self.version} is unknown here; choose one of {', '.join(VERSIONS)}.")


def containers_of(guests: int) -> int:
    """Return how many of the guests are containers: two thirds, rounded up; the rest are virtual machines."""
    return (guests * 2 + 2) // 3


def draw_nodes(plan: LabPlan, now: float) -> list[Node]:
    """Return the nodes, up for some days at ``now`` (seconds since the epoch)."""
    rng = random.Random(plan.seed)
    return [
        Node(
            name=f"pve{number}",
            nodeid=number,
            ip=f"{NODES}.{10 + number}",
            cpus=rng.choice((8, 16, 32)),
            memory=rng.choice((32, 64, 128)) * GIB,
            load=round(rng.uniform(0.1, 3.0), 2),
            booted=now - rng.randrange(86_400, 40 * 86_400),
        )
        for number in range(1, plan.nodes + 1)
    ]


def draw_guests(plan: LabPlan) -> list[Guest]:
    """Return the guests, spread over the nodes; the first ``real`` containers are real."""
    rng = random.Random(plan.seed + 1)
    containers = containers_of(plan.guests)
    first_machine = FIRST_MACHINE if containers <= 100 else FIRST_MACHINE_OF_MANY
    guests = [_guest(rng, plan, index, FIRST_CONTAINER + index, machine=False) for index in range(containers)]
    return guests + [
        _guest(rng, plan, index, first_machine + index, machine=True) for index in range(plan.guests - containers)
    ]


def stopped_at_first(guest: Guest) -> bool:
    """Return whether a guest is initially stopped: every fifth that is not real, and templates."""
    return guest.template or (not guest.real and guest.vmid % 5 == 0)


def container_address(index: int) -> str:
    """Return the address of the container with this number: IPv6 where those of IPv4 are used up."""
    network, number = divmod(index, NUMBERS)
    if network < len(CONTAINERS):
        return f"{CONTAINERS[network]}.{FIRST_NUMBER + number}"
    return f"{MORE_CONTAINERS}::{FIRST_NUMBER + index:x}"


def _guest(rng: random.Random, plan: LabPlan, index: int, vmid: int, *, machine: bool) -> Guest:
    role = ROLES[index % len(ROLES)]
    last = rng.randrange(0x1000000)
    guest = draft(
        vmid,
        "qemu" if machine else "lxc",
        f"pve{index % plan.nodes + 1}",
        f"{role}{'-vm' if machine else ''}{index // len(ROLES) + 1}",
        cores=rng.choice((1, 2, 4)),
        memory=rng.choice((512, 1024, 2048)),
        disk=rng.choice((4, 8, 16)),
        tags=(role, rng.choice(TAGS)),
        address="" if machine else container_address(index),
        mac=f"BC:24:11:{last >> 16:02X}:{last >> 8 & 255:02X}:{last & 255:02X}",
        real=not machine and index < plan.real,
    )
    if rng.random() < 0.5:
        guest.conf["onboot"] = 1
    if not machine and plan.guests >= 12 and index == containers_of(plan.guests) - 1:
        guest.conf["template"] = 1
    return guest
