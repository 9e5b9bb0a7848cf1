"""Packages of hosts and guests, stored from results, so that a search over the fleet is one query."""

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from univers.versions import DebianVersion

from nanny_ops.control.services import patch_option as options
from nanny_ops.control.services.agent import health
from nanny_ops.control.services.principal import Person
from nanny_ops.control.store import package as store
from nanny_ops.control.store.database import Tx
from nanny_ops.control.store.operation import Operation
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.clock import micros, stamp_micros
from nanny_ops.protocol.patch import PackageChange

#: Actions that remove a package.
GONE = frozenset({"remove", "purge"})


def remember(tx: Tx, operation: Operation, changes: Iterable[PackageChange], now: datetime) -> None:
    """Store the packages in the result of a patch operation. Idempotent.

    A dry run lists all pending updates unless the order restricted it, so packages missing there are up to date. An
    applied change leaves nothing pending for its package.
    """
    if operation.target != "host":
        store.adopt(tx, operation.agent_id, operation.target)
    reported = {change.name: change for change in changes}
    planned = operation.request.get("mode") == "dry-run"
    gone = [] if planned else [name for name, change in reported.items() if change.action in GONE]
    store.drop(tx, operation.agent_id, operation.target, gone)
    kept = [change for change in reported.values() if change.action not in GONE]
    store.remember(tx, [_row(operation, change, planned=planned, now=now) for change in kept])
    if planned and covers_all_packages(operation):
        unsettled = {*reported, *options.excluded(operation.request)}  # a run does not report excluded packages
        store.mark_up_to_date(tx, operation.agent_id, operation.target, unsettled, operation.id, micros(now))


@dataclass(frozen=True)
class Page:
    """One page of rows, and how many there are on all pages."""

    items: list[dict[str, Any]]
    total: int


def find(
    tx: Tx, person: Person, wanted: store.PackageFilter, below: str | None, limit: int, offset: int, now: datetime
) -> Page:
    """Find the hosts and guests with a package; ``below`` selects installed versions that are older.

    Versions that cannot be compared are included. Raises ValidationFailed for an invalid ``below``.
    """
    bound = None if below is None else _version(below)
    if below is not None and bound is None:
        raise ValidationFailed(f"below: '{below}' is not a valid Debian package version.", field="below")
    found = store.list_targets(tx, person.teams, wanted)
    if bound is not None:
        older = {version for version in {row.installed for row in found} if version and _is_below(version, bound)}
        found = [row for row in found if row.installed in older]
    return Page([_to_response(row, now) for row in found[offset : offset + limit]], len(found))


def _version(text: str) -> DebianVersion | None:
    try:
        return None if any(sign.isspace() for sign in text) else DebianVersion(text)
    except ValueError:
        return None


def _is_below(installed: str, bound: DebianVersion) -> bool:
    version = _version(installed)
    return version is None or bool(version < bound)


def _to_response(row: store.PackageOnTarget, now: datetime) -> dict[str, Any]:
    return {
        **{name: getattr(row, name) for name in ("name", "installed", "candidate", "security", "target")},
        "pending": bool(row.installed) and row.installed != row.candidate,
        "agent_id": row.agent_id,
        "hostname": row.hostname,
        "guest_id": row.guest_id,
        "guest_name": row.guest_name,
        "vmid": row.vmid,
        "operation_id": row.operation_id,
        "seen_at": stamp_micros(row.seen_at),
        "freshness_seconds": max(0, (micros(now) - row.seen_at) // 1_000_000),
        "stale": row.status == "revoked" or health(row.last_seen, now) in {"offline", "unknown"},
    }


def _row(operation: Operation, change: PackageChange, *, planned: bool, now: datetime) -> store.Package:
    return store.Package(
        agent_id=operation.agent_id,
        target=operation.target,
        name=change.name,
        team_id=operation.team_id,
        installed=change.old_version if planned else change.version,
        candidate=change.version,
        security=change.security if planned else None,
        operation_id=operation.id,
        seen_at=micros(now),
    )


def covers_all_packages(operation: Operation) -> bool:
    """Check whether the order covered all packages; if not, a missing package means nothing."""
    spec = operation.request
    return not (spec.get("only") or spec.get("security_only"))
