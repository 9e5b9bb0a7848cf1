"""Tell whether a virtual machine has booted, by comparing its signs of life with those before its reboot.

An answer of its guest agent settles that. Without one, only firm evidence counts against it, since a rollback follows.
"""

import re
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from ipaddress import IPv4Address
from typing import Any, NamedTuple

from nanny_ops.errors import GuestAgentError, GuestStopped, ProxmoxError
from nanny_ops.machine.procedure import start_check
from nanny_ops.machine.procedure.job_facts import Knock, VmSigns
from nanny_ops.machine.proxmox.guest_location import Guest
from nanny_ops.machine.proxmox.row import with_fields
from nanny_ops.machine.proxmox.task import Api, Pace
from nanny_ops.machine.system.address import is_usable
from nanny_ops.machine.system.neighbour import Neighbours
from nanny_ops.protocol.logic.step_end import StepEnd

#: Ports whose servers take no offence at an empty connection. Guards such as fail2ban count one to SSH or mail,
#: MySQL blocks its source, and a server on an unknown port may drop its client for the next.
PORTS = (80, 443, 445, 5432, 8080, 8443)
#: The addresses that are tried, each of which may take 12 s.
MAX_ADDRESSES = 2
#: The last seconds, in which the machine's activity is measured.
WINDOW = 60.0
#: Bytes a second above which its disks are at work, and above which it sends more than requests for DHCP or PXE.
BUSY_DISKS, BUSY_NETWORK = 16 * 1024, 1024
#: QEMU's run state after the guest's kernel has reported a panic.
PANICKED = "guest-panicked"
_CARD = re.compile(r"=((?:[0-9a-f]{2}:){5}[0-9a-f]{2}),.*\bbridge=([\w.-]+)", re.IGNORECASE)


class Judgement(NamedTuple):
    """How a boot has ended without an answer of the guest agent, and the evidence as a sentence."""

    end: StepEnd
    evidence: str
    serves: bool = False


class _Counters(NamedTuple):
    tick: float
    sent: int
    disks: int


def read_signs(api: Api, guest: Guest, status: Mapping[str, Any], neighbours: Neighbours) -> VmSigns | None:
    """Return the signs of a running machine; None if its agent is silent already. Raises ProxmoxError."""
    if not agent_answers(api, guest):
        return None
    knocks = []
    for address in _own_addresses(api, guest, neighbours)[:MAX_ADDRESSES]:
        for port in PORTS:
            reply = neighbours.knock(address, port)
            if reply != "silent":
                knocks.append(Knock(address, port, is_open=reply == "open"))
    return VmSigns(has_sent=bool(status.get("netout")), knocks=knocks)


def agent_answers(api: Api, guest: Guest) -> bool:
    """Return whether the guest agent answers. Raises ProxmoxError if it could not be asked."""
    try:
        api.post(f"{guest.path}/agent/ping")
    except (GuestAgentError, GuestStopped):
        return False
    return True


def _own_addresses(api: Api, guest: Guest, neighbours: Neighbours) -> list[str]:
    """Return the first IPv4 address of each network card that is on a network of this node.

    The guest names its addresses itself. Further ones of a card may be shared with another machine, as with VRRP.
    """
    conf = api.get(f"{guest.path}/config")
    cards = [_CARD.search(str(value)) for key, value in conf.items() if re.fullmatch(r"net\d+", key)]
    bridges = {card[1].lower(): card[2] for card in cards if card}
    try:
        answer = api.get(f"{guest.path}/agent/network-get-interfaces") or {}
    except ProxmoxError:  # the agent may forbid or lack the command; the counters remain as evidence
        return []
    addresses = []
    # The result may also be the agent's error in place of a list.
    for interface in with_fields(answer.get("result"), "hardware-address"):
        bridge = bridges.get(str(interface["hardware-address"]).lower())
        address = _first_ipv4(interface)
        if bridge and address and neighbours.is_on(bridge, address):
            addresses.append(str(address))
    return addresses


