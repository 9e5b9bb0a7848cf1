"""The history of a target's vulnerabilities: when each was first seen, and its fix installed and in effect."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime

from nanny_ops.control.advisories import changelog, component
from nanny_ops.control.advisories import version as package_version
from nanny_ops.control.advisories.matching import Finding, Match
from nanny_ops.control.advisories.store import history_store
from nanny_ops.control.advisories.store.exposure_store import Exposure, MatchedTarget
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.installed import Installed
from nanny_ops.control.support.name_list import join_names

UNREAD = "The fix is installed, but the processes could not be read and may still need a restart. Reboot the target."


@dataclass(frozen=True)
class Observation:
    """What a target has now."""

    installed: Installed
    match: Match
    findings: Mapping[tuple[str, str], Finding]
    #: Whether its last order has asked for a reboot or the restart of a service.
    needs_restart: bool


def changes(row: MatchedTarget, seen: Observation | None, before: Sequence[Exposure], now: datetime) -> list[Exposure]:
    """Return the exposures that are new or differ from the open ones ``before``; without data none is closed."""
    known = {(old.cve, old.package): old for old in before}
    if seen is None:
        after = {key: replace(old, state="unknown", note=row.why) for key, old in known.items()}
    else:
        after = {key: _open(row, seen.installed, found, known.get(key), now) for key, found in seen.findings.items()}
        after |= {key: _settle(seen, old, now) for key, old in known.items() if key not in after}
    return [new for key, new in after.items() if new != known.get(key)]


def with_first_deadlines(tx: Tx, rows: Sequence[Exposure], now: datetime) -> list[Exposure]:
    """Date back the fixes that have become known ``now`` for vulnerabilities that a target has had before.

    A CVE returns after a restore, a downgrade, or a feed that lacked it, and its fix has been known all the time.
    """
    fresh = {row.target_id for row in rows if row.fixable_at == now}
    first = history_store.first_fixable(tx, fresh) if fresh else {}
    return [
        replace(row, fixable_at=first[key])
        if row.fixable_at == now and (key := (row.target_id, row.name, row.cve, row.package)) in first
        else row
        for row in rows
    ]


def of_gone(before: Iterable[Exposure], now: datetime) -> Iterator[Exposure]:
    """Close the exposures of targets that no longer exist."""
    return (replace(old, closed_at=now, closed_as="gone") for old in before)


def _open(row: MatchedTarget, installed: Installed, found: Finding, old: Exposure | None, now: datetime) -> Exposure:
    new = Exposure(
        old.seq if old else None,
        *(row.team_id, row.scope, row.target, row.id, row.name, found.cve, found.package, found.version),
        fixed_version=found.fixed_version or (old.fixed_version if old and found.state == "unknown" else ""),
        severity=found.severity,
        exploited=found.exploited,
        state=found.state,
        note=found.note,
        first_seen_at=old.first_seen_at if old else now,
        fixable_at=(old.fixable_at if old else None) or (now if found.fixed_version else None),
    )
    return _installed(new, old, installed) if found.state == "not_running" else new


def _installed(row: Exposure, old: Exposure | None, installed: Installed) -> Exposure:
    if old and old.installed_at:
        return replace(row, installed_at=old.installed_at, order_id=old.order_id)
    return replace(row, installed_at=installed.changed_at, order_id=installed.order_id)


def _settle(seen: Observation, old: Exposure, now: datetime) -> Exposure:
    """Return what has become of a vulnerability that is no longer found."""
    installed, is_kernel = seen.installed, component.is_kernel(old.package)
    verdicts = [verdict for verdict in seen.match.verdicts if verdict.component.source == old.package]
    if is_kernel and not installed.kernel:
        return old
    if old.package == changelog.PACKAGE and component.KERNEL in seen.match.not_covered:
        return _settle_by_changelog(seen, old, now)
    if not verdicts:
        is_replaced = (component.KERNEL if is_kernel else old.package) in seen.match.not_covered
        return replace(old, closed_at=now, closed_as="not_covered" if is_replaced else "removed")
    if any(verdict.component.version == old.version or old.cve in verdict.unfixed for verdict in verdicts):
        return replace(old, closed_at=now, closed_as="withdrawn")
    binaries = {name for verdict in verdicts for name in verdict.component.binaries}
    if not is_kernel and (note := _still_running(seen, binaries)):
        is_unknown = installed.stale is None and not seen.needs_restart
        return replace(_installed(old, old, installed), state="unknown" if is_unknown else "not_running", note=note)
    return _fixed(old, installed)


def _settle_by_changelog(seen: Observation, old: Exposure, now: datetime) -> Exposure:
    """Return the same for Proxmox's kernel, where only the changelog of the running kernel proves a fix."""
    if (kernels := seen.match.kernels) is None:
        return replace(old, state="unknown", note=changelog.UNREAD)
    answer, running = kernels.answer(old.cve), kernels.running
    if answer.state == "not_affected":
        fixed = _fixed(old, seen.installed)
        if not kernels.is_new_boot:
            return fixed
        # The last check has seen the vulnerable kernel run, and perhaps not even the installation.
        return replace(fixed if running.is_installed else replace(fixed, installed_at=now, order_id=""), closed_at=now)
    if answer.fixed_version:  # it has become a minor one
        return replace(old, closed_at=now, closed_as="withdrawn")
    if not running.unread and package_version.is_older("deb", running.version, old.fixed_version) is False:
        return replace(old, closed_at=now, closed_as="not_covered")  # no update would ever close it
    return replace(old, state="unknown", note=answer.note)


def _fixed(old: Exposure, installed: Installed) -> Exposure:
    # Code that had to wait for a restart runs since then, not since the check before it.
    restarted_at = installed.restarted_at if old.installed_at else None
    effective_at = max(filter(None, (installed.seen_at, restarted_at, old.first_seen_at)))
    return replace(_installed(old, old, installed), closed_at=effective_at, closed_as="fixed", note="")


def _still_running(seen: Observation, binaries: set[str]) -> str:
    """Return a sentence if services of these packages may still need a restart."""
    if seen.installed.stale is None:
        if seen.installed.booted_at:
            return ""
        return "The target needs a restart, and its processes could not be read." if seen.needs_restart else UNREAD
    users = sorted(service for service, names in seen.installed.stale.items() if binaries.intersection(names))
    return f"Restart required: {join_names(users)}." if users else ""
