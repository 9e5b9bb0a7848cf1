"""The security fixes that a team has been told of."""

from collections.abc import Collection
from datetime import datetime

from sqlalchemy import bindparam, delete, exists, insert, select

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import operations
from nanny_ops.control.db.tables.notification import announced_fixes as rows
from nanny_ops.protocol.operation import OPEN

#: Name and version of a package.
Fix = tuple[str, str]


def announced_fixes(tx: Tx, team_id: str) -> dict[Fix, datetime]:
    """Return when each fix was announced."""
    return {(row.name, row.version): row.at for row in tx.connection.execute(select(rows).filter_by(team_id=team_id))}


def add(tx: Tx, team_id: str, fixes: Collection[Fix], now: datetime) -> None:
    """Store fixes as announced."""
    tx.execute(insert(rows), *({"team_id": team_id, "name": name, "version": key, "at": now} for name, key in fixes))


def remove(tx: Tx, team_id: str, fixes: Collection[Fix]) -> None:
    """Forget fixes."""
    one = delete(rows).filter_by(team_id=team_id, name=bindparam("package"), version=bindparam("fixed"))
    tx.execute(one, *({"package": name, "fixed": version} for name, version in fixes))


def has_open_patch(tx: Tx, team_id: str) -> bool:
    """Return whether a check or a patch of a team has not ended."""
    chosen = operations.c.team_id == team_id, operations.c.status.in_(OPEN), operations.c.kind == "patch"
    return bool(tx.connection.execute(select(exists().where(*chosen))).scalar())