def _first_ipv4(interface: Mapping[str, Any]) -> IPv4Address | None:
    for row in with_fields(interface.get("ip-addresses"), "ip-address"):
        text = str(row["ip-address"])
        if is_usable(text):
            with suppress(ValueError):
                return IPv4Address(text)
    return None


@dataclass
class BootWatch:
    """The boot of a machine whose guest agent answered before the reboot."""

    api: Api
    before: VmSigns
    neighbours: Neighbours
    pace: Pace
    #: The readings of the last :data:`WINDOW` seconds and the one before them, oldest first.
    _counters: list[_Counters] = field(default_factory=list)

    def note(self, status: Mapping[str, Any]) -> None:
        """Remember the counters of a ``status/current``."""
        disks = int(status.get("diskread") or 0) + int(status.get("diskwrite") or 0)
        now = _Counters(self.pace.tick(), int(status.get("netout") or 0), disks)
        self._counters.append(now)
        while len(self._counters) > 2 and self._counters[1].tick <= now.tick - WINDOW:
            del self._counters[0]

    def forget(self) -> None:
        """Drop the counters, which begin at zero with each start."""
        self._counters.clear()

    def judge(self, guest: Guest, status: Mapping[str, Any]) -> Judgement:
        """Judge a machine whose agent has stayed silent; ``status`` is the one that was noted last."""
        run_state = status.get("qmpstatus")
        if run_state == PANICKED:
            return Judgement(StepEnd.DID_NOT_BOOT, "QEMU reports a kernel panic in the VM.")
        if run_state != "running":  # such as io-error, which is the storage's fault, or paused
            return Judgement(StepEnd.OUT_OF_SIGHT, f"QEMU halted the VM in the state '{run_state}'.")
        if lock := status.get("lock"):  # a backup slows its disks, and a snapshot freezes them
            return Judgement(StepEnd.OUT_OF_SIGHT, f"It is locked ({lock}).")
        try:
            start_check.check_node(self.api, guest)
        except ProxmoxError as error:
            return Judgement(StepEnd.OUT_OF_SIGHT, error.message)
        judgement = self._judge_network(status)
        if judgement.end is StepEnd.DID_NOT_BOOT and (activity := self._activity()):
            return Judgement(StepEnd.AGENT_SILENT, f"{judgement.evidence} But {activity}.")
        return judgement

    def _judge_network(self, status: Mapping[str, Any]) -> Judgement:
        if self.before.has_sent and status.get("netout") == 0:
            return Judgement(StepEnd.DID_NOT_BOOT, "The VM has sent no network traffic since it started.")
        served = [knock for knock in self.before.knocks if knock.is_open]
        for knock in served:
            if self.neighbours.knock(knock.address, knock.port) == "open":
                return Judgement(StepEnd.AGENT_SILENT, f"The VM accepts connections on {knock} as before.", serves=True)
        if served:
            return Judgement(
                StepEnd.DID_NOT_BOOT, f"The VM no longer accepts connections on {', '.join(map(str, served))}."
            )
        if not self.before.knocks:
            return Judgement(
                StepEnd.AGENT_SILENT, "The VM may be working: this node could not reach it before the reboot either."
            )
        for knock in self.before.knocks:
            if self.neighbours.knock(knock.address, knock.port) != "silent":
                return Judgement(
                    StepEnd.AGENT_SILENT, f"The VM may be working: its address {knock.address} answers as before."
                )
        return Judgement(StepEnd.DID_NOT_BOOT, f"Its address {self.before.knocks[0].address} no longer answers.")

    def _activity(self) -> str:
        """Return what shows that the machine may be at work, empty if it stands still."""
        first = self._counters[0]
        last = self._counters[-1]
        seconds = last.tick - first.tick
        if seconds < WINDOW / 2:
            return "it was monitored too briefly to tell"
        if last.disks - first.disks > BUSY_DISKS * seconds:
            return "its disks are busy, as during a check of its file systems"
        if last.sent - first.sent > BUSY_NETWORK * seconds:
            return "it sends data, perhaps from another address"
        return ""
