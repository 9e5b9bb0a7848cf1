"""Storages as the API shows them."""

import hashlib
import json
from collections.abc import Iterable
from typing import Any

from nanny_ops.lab.pve.state.node import Node
from nanny_ops.lab.pve.state.storage import Storage

Row = dict[str, Any]


def usage(storage: Storage, node: Node) -> tuple[int, int]:
    """Return total and used bytes; a directory on the node's disk shares it."""
    total, used = storage.usage.get(node.name, (node.disk, node.disk_used))
    return total, used + sum(list(storage.reserved_on(node.name).values()))


def storage_resource(storage: Storage, node: Node) -> Row:
    """Return the line of a node's storage in /cluster/resources; a node that is offline keeps the last figures."""
    total, used = usage(storage, node)
    row: Row = {"id": f"storage/{node.name}/{storage.name}", "type": "storage", "storage": storage.name}
    status = "unknown" if node.name in storage.offline else "available"
    row |= {"node": node.name, "status": status, "shared": int(storage.shared), "plugintype": storage.kind}
    return row | {"content": ",".join(storage.content), "disk": used, "maxdisk": total}


def storage_status(storage: Storage, node: Node) -> Row:
    """Return a storage's status on a node; one that is not for this node, disabled or offline has no figures."""
    enabled = storage.enabled and storage.on(node.name)
    active = enabled and node.name not in storage.offline
    total, used = usage(storage, node) if active else (0, 0)
    return {
        "type": storage.kind,
        "content": ",".join(storage.content),
        "shared": int(storage.shared),
        "active": int(active),
        "enabled": int(enabled),
        "total": total,
        "used": used,
        "avail": total - used,
    }


def storage_row(storage: Storage, node: Node) -> Row:
    """Return a node's storage as its list shows it."""
    row = storage_status(storage, node) | {"storage": storage.name}
    return row | ({"used_fraction": row["used"] / row["total"]} if row["total"] else {})


def storage_conf(storage: Storage, digest: str) -> Row:
    """Return a storage's configuration."""
    row: Row = {"storage": storage.name, "type": storage.kind, "content": ",".join(storage.content), "digest": digest}
    row |= {"path": storage.path} if storage.path else {}
    row |= {"nodes": ",".join(storage.nodes)} if storage.nodes else {}
    row |= {"shared": 1} if storage.shared else {}
    row |= {} if storage.enabled else {"disable": 1}
    row |= {"vgname": storage.volume_group, "thinpool": storage.thin_pool} if storage.kind == "lvmthin" else {}
    return row | storage.options


def thin_pool_row(storage: Storage, node: Node) -> Row:
    """Return the pool of an LVM-thin storage as ``disks/lvmthin`` lists it."""
    size, used = usage(storage, node)
    metadata_size, metadata_used = storage.metadata_on(node.name)
    return {
        "vg": storage.volume_group,
        "lv": storage.thin_pool,
        "lv_type": "t",
        "lv_state": "a",
        "lv_size": size,
        "used": used,
        "metadata_size": metadata_size,
        "metadata_used": metadata_used,
        "ctime": "1798592855",
    }


def digest(storages: Iterable[Storage]) -> str:
    """Return the SHA-1 of all configurations together."""
    whole = json.dumps([storage_conf(storage, "") for storage in storages], sort_keys=True)
    return hashlib.sha1(whole.encode()).hexdigest()
