"""Updates of a node that are installed, but do not run: its kernel, Ceph's daemons, and the QEMU of running VMs."""

import re
from collections.abc import Iterable, Sequence

from nanny_ops.protocol.text.plural import first_of

STATE = "installed, not running"
NAMED = 5
_CEPH_DAEMON = re.compile(r"ceph-(osd|mon|mgr|mds|radosgw)@(.+)\.service")


def ceph_daemons(stale_services: Iterable[str]) -> list[str]:
    """Return Ceph's daemons among services, as ``osd.4``. Neither their packages nor an order restarts them."""
    return [f"{match[1]}.{match[2]}" for name in stale_services if (match := _CEPH_DAEMON.fullmatch(name))]


def describe(*, kernel: str, pin: str, daemons: Sequence[str], vmids: Sequence[str]) -> list[str]:
    """Return a sentence for each part; ``kernel`` waits for a reboot, and ``pin`` is the script's warning of a pin."""
    found = [pin] if pin else []
    if kernel:
        found.append(f"The kernel {kernel} runs after a reboot.")
    if daemons:
        found.append(f"Old code of Ceph runs in {first_of(daemons, NAMED)}, until a maintenance reboots the node.")
    if vmids:
        found.append(f"The old QEMU runs in VM {first_of(vmids, NAMED)}, until a migration or 'nanny-ops reboot VMID'.")
    return found
