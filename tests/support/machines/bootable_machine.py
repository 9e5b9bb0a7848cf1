"""An emulated machine that GRUB boots from its disk, and its place behind the lab's Proxmox VE."""

import struct
import time
from contextlib import nullcontext, suppress
from dataclasses import dataclass
from pathlib import Path

from nanny_ops.lab.emulated_machine import DISK_DEADLINE, EmulatedMachine
from nanny_ops.lab.guests.power import LabPower
from nanny_ops.lab.images.image import must
from nanny_ops.lab.pve.state.guest import Guest, Reading
from tests.support.machines.qemu_ga import RealInside

#: Bytes of a sector, before the partition, and of the sparse disk.
SECTOR, GAP, DISK = 512, 1 << 20, 3 << 30
#: Where the partition table begins in the first sector.
TABLE = 446
#: Bytes of a capture without packets.
EMPTY_CAPTURE = 24


class BootableMachine(EmulatedMachine):
    """A machine whose ``boot`` is GRUB's folder in its image. Its network card leads nowhere."""

    @property
    def pid_file(self) -> Path:
        """Return the file with QEMU's process ID, which exists while the machine runs."""
        return self.directory / "pid"

    @property
    def has_sent(self) -> bool:
        """Return whether it has sent a packet since its start."""
        capture = self.directory / "packets"
        return capture.exists() and capture.stat().st_size > EMPTY_CAPTURE

    def create(self) -> None:
        """Create a disk with one partition, and GRUB in the sectors before it, as grub-install does."""
        active, linux = 0x80, 0x83
        partition = struct.pack("<B3xB3xII", active, linux, GAP // SECTOR, (DISK - GAP) // SECTOR)
        first_sector = (self.boot / "boot.img").read_bytes()[:TABLE] + partition.ljust(64, b"\0") + b"\x55\xaa"
        with self.disk.open("xb") as file:
            file.write(first_sector + (self.boot / "core.img").read_bytes())
            file.truncate(DISK)
        argv = ["mkfs.ext4", "-q", "-F", "-E", f"offset={GAP}", "-d", str(self.image)]
        must([*argv, str(self.disk), f"{(DISK - GAP) >> 10}k"], DISK_DEADLINE)

    def options(self) -> list[str]:
        return [
            *("-pidfile", str(self.pid_file), "-vga", "std"),
            *("-netdev", "hubport,id=net,hubid=0", "-device", "virtio-net,netdev=net,romfile="),
            *("-object", f"filter-dump,id=capture,netdev=net,file={self.directory / 'packets'}"),
        ]


@dataclass(frozen=True)
class BootablePower(LabPower):
    """The power and the snapshots of a lab whose only VM is the machine."""

    machine: BootableMachine
    inside: RealInside

    def read(self, guest: Guest) -> Reading:
        if guest.kind == "qemu":
            guest.behaviour.boots = self.machine.has_sent  # the lab's counters of traffic follow this
        return super().read(guest)

    def start(self, guest: Guest) -> None:
        self.machine.start()
        super().start(guest)

    def stop(self, guest: Guest) -> None:
        self.machine.stop()
        super().stop(guest)

    def shutdown(self, guest: Guest, timeout: float) -> bool:
        """Ask the guest agent, as Proxmox VE does, and wait for QEMU's end."""
        until = time.monotonic() + timeout
        with suppress(OSError):  # this command has no answer
            self.inside.ask(guest.vmid, "guest-shutdown")
        while self.machine.pid_file.exists():
            if time.monotonic() > until:
                return False
            time.sleep(0.5)
        self.stop(guest)
        return True

    def keep(self, guest: Guest, name: str) -> None:
        """Copy the disk. Like Proxmox VE, freeze the file systems only if the guest agent answers."""
        with self.inside.frozen(guest.vmid) if self._has_agent(guest) else nullcontext():
            _copy(self.machine.disk, self.machine.directory / name)

    def restore(self, guest: Guest, name: str) -> None:
        _copy(self.machine.directory / name, self.machine.disk)

    def drop(self, guest: Guest, name: str) -> None:
        (self.machine.directory / name).unlink()

    def _has_agent(self, guest: Guest) -> bool:
        try:
            self.inside.ask(guest.vmid, "guest-ping")
        except OSError:
            return False
        return True


def _copy(source: Path, target: Path) -> None:
    must(["cp", "--sparse=always", "--reflink=auto", str(source), str(target)], DISK_DEADLINE)
