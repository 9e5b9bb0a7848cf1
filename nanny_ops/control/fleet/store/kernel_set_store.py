"""Sets of Proxmox's kernels with their changelogs: immutable, and stored once for all nodes that have the same."""

import hashlib
import zlib
from collections.abc import Collection, Sequence
from datetime import datetime, timedelta

import msgspec
from sqlalchemy import delete, select

from nanny_ops.control.db.columns import upsert
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.advisory import kernel_sets
from nanny_ops.control.db.tables.patch import upkeep
from nanny_ops.protocol.installed import KernelChangelog

#: How long a set that no target has is kept; another transaction may be about to name it.
UNUSED = timedelta(days=1)


def put(tx: Tx, kernels: Sequence[KernelChangelog], now: datetime) -> str:
    """Store a set unless it is stored already, and return its id. A new set deletes the unused ones."""
    body = msgspec.json.encode(kernels)
    key = hashlib.sha256(body).hexdigest()
    if tx.connection.execute(select(kernel_sets.c.id).filter_by(id=key)).first() is None:
        named = upkeep.c.body["installed"]["kernels_id"].as_string()
        is_unused = kernel_sets.c.id.not_in(select(named).where(named.is_not(None)))
        tx.connection.execute(delete(kernel_sets).where(kernel_sets.c.reported_at < now - UNUSED, is_unused))
    statement = upsert(kernel_sets, tx.connection.dialect.name).values(
        id=key, body=zlib.compress(body), reported_at=now
    )
    tx.connection.execute(statement.on_conflict_do_update(index_elements=["id"], set_={"reported_at": now}))
    return key


def get(tx: Tx, keys: Collection[str]) -> dict[str, list[KernelChangelog]]:
    """Return some sets, by id."""
    rows = tx.connection.execute(select(kernel_sets).where(kernel_sets.c.id.in_(keys))) if keys else ()
    return {row.id: msgspec.json.decode(zlib.decompress(row.body), type=list[KernelChangelog]) for row in rows}


def names(tx: Tx, cve: str) -> bool:
    """Return whether any stored changelog names a CVE."""
    bodies = tx.connection.execute(select(kernel_sets.c.body)).scalars().all()
    return any(msgspec.json.encode(cve) in zlib.decompress(body) for body in bodies)
