"""Sets of installed packages: immutable, and stored once for all targets that have the same."""

import hashlib
import re
import zlib
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from sqlalchemy import delete, select

from nanny_ops.control.db.columns import upsert
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import agents
from nanny_ops.control.db.tables.package import package_sets
from nanny_ops.control.db.tables.patch import upkeep
from nanny_ops.protocol.installed import InstalledPackage
from nanny_ops.protocol.text import clock

#: Sets that one query reads or deletes.
CHUNK = 200


@dataclass(frozen=True)
class PackageSet:
    """Packages by name; ``system`` and ``release`` are ``ID`` and ``VERSION_ID`` of os-release."""

    id: str
    system: str
    release: str
    architecture: str
    manager: str
    packages: tuple[InstalledPackage, ...]


def put(
    tx: Tx,
    system: str,
    release: str,
    architecture: str,
    manager: str,
    packages: Iterable[InstalledPackage],
    now: datetime | None = None,
) -> str:
    """Store a set unless it is stored already, and return its id."""
    rows = "".join(f"\n{row}" for row in sorted({package.to_row() for package in packages})).encode()
    about = {"system": system, "release": release, "architecture": architecture, "manager": manager}
    key = hashlib.sha256("\t".join(about.values()).encode() + rows).hexdigest()
    reported = {"reported_at": now or clock.now()}
    statement = upsert(package_sets, tx.connection.dialect.name).values(
        id=key, body=zlib.compress(rows), **about, **reported
    )
    tx.connection.execute(statement.on_conflict_do_update(index_elements=["id"], set_=reported))
    return key


def get(tx: Tx, key: str) -> PackageSet | None:
    """Return a set."""
    row = tx.connection.execute(select(package_sets).where(package_sets.c.id == key)).first()
    if row is None:
        return None
    return PackageSet(row.id, row.system, row.release, row.architecture, row.manager, _unpack(row.body))


def packages_of(tx: Tx, keys: Collection[str]) -> dict[str, tuple[InstalledPackage, ...]]:
    """Return the packages of some sets."""
    return {key: _unpack(body) for key, body in _bodies(tx, keys)}


def containing(tx: Tx, keys: Collection[str], text: str) -> Iterator[tuple[str, list[str]]]:
    """Yield each of some sets with those of its rows that contain a text, without decoding the others."""
    for key, body in _bodies(tx, keys):
        yield key, list(_rows_with(zlib.decompress(body) + b"\n", text.encode()))


def matching(tx: Tx, keys: Collection[str], pattern: re.Pattern[bytes]) -> set[str]:
    """Return those of some sets in which a pattern is found; a line break precedes each row."""
    return {key for key, body in _bodies(tx, keys) if pattern.search(zlib.decompress(body))}


def _unpack(body: bytes) -> tuple[InstalledPackage, ...]:
    return tuple(map(InstalledPackage.from_row, zlib.decompress(body).decode().split("\n")[1:]))


def _bodies(tx: Tx, keys: Collection[str]) -> Iterator[tuple[str, bytes]]:
    ordered = sorted(keys)
    for start in range(0, len(ordered), CHUNK):
        chosen = package_sets.c.id.in_(ordered[start : start + CHUNK])
        for row in tx.connection.execute(select(package_sets.c.id, package_sets.c.body).where(chosen)):
            yield row.id, row.body


def _rows_with(rows: bytes, wanted: bytes) -> Iterator[str]:
    end = 0
    while 0 <= (found := rows.find(wanted, end + 1)) < len(rows):
        end = rows.index(b"\n", found)
        yield rows[rows.rindex(b"\n", 0, found) + 1 : end].decode()


def references(tx: Tx, teams: Collection[str] | None) -> list[tuple[str, str, str, dict[str, Any]]]:
    """Return scope, target, team and ``installed`` of each patch status that has it, unless its agent was revoked."""
    revoked = select(agents.c.id).where(agents.c.status == "revoked")
    query = select(upkeep.c.scope, upkeep.c.target, upkeep.c.team_id, upkeep.c.body["installed"])
    query = query.where(upkeep.c.agent_id.is_(None) | upkeep.c.agent_id.not_in(revoked))
    rows = tx.connection.execute(query if teams is None else query.where(upkeep.c.team_id.in_(teams)))
    return [(scope, target, team_id, body) for scope, target, team_id, body in rows if body]


def delete_unused(tx: Tx, before: datetime, spared: Collection[str] = ()) -> int:
    """Delete a bounded number of sets that no target has and none has reported since a time; return their number."""
    old = package_sets.c.reported_at < before
    unused = set(tx.connection.execute(select(package_sets.c.id).where(old)).scalars()).difference(spared)
    if unused:
        unused -= set(tx.connection.execute(select(upkeep.c.body["installed"]["set_id"].as_string())).scalars())
    chosen = package_sets.c.id.in_(sorted(unused)[:CHUNK])
    return tx.connection.execute(delete(package_sets).where(old, chosen)).rowcount if unused else 0
