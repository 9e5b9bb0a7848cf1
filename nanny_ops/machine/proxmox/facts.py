"""Convert API responses to the objects of Proxmox VE reports."""

import re
from collections.abc import Mapping, Sequence
from typing import Any

from nanny_ops.machine.proxmox.guest import tags, to_int
from nanny_ops.machine.proxmox.row import number

Entry = Mapping[str, Any]

#: Keys of disks and network devices in a VM's configuration.
_DEVICE = re.compile(r"(scsi|virtio|sata|ide|efidisk|tpmstate|unused|net)\d+")
_MOUNT_POINT = re.compile(r"mp\d+")
_DISK = re.compile(r"(scsi|virtio|sata|ide)\d+")
_INTEGER = re.compile(r"(?:current=)?(\d+)")
_UUID = re.compile(r"(?:^|,)uuid=([0-9a-fA-F-]{36})")
_CTIME = re.compile(r"(?:^|,)ctime=([0-9]{1,10})")
_UID = re.compile(r"(?:^|,)uid=([a-z2-7]{20})(?:,|$)")
_MIB = 1024 * 1024
_LXC_TEXTS = ("rootfs", "net0", "ostype", "arch", "hostname", "searchdomain", "nameserver", "features", "timezone")
_QEMU_TEXTS = ("agent", "boot", "cpu", "machine", "ostype")
_BOTH = {"cores", "memory", "tags", "protection", "onboot", "description"}
_LXC = frozenset({*_LXC_TEXTS, *_BOTH, "swap", "unprivileged"})
_QEMU = frozenset({*_QEMU_TEXTS, *_BOTH, "name", "sockets", "bootdisk", "nameserver"})
#: Keys of network devices, which are needed to match addresses.
_CARD = re.compile(r"(net|ipconfig)\d+")
#: The entry points of a container that boots a whole system; Proxmox VE's default is /sbin/init.
_INIT = re.compile(r"(/usr)?/(sbin/(openrc-)?init|lib/systemd/systemd)")
#: Maximum length of a description.
_DESCRIPTION = 16_384


def local_node(status: Sequence[Entry]) -> Entry | None:
    """Return the node that responds, from /cluster/status."""
    return next((entry for entry in status if entry.get("type") == "node" and entry.get("local") == 1), None)


def node_by_certificate(nodes: Sequence[Entry], fingerprint: str) -> str:
    """Return the node whose certificate has this SHA-256 (hex), from /nodes; empty if none or several have it."""
    same = [
        str(entry["node"])
        for entry in nodes
        if fingerprint and str(entry.get("ssl_fingerprint") or "").replace(":", "").lower() == fingerprint
    ]
    return same[0] if len(same) == 1 else ""


def cluster_entry(status: Sequence[Entry]) -> Entry | None:
    """Return the row of the cluster, None without a cluster."""
    return next((entry for entry in status if entry.get("type") == "cluster"), None)


def cluster_id(certificates: Sequence[Entry]) -> str:
    """Return the cluster's ID ``pve-<16 hex>``, derived from its root CA; empty if that is missing."""
    for entry in certificates:
        if entry.get("file") == "pve-root-ca.pem" and entry.get("fingerprint"):
            return "pve-" + str(entry["fingerprint"]).replace(":", "").lower()[:16]
    return ""


def relevant(kind: str, config: Entry) -> dict[str, Any]:
    """Return the known keys of a guest's configuration; others may contain secrets."""
    words, device = (_LXC, _MOUNT_POINT) if kind == "lxc" else (_QEMU, _DEVICE)
    known = {k: v for k, v in config.items() if k in words or device.fullmatch(k) or _CARD.fullmatch(k)}
    if kind == "lxc" and (command := str(config.get("entrypoint") or "").split()):
        known["entrypoint"] = command[0]  # its arguments may contain secrets
    if kind == "qemu" and (uuid := _UUID.search(str(config.get("smbios1") or ""))):
        known["uuid"] = uuid[1].lower()  # the serial number may contain the secret address of cloud-init's data
    if kind == "qemu" and (ctime := _CTIME.search(str(config.get("meta") or ""))):
        known["ctime"] = int(ctime[1])
    if uid := _UID.search(str(config.get("meta") or "")):
        known["uid"] = uid[1]
    return known


def cluster_body(entry: Entry, identity: str, vmids: list[int] | None) -> dict[str, Any]:
    """Return a cluster's report; ``vmids`` is None if the list may be incomplete."""
    body = {
        "cluster_name": str(entry["name"]),
        "cluster_id": identity,
        "nodes": int(entry.get("nodes", 0)),
        "quorate": int(entry.get("quorate", 0)),
        "version": int(entry.get("version", 0)),
    }
    return body if vmids is None else {**body, "guests": vmids}


