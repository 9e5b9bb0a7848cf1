"""Packages of hosts and guests, stored from results, so that a search over the fleet is one query."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import TYPE_CHECKING, Any

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.agents.agent_service import health
from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.update_status.package_pattern import first_match
from nanny_ops.control.update_status.store import package_store
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.installed import InstalledPackage
from nanny_ops.protocol.logic import patch_facts
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import Outcome, Status
from nanny_ops.protocol.package_name import ARCHITECTURE
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.patch_report import PatchReport, RemainingPackage
from nanny_ops.protocol.text.clock import age_seconds, stamp_optional
from nanny_ops.protocol.text.plural import with_rest

if TYPE_CHECKING:
    from univers.versions import DebianVersion

#: Actions that remove a package.
GONE = patch_facts.GONE
#: The ends of a patch that has failed for some packages, and has installed the others.
_AFTER_STOP = (StepEnd.INSTALLATION_REPAIRED, StepEnd.INSTALLATION_STOPPED_LATE)
#: Packages that a sentence names.
MAX_NAMED = 5
#: Characters of the reason of a hold in such a sentence.
MAX_DETAIL = 160


def remember(
    tx: Tx,
    order: StoredOrder,
    changes: Iterable[PackageChange] | None,
    now: datetime,
    report: PatchReport | None = None,
    inventory: Sequence[InstalledPackage] = (),
) -> None:
    """Store the packages in the result of an ended patch order; ``changes`` is None if it has no list. Idempotent.

    A run that succeeds lists all pending updates unless the order restricted it, so packages missing there are up to
    date. An applied change leaves nothing pending for its package, unless it was rolled back. What a run has left
    uninstalled stays pending, with the reason. Of any other run, the ``inventory`` shows what is installed by now.
    """
    if order.target != "host":
        package_store.adopt(tx, order.agent_id, order.target)
    planned, undone = order.spec.mode == "dry-run", bool(report and report.rolled_back)
    completed = order.status == Status.COMPLETED and changes is not None
    # The list of an apply that failed otherwise may name packages that are half installed.
    reliable = completed or planned or undone or order.outcome == Outcome.PARTIAL
    listed = {change.name: change for change in changes or () if reliable}
    if report is not None and not reliable and report.end in _AFTER_STOP:
        listed = _finished(changes or (), report)
    installed = not (planned or undone)
    before = {row.name: row for row in package_store.pending_of(tx, order.agent_id, order.target)}
    rows = {
        name: _row(order, change, now, installed=installed, left_because=Outcome.ROLLED_BACK.value if undone else "")
        for name, change in listed.items()
        if change.action not in GONE
    }
    for left in report.left if report else ():
        if row := _left_row(order, left, rows.get(left.name), before.get(left.name), now, installed=installed):
            rows[left.name] = row
    package_store.drop(tx, order.agent_id, order.target, listed.keys() - rows.keys() if installed else ())
    package_store.remember(tx, rows.values())
    unmentioned = [row for name, row in before.items() if name not in listed and name not in rows]
    # Only a script that reports an inventory is sure to say what a patch has left.
    if completed and (planned or (installed and inventory)) and covers_all_packages(order):
        excluded = order.request_as(PatchSpec).excluded  # not every script reports what it has left
        settled = [row for row in unmentioned if not first_match(row.name, excluded)]
        package_store.mark_up_to_date(tx, order.agent_id, order.target, settled, order.id, now)
        unmentioned = [row for row in unmentioned if first_match(row.name, excluded)]
    # An inventory lists a half-installed version like any other, and that update is still pending.
    is_interrupted = report is not None and report.interrupted is not None
    if inventory and not undone and not is_interrupted:
        current = [row for row in package_store.current_of(tx, order.agent_id, order.target) if row.name not in rows]
        _compare_with_inventory(tx, order, [*unmentioned, *current], inventory, now)


def remember_undone(tx: Tx, order: StoredOrder, changes: Sequence[PackageChange], now: datetime) -> None:
    """Store the changes, oldest first, that a rollback or downgrade has undone as pending; a newer update stays."""
    package_store.adopt(tx, order.agent_id, order.target)
    pending = {row.name: row for row in package_store.pending_of(tx, order.agent_id, order.target)}
    rows = {change.name: _row(order, change, now, installed=False, left_because="") for change in changes} | pending
    restored = {change.name: change.old_version for change in reversed(changes)}
    package_store.remember(tx, [replace(rows[name], installed=version) for name, version in restored.items()])


def forget_since(tx: Tx, rollback: StoredOrder, downgraded: Collection[str]) -> None:
    """Drop what a rollback may have changed: the up-to-date packages, and those ``downgraded`` since its snapshot."""
    package_store.adopt(tx, rollback.agent_id, rollback.target)
    current = package_store.current_of(tx, rollback.agent_id, rollback.target)
    package_store.drop(tx, rollback.agent_id, rollback.target, {*downgraded, *(row.name for row in current)})


def _compare_with_inventory(
    tx: Tx,
    order: StoredOrder,
    rows: Sequence[package_store.Package],
    inventory: Sequence[InstalledPackage],
    now: datetime,
) -> None:
    """Correct the rows of earlier runs whose package a failed patch, an admin or another program has changed."""
    versions: dict[str, set[str]] = {}
    for item in inventory:
        versions.setdefault(item.name, set()).add(item.version)
    removed, changed = [], []
    for row in rows:
        present = versions.get(ARCHITECTURE.sub("", row.name), set())
        if not present and row.installed:
            removed.append(row.name)
        elif row.candidate in present:
            changed += [_as_installed(row, row.candidate)] if row.installed != row.candidate else []
        elif len(present) == 1 and row.installed not in present:
            (version,) = present
            bound = _version(row.candidate)
            is_behind = row.installed != row.candidate and (bound is None or _is_below(version, bound))
            changed.append(replace(row, installed=version) if is_behind else _as_installed(row, version))
    package_store.drop(tx, order.agent_id, order.target, removed)
    package_store.remember(tx, [replace(row, operation_id=order.id, seen_at=now) for row in changed])


def _as_installed(row: package_store.Package, version: str) -> package_store.Package:
    return replace(row, installed=version, candidate=version, security=None, left_because="")


def _finished(changes: Iterable[PackageChange], report: PatchReport) -> dict[str, PackageChange]:
    """Return the changes that dpkg has finished in a patch in which it stopped; the others stay pending."""
    unfinished = {package.name for package in report.left if package.why == "failed"}
    unfinished |= {suspect.name for suspect in report.failed_packages()}
    return {change.name: change for change in changes if change.name not in unfinished}


def describe_left(
    tx: Tx, agent_id: str, target: str, report: PatchReport | None = None, held: Mapping[str, str] | None = None
) -> str:
    """Say which security fixes the last orders have left uninstalled, and why; empty if there are none.

    The last order's ``report`` adds the reason of a hold, and what keeps a package back. ``held`` has the reasons
    of the suspects that a dry run has listed, and that a patch would leave.
    """
    details = {item.name: item.reason for item in (report.left if report else ())}
    left = []
    for row in package_store.pending_of(tx, agent_id, target):
        if row.installed and row.left_because:
            left.append(row)
        elif row.installed and held and row.name in held:
            left.append(replace(row, left_because="exception"))
            details[row.name] = held[row.name]
    fixes, unrated = ([row for row in left if row.security is rating] for rating in (True, None))
    return " ".join(
        f"{start} {_name_with_reasons(rows, details)}."
        for start, rows in (("Security updates not installed:", fixes), ("Unrated updates not installed:", unrated))
        if rows
    )


def describe_stored_reason(left_because: str) -> str:
    """Return why a package was skipped, for a later reader; a hold may have ended by then."""
    if left_because == "exception":
        return "was on hold at the last update check"
    return patch_facts.why_skipped(left_because)


def _name_with_reasons(rows: Sequence[package_store.Package], details: Mapping[str, str]) -> str:
    def why(row: package_store.Package) -> str:
        detail = details.get(row.name, "")[:MAX_DETAIL].rstrip(".")
        reason = describe_stored_reason(row.left_because)
        return f"{reason}: {detail}" if detail else reason

    return with_rest([f"{row.name} ({why(row)})" for row in rows[:MAX_NAMED]], len(rows))


def _left_row(
    order: StoredOrder,
    left: RemainingPackage,
    changed: package_store.Package | None,
    known: package_store.Package | None,
    now: datetime,
    *,
    installed: bool,
) -> package_store.Package | None:
    """Return the row of a package that a run has left; None if it does not count as pending.

    An ordinary update that the package manager itself holds back does not count: no order could install it.
    """
    old = changed.installed if changed else left.old_version
    if (changed and not installed) or not (old and left.version) or old == left.version:
        return None
    security = False if left.why == "not_security" else left.security
    if security is None and known and known.candidate == left.version:  # the run has not rated it
        security = known.security
    if security is False and left.why in package_store.LEFT_BY_MANAGER and not left.needs_only_removal:
        return None
    change = PackageChange(name=left.name, old_version=old, version=left.version, security=security)
    why = left.why or "unknown"
    if why == "not_selected" and order.request_as(PatchSpec).downgrade:
        # A downgrade selects no update, so the reason of the last patch or scan still applies.
        why = known.left_because if known and known.candidate == left.version else ""
    return _row(order, change, now, installed=False, left_because=why)


@dataclass(frozen=True)
class Page:
    """One page of rows, and how many there are on all pages."""

    items: list[dict[str, Any]]
    total: int


def find(
    tx: Tx,
    person: Person,
    wanted: package_store.PackageFilter,
    below: str | None,
    limit: int,
    offset: int,
    now: datetime,
) -> Page:
    """Find the hosts and guests with a package; ``below`` selects installed versions that are older.

    Versions that cannot be compared are included. Raises ValidationFailed for an invalid ``below``.
    """
    bound = None if below is None else _version(below)
    if below is not None and bound is None:
        raise ValidationFailed(f"below: '{below}' is not a valid Debian package version.", field="below")
    found = package_store.list_targets(tx, person.teams, wanted)
    if bound is not None:
        older = {version for version in {row.installed for row in found} if version and _is_below(version, bound)}
        found = [row for row in found if row.installed in older]
    return Page([_to_response(row, now) for row in found[offset : offset + limit]], len(found))


def _version(text: str) -> "DebianVersion | None":
    from univers.versions import DebianVersion  # the start does without it

    try:
        return None if any(sign.isspace() for sign in text) else DebianVersion(text)
    except ValueError:
        return None


def _is_below(installed: str, bound: "DebianVersion") -> bool:
    version = _version(installed)
    return version is None or bool(version < bound)


def _to_response(row: package_store.PackageOnTarget, now: datetime) -> dict[str, Any]:
    return {
        **{name: getattr(row, name) for name in ("name", "installed", "candidate", "security", "target")},
        "pending": bool(row.installed) and row.installed != row.candidate,
        "left_because": row.left_because,
        "agent_id": row.agent_id,
        "hostname": row.hostname,
        "guest_id": row.guest_id,
        "guest_name": row.guest_name,
        "vmid": row.vmid,
        "operation_id": row.operation_id,
        "seen_at": stamp_optional(row.seen_at),
        "freshness_seconds": age_seconds(row.seen_at, now),
        "stale": row.status == "revoked" or health(row.last_seen, now) in {"offline", "unknown"},
    }


def _row(
    order: StoredOrder, change: PackageChange, now: datetime, *, installed: bool, left_because: str
) -> package_store.Package:
    return package_store.Package(
        agent_id=order.agent_id,
        target=order.target,
        name=change.name,
        team_id=order.team_id,
        installed=change.version if installed else change.old_version,
        candidate=change.version,
        security=None if installed else change.security,
        operation_id=order.id,
        seen_at=now,
        left_because=left_because,
    )


def covers_all_packages(order: StoredOrder) -> bool:
    """Check whether the order covered all packages; if not, a missing package means nothing."""
    spec = order.request_as(PatchSpec)
    return not (spec.only or spec.security_only or spec.downgrade or spec.undo)
