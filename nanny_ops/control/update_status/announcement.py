"""The event ``security.waiting``: each fix is announced once to a team, however many checks and targets find it."""

from collections import Counter
from collections.abc import Sequence, Set
from datetime import datetime, timedelta
from typing import Any

from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.events import fleet_events
from nanny_ops.control.update_status.store import announcement_store, package_store

#: Announcements of a team in a day; further fixes wait for the next one.
PER_DAY, DAY = 2, timedelta(days=1)
#: How long a fix waits for other checks to end, so that a round of checks makes one announcement.
GATHER = timedelta(minutes=30)
#: Packages and targets that an event names.
NAMED = 30


def find_teams_with_new_fixes(tx: Tx, now: datetime) -> list[str]:
    """Return the teams that are to be told of new fixes."""
    return [team_id for team_id in team_store.every(tx) if _is_due(tx, team_id, now)]


def announce_waiting_fixes(tx: Tx, team_id: str, now: datetime) -> None:
    """Emit the event if it is still due. It counts all that waits, and names the new fixes first."""
    tx.lock(f"announcement {team_id}")
    if not _is_due(tx, team_id, now):
        return
    rows = waiting_fixes(tx, team_id)
    told = announcement_store.announced_fixes(tx, team_id)
    fixes = {(row.name, row.candidate) for row in rows}
    announcement_store.add(tx, team_id, fixes - told.keys(), now)
    announcement_store.remove(tx, team_id, [fix for fix, at in told.items() if fix not in fixes and at < now - DAY])
    change = fleet_events.Change(
        "security.waiting", "updates/security", detail=describe_waiting_fixes(rows, told.keys())
    )
    fleet_events.emit(tx, fleet_events.Place(team_id, "", None, ""), [change], now)


def waiting_fixes(tx: Tx, team_id: str) -> list[package_store.PackageOnTarget]:
    """Return the pending security updates of a team."""
    return package_store.list_targets(tx, [team_id], package_store.PackageFilter(security=True, pending=True))


def describe_waiting_fixes(rows: Sequence[package_store.PackageOnTarget], told: Set[tuple[str, str]]) -> dict[str, Any]:
    """Return the detail of the event for some updates; ``told`` are the fixes that are not new."""
    fixes = {(row.name, row.candidate) for row in rows}
    targets = Counter((row.guest_id or row.agent_id, row.target, row.guest_name or row.hostname) for row in rows)
    return {
        "fixes": len(fixes),
        "new": len(fixes - told),
        "packages": [" ".join(fix) for fix in sorted(fixes, key=lambda fix: (fix in told, fix))[:NAMED]],
        "guests": sum(target != "host" for _, target, _ in targets),
        "hosts": sum(target == "host" for _, target, _ in targets),
        "targets": [
            {"id": key, "name": name, "fixes": number} for (key, _, name), number in targets.most_common(NAMED)
        ],
    }


def _is_due(tx: Tx, team_id: str, now: datetime) -> bool:
    told = announcement_store.announced_fixes(tx, team_id)
    if len({at for at in told.values() if at > now - DAY}) >= PER_DAY:
        return False
    first_seen = package_store.first_unannounced(tx, team_id)
    return first_seen is not None and (first_seen <= now - GATHER or not announcement_store.has_open_patch(tx, team_id))
