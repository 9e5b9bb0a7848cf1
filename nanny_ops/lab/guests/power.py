"""The backend of each guest of a lab: LXC, the simulation, or none (virtual machines are figures only)."""

from dataclasses import dataclass
from pathlib import Path

from nanny_ops.lab.guests import demo_guest
from nanny_ops.lab.guests.lxc import Container
from nanny_ops.lab.guests.simulated import SimulatedGuest
from nanny_ops.lab.pve.state.guest import Figures, Guest, Reading
from nanny_ops.lab.pve.state.node import MIB

#: A simulated container claims this fraction of its memory.
SIMULATED_SHARE = 8


@dataclass(frozen=True)
class LabPower:
    """The power backend for the guests of the lab in ``directory``; container names begin with ``prefix``."""

    directory: Path
    prefix: str
    figures: Figures

    def container(self, vmid: int) -> Container:
        """Return a real container."""
        return Container(f"{self.prefix}-{vmid}", self.directory / "lxc")

    def simulated(self, vmid: int) -> SimulatedGuest:
        """Return a simulated guest."""
        return SimulatedGuest((self.directory / "simulated").resolve() / str(vmid), vmid)

    def backend(self, guest: Guest) -> Container | SimulatedGuest:
        """Return the backend of a guest; for a virtual machine, that of its programs and files."""
        return self.container(guest.vmid) if guest.real else self.simulated(guest.vmid)

    def read(self, guest: Guest) -> Reading:
        """Return a guest's current state; LXC is queried for a real one."""
        if guest.kind == "qemu":
            return self.figures.read(guest)
        if guest.real:
            usage = self.container(guest.vmid).usage()
            return Reading() if usage is None else Reading(True, usage.pid, usage.uptime, usage.memory)
        simulated = self.simulated(guest.vmid)
        if simulated.pid() is None:
            return Reading()
        return Reading(True, 100_000 + guest.vmid, simulated.uptime(), guest.memory * MIB // SIMULATED_SHARE)

    def create(self, guest: Guest) -> None:
        """Create a simulated container; a virtual machine only has a recorded state."""
        if guest.kind == "qemu":
            self.figures.create(guest)
        else:
            demo_guest.make_simulated(self.simulated(guest.vmid), guest.name)

    def clone(self, source: Guest, name: str, guest: Guest) -> None:
        """Create a container from the files of another, or of its snapshot ``name``. Raises MachineError."""
        if guest.kind == "qemu":
            self.figures.create(guest)
        elif guest.real:
            self.container(source.vmid).clone(name, self.container(guest.vmid).name)
        else:
            self.simulated(source.vmid).clone(name, self.simulated(guest.vmid))

    def start(self, guest: Guest) -> None:
        """Start it. Raises MachineError."""
        if guest.kind == "qemu":
            self.figures.start(guest)
        if guest.kind == "lxc" or self.simulated(guest.vmid).is_sealed:
            self.backend(guest).start()

    def stop(self, guest: Guest) -> None:
        """Stop it at once."""
        if guest.kind == "qemu":
            self.figures.stop(guest)
        if guest.kind == "lxc" or self.simulated(guest.vmid).is_sealed:
            self.backend(guest).stop()

    def shutdown(self, guest: Guest, timeout: float) -> bool:
        """Shut it down within ``timeout`` seconds; return whether it did."""
        if guest.kind == "qemu":
            is_down = self.figures.shutdown(guest, timeout)
            if is_down:
                self.stop(guest)
            return is_down
        if not guest.behaviour.heeds_shutdown and not guest.real:
            return False
        return self.backend(guest).shutdown(timeout)

    def freeze(self, guest: Guest) -> bool:
        """Freeze a real container; the others run nothing between two calls anyway."""
        return self.container(guest.vmid).freeze() if guest.real else self.read(guest).running

    def thaw(self, guest: Guest) -> None:
        """Thaw a real container."""
        if guest.real:
            self.container(guest.vmid).thaw()

    def keep(self, guest: Guest, name: str) -> None:
        """Save its files; for a virtual machine, those created so far. Raises MachineError."""
        if guest.kind == "lxc" or self.simulated(guest.vmid).rootfs.is_dir():
            self.backend(guest).keep(name)

    def restore(self, guest: Guest, name: str) -> None:
        """Restore its saved files; those of a virtual machine that had none are created again. Raises MachineError."""
        if guest.kind == "lxc" or self.simulated(guest.vmid).has_kept(name):
            self.backend(guest).restore(name)
        else:
            self.simulated(guest.vmid).destroy()

    def drop(self, guest: Guest, name: str) -> None:
        """Delete the saved files."""
        self.backend(guest).drop(name)

    def destroy(self, guest: Guest) -> None:
        """Remove it with its disk."""
        if guest.kind == "qemu":
            self.figures.destroy(guest)
        self.backend(guest).destroy()