def node_body(entry: Entry, pve_version: str, vmids: list[int] | None) -> dict[str, Any]:
    """Return a node's report; ``vmids`` is only for nodes outside a cluster."""
    body = {
        "name": str(entry["name"]),
        "node_id": int(entry.get("nodeid", 0)),
        "ip": str(entry.get("ip", "")),
        "online": int(entry.get("online", 0)),
        "local": int(entry.get("local", 0)),
        "level": str(entry.get("level") or ""),
        "pve_version": pve_version,
    }
    return body if vmids is None else {**body, "guests": vmids}


def vmids(resources: Sequence[Entry]) -> list[int]:
    """Return the IDs of all guests, sorted."""
    return sorted(int(entry["vmid"]) for entry in resources if "vmid" in entry)


def lxc_body(resource: Entry, config: Entry | None) -> dict[str, Any]:
    """Return a container's report; without its configuration, only data from the list of resources."""
    body = {**_common(resource, "CT"), "lxc_id": f"lxc/{resource['vmid']}"}
    if config is None:
        return body
    return {
        **body,
        **_configured(config),
        **{word: str(config.get(word, "")) for word in _LXC_TEXTS},
        **{key: str(value) for key, value in sorted(config.items()) if _MOUNT_POINT.fullmatch(key)},
        "name": str(config.get("hostname") or body["name"]),
        "cpu_cores": _number(config.get("cores"), body["cpu_cores"]),
        "memory_mb": _number(config.get("memory"), body["memory_mb"]),
        "swap_mb": _number(config.get("swap"), None),
        "unprivileged": _is_set(config.get("unprivileged")),
        "protection": _is_set(config.get("protection")),
        "has_entrypoint": bool(config.get("entrypoint")) and not _INIT.fullmatch(str(config["entrypoint"])),
    }


def qemu_body(resource: Entry, config: Entry | None) -> dict[str, Any]:
    """Return a VM's report with its disks and network devices as further keys."""
    body = {**_common(resource, "VM"), "qemu_id": f"qemu/{resource['vmid']}"}
    if config is None:
        return body
    cores, sockets = _number(config.get("cores"), 1), _number(config.get("sockets"), 1)
    return {
        **body,
        **_configured(config),
        **{word: str(config.get(word, "")) for word in _QEMU_TEXTS},
        **{key: str(value) for key, value in sorted(config.items()) if _DEVICE.fullmatch(key)},
        **({"nameserver": str(config["nameserver"])} if config.get("nameserver") else {}),  # of cloud-init
        **{key: config[key] for key in ("uuid", "ctime") if key in config},
        "name": str(config.get("name") or body["name"]),
        "cpu_cores": (cores or 1) * (sockets or 1),
        "cores": cores,
        "sockets": sockets,
        "memory_mb": _number(config.get("memory"), body["memory_mb"]),
        "bootdisk": str(config.get("bootdisk") or boot_disk(str(config.get("boot", "")), config)),
    }


def boot_disk(boot: str, config: Entry) -> str:
    """Return the first disk in a boot order such as ``order=scsi0;ide2;net0``, without CD-ROMs."""
    order = boot.partition("order=")[2].split(",")[0].split(";")
    disks = (name for name in order if _DISK.fullmatch(name))
    return next((name for name in disks if "media=cdrom" not in str(config.get(name, ""))), "")


def _common(resource: Entry, prefix: str) -> dict[str, Any]:
    memory = number(resource.get("maxmem"))
    is_described = "template" in resource or resource.get("status") != "unknown"  # pvestatd marks templates
    return {
        "name": str(resource.get("name") or f"{prefix}{resource['vmid']}"),
        "status": str(resource.get("status") or "unknown"),
        "vmid": int(resource["vmid"]),
        "node": str(resource["node"]),
        "uptime": to_int(resource.get("uptime")),
        "cpu_cores": number(resource.get("maxcpu")),
        "memory_mb": None if memory is None else int(memory) // _MIB,
        "tags": tags(str(resource.get("tags") or "")),
        "pool": str(resource.get("pool") or ""),
        "lock": str(resource.get("lock") or ""),
        "template": bool(to_int(resource.get("template"))) if is_described else None,
        "ha_state": str(resource.get("hastate") or ""),
    }


def _configured(config: Entry) -> dict[str, Any]:
    """Return the fields that containers and VMs have in common."""
    return {
        "tags": tags(str(config.get("tags") or "")),
        "onboot": _is_set(config.get("onboot")),
        "description": str(config.get("description") or "")[:_DESCRIPTION],
        **{key: config[key] for key in ("pending_changes", "uid") if key in config},
    }


def _is_set(value: Any) -> bool:
    """Parse a boolean; the API has 1, and a file that was edited by hand may have a word."""
    return str(value).lower() in ("1", "on", "yes", "true")


def _number(value: Any, otherwise: int | None) -> int | None:
    """Parse an integer that the API may return as a number, a text, or ``current=2048``."""
    if type(value) is int and value >= 0:
        return value
    digits = _INTEGER.match(str(value)) if value is not None else None
    return int(digits.group(1)) if digits else otherwise
