"""The kernels of a node as its agent reports them, and the words on kernel pins that node and control plane share."""

import re
from dataclasses import dataclass

from nanny_ops.protocol.kernel_trial import Kernel, KernelPin

#: The name that stands for a node's kernel in a downgrade request.
KERNEL = "kernel"
#: The version of a kernel, as ``uname -r`` prints it.
VERSION = re.compile(r"[0-9][A-Za-z0-9.+~_-]{0,127}")
#: The command without which a change of the pin does not reach the ESPs. It does no harm on a node without ESPs.
REFRESH = "proxmox-boot-tool refresh"
#: The commands that remove a pin, whoever has set it. ``patch_scripts/next_boot.sh`` has a copy.
UNPIN = f"proxmox-boot-tool kernel unpin && {REFRESH}"


def pin_command(kernel: str = "VERSION") -> str:
    """Return the commands with which the admin pins a kernel."""
    return f"proxmox-boot-tool kernel pin {kernel} && {REFRESH}"


@dataclass(frozen=True, kw_only=True)
class NodeKernels:
    """The kernel to which a node can be downgraded, and the kernel that is pinned."""

    #: The newest installed kernel that is older than the running kernel; empty if there is none.
    previous: Kernel = ""
    #: The pin that nanny-ops has set; null also if the admin has changed or removed it since.
    pin: KernelPin | None = None
    #: The kernel that the admin has pinned; empty without such a pin.
    admin_pin: Kernel = ""

    @property
    def to_pin(self) -> str:
        """Return the kernel that a downgrade pins. An existing pin stays, so that a repeat goes no further back."""
        return self.pin.kernel if self.pin else self.previous

    def refusal(self, running: str) -> str:
        """Return why the kernel cannot be downgraded, and what to do instead; empty if it can."""
        if self.admin_pin:
            return (
                f"An administrator has pinned the kernel {self.admin_pin}, and nanny-ops does not replace that pin. "
                f"Change it with '{pin_command()}', or remove it with '{UNPIN}', on the node."
            )
        if not self.to_pin:
            return (
                f"No kernel older than the running kernel {running} is installed. Install one on the node, and try "
                "again; 'apt-cache search ^proxmox-kernel-' lists the available kernels."
            )
        return ""
