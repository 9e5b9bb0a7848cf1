"""What failed patches have left on targets, in their patch status and as held versions; and where versions run."""

from collections.abc import Collection, Sequence
from typing import Any

from sqlalchemy import delete, func, insert, select

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import agents, packages
from nanny_ops.control.db.tables.patch import held_versions, upkeep
from nanny_ops.control.fleet.store.patch_status_store import UNDONE_PATCHES, target_key
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.update_status.store.offered_store import CHUNK, Version

#: The key in the body of a patch status.
FAILURE_HISTORY_KEY = "setback"
#: That of the rollbacks and restores in Proxmox VE that have undone a patch.
OUTSIDE_ROLLBACKS = "outside_rollbacks"
_FIELDS = [column for column in held_versions.c if not column.primary_key and column.name != "team_id"]


def of_team(tx: Tx, team_id: str) -> dict[TargetId, dict[str, Any]]:
    """Return the stored failure histories of a team by scope and target."""
    has_one = upkeep.c.body[FAILURE_HISTORY_KEY]["order_id"].as_string().is_not(None)
    query = select(upkeep.c.scope, upkeep.c.target, upkeep.c.body[FAILURE_HISTORY_KEY]).where(
        upkeep.c.team_id == team_id, has_one
    )
    return {TargetId(scope, target): body for scope, target, body in tx.connection.execute(query)}


def versions_at(tx: Tx, place: TargetId) -> list[dict[str, Any]]:
    """Return the rows of a target's held and released versions, in their order."""
    return tx.found(("held versions", *place), lambda: _versions_at(tx, place))


def versions_of_team(tx: Tx, team_id: str, places: Collection[TargetId]) -> dict[TargetId, list[dict[str, Any]]]:
    """Return the same for those targets of a team that have a failure history, with one query."""
    found: dict[TargetId, list[dict[str, Any]]] = {place: [] for place in places}
    is_same = (upkeep.c.scope == held_versions.c.scope) & (upkeep.c.target == held_versions.c.target)
    query = select(*held_versions.c["scope", "target"], *_FIELDS).join(upkeep, is_same)
    query = query.where(upkeep.c.team_id == team_id).order_by(held_versions.c.position)
    for row in tx.connection.execute(query).mappings() if places else ():
        if (place := TargetId(row["scope"], row["target"])) in found:
            found[place].append({column.name: row[column.name] for column in _FIELDS})
    tx.read_ahead({("held versions", *place): rows for place, rows in found.items()})
    return found


def put_versions(tx: Tx, team_id: str, place: TargetId, rows: Sequence[dict[str, Any]]) -> None:
    """Replace the rows of a target."""
    if list(rows) == _versions_at(tx, place):
        return
    own = {"scope": place.scope, "target": place.key}
    tx.connection.execute(delete(held_versions).filter_by(**own))
    if rows:
        numbered = [{**row, **own, "team_id": team_id, "position": n} for n, row in enumerate(rows)]
        tx.connection.execute(insert(held_versions), numbered)


def _versions_at(tx: Tx, place: TargetId) -> list[dict[str, Any]]:
    query = select(*_FIELDS).filter_by(scope=place.scope, target=place.key).order_by(held_versions.c.position)
    return [dict(row) for row in tx.connection.execute(query).mappings()]


def undone_patch_ids(tx: Tx, teams: Collection[str]) -> dict[TargetId, list[str]]:
    """Return the ids of the patches that an admin has undone, by scope and target."""
    return tx.found((UNDONE_PATCHES, *teams), lambda: _lists(tx, teams, UNDONE_PATCHES))


def outside_rollbacks(tx: Tx, teams: Collection[str]) -> dict[TargetId, list[dict[str, Any]]]:
    """Return the stored rollbacks and restores in Proxmox VE, by scope and target."""
    return _lists(tx, teams, OUTSIDE_ROLLBACKS)


def _lists(tx: Tx, teams: Collection[str], key: str) -> dict[TargetId, list[Any]]:
    items = upkeep.c.body[key]
    query = select(upkeep.c.scope, upkeep.c.target, items).where(
        upkeep.c.team_id.in_(teams), items.as_string().is_not(None)
    )
    return {TargetId(scope, target): some for scope, target, some in tx.connection.execute(query)}


def installed_on(tx: Tx, team_id: str, versions: Collection[Version]) -> dict[Version, set[TargetId]]:
    """Return the scopes and targets on which a result has shown each of these versions installed."""
    found: dict[Version, set[TargetId]] = {version: set() for version in versions}
    scope = func.coalesce(agents.c.cluster_pk, agents.c.id).label("scope")
    query = select(*packages.c["name", "installed", "agent_id", "target"], scope).where(packages.c.team_id == team_id)
    query, ordered = query.join(agents, agents.c.id == packages.c.agent_id), sorted(found)
    for start in range(0, len(ordered), CHUNK):
        names, numbers = zip(*ordered[start : start + CHUNK], strict=True)
        some = query.where(packages.c.name.in_(names), packages.c.installed.in_(numbers))
        for row in tx.connection.execute(some):
            if (row.name, row.installed) in found:
                found[row.name, row.installed].add(TargetId(row.scope, target_key(row.agent_id, row.target)))
    return found
