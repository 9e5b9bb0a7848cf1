"""What a start of a guest needs on its node beside its volumes: devices, mappings, mounted directories and bridges.

Proxmox VE looks for them only at a start, so they can disappear while the guest runs. A USB device of a VM counts
only in a resource mapping, since the VM otherwise starts without it.
"""

import re
from collections.abc import Iterator, Mapping
from string import digits
from typing import Any

from nanny_ops.errors import ProxmoxError
from nanny_ops.machine.procedure.pve_guest import local_node
from nanny_ops.machine.proxmox.guest_location import HERE, Guest
from nanny_ops.machine.proxmox.task import Api
from nanny_ops.machine.run import run
from nanny_ops.machine.targets.target import STANDARD_PATH
from nanny_ops.protocol.logic.package_list import plain

#: Seconds for the look at one path; one on a share that does not answer would block for ever.
SECONDS = 20
#: The settings whose value may be a path on the node: devices, bind mounts, and disks that are passed through.
_WITH_PATH = re.compile(r"rootfs|(?:dev|mp|scsi|virtio|sata|ide|serial|parallel)\d+")
_PATH = re.compile(r"(?:^|,(?=\w+=))(?:path=|volume=|file=)?(/[^,]*)")
_PCI_ADDRESS = re.compile(r"(?:([0-9a-f]{4,}):)?([0-9a-f]{2}:[0-9a-f]{2})(\.[0-7])?")
_BRIDGE = re.compile(r"(?:^|,)bridge=([\w.-]+)")
#: The kind of resource mapping that a setting can name, and how it names one.
_MAPPINGS = {
    "hostpci": ("pci", re.compile(r"(?:^|,)mapping=([\w-]+)")),
    "usb": ("usb", re.compile(r"(?:^|,)mapping=([\w-]+)")),
    "virtiofs": ("dir", re.compile(r"(?:^|,)(?:dirid=)?([\w-]+)(?:,|$)")),
}


def missing(api: Api, guest: Guest, conf: Mapping[str, Any]) -> str:
    """Return the first thing that a configuration needs and the node lacks; empty if there is none.

    Raises ProxmoxError if that is unknown.
    """
    for setting, path in paths(conf):
        if not _exists(path):
            return f"{plain(path)} ({setting})"
    for setting, value in sorted(conf.items()):
        bridge = _BRIDGE.search(str(value)) if re.fullmatch(r"net\d+", setting) else None
        if bridge and not _has_bridge(api, guest, bridge[1]):
            return f"the bridge {bridge[1]} ({setting})"
        kind, pattern = _MAPPINGS.get(setting.rstrip(digits), ("", None))
        mapping = pattern.search(str(value)) if pattern else None
        if mapping and not _has_mapping(api, guest, kind, mapping[1]):
            return f"the resource of the mapping {mapping[1]} ({setting})"
    return ""


def paths(conf: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield each setting with the path on the node without which the guest does not start."""
    for setting, value in sorted(conf.items()):
        if _WITH_PATH.fullmatch(setting) and (path := _PATH.search(str(value))):
            yield setting, path[1]
        elif re.fullmatch(r"hostpci\d+", setting):
            hosts = (part.removeprefix("host=") for part in str(value).lower().split(","))
            for address in filter(None, (_PCI_ADDRESS.fullmatch(one) for part in hosts for one in part.split(";"))):
                yield setting, f"/sys/bus/pci/devices/{address[1] or '0000'}:{address[2]}{address[3] or '.0'}"
    for name, entry in conf.get("lxc", ()):
        source, _, _, options, *_ = [*str(entry).split(), "", "", "", ""]
        if name == "lxc.mount.entry" and source.startswith("/") and "optional" not in options.split(","):
            yield name, source.replace("\\040", " ")


def _exists(path: str) -> bool:
    result = run(["test", "-e", path], timeout=SECONDS, env={"PATH": STANDARD_PATH})
    if result.timed_out:
        raise ProxmoxError(f"The node does not answer for {plain(path)}, which a start of the guest needs.")
    return result.exit_code == 0


def _has_bridge(api: Api, guest: Guest, name: str) -> bool:
    if _exists(f"/sys/class/net/{name}"):
        return True
    return any(row.get("iface") == name for row in api.get(f"nodes/{guest.node}/network", type="any_bridge") or ())


def _has_mapping(api: Api, guest: Guest, kind: str, name: str) -> bool:
    """Have Proxmox VE check a mapping as a start does. Its only warning is that the node has no entry."""
    node = local_node(api, HERE) if guest.node == HERE else guest.node
    rows = api.get(f"cluster/mapping/{kind}", **{"check-node": node}) or ()
    return any(row.get("id") == name and not (row.get("checks") or row.get("errors")) for row in rows)
