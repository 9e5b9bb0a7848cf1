"""List findings, and mute them."""

from collections.abc import Collection, Iterable
from dataclasses import replace
from datetime import datetime, timedelta

from nanny_ops.control.accounts import audit
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Tx
from nanny_ops.control.findings import store as finding_store
from nanny_ops.control.findings.store import StoredFinding
from nanny_ops.errors import NotFound
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.finding import TOPICS, Finding, FindingGap, FindingKind
from nanny_ops.protocol.text.clock import stamp, stamp_optional


def find(tx: Tx, teams: Collection[str], now: datetime, *states: str) -> list[Finding]:
    """Return the findings in some states, or all; the most urgent kinds first."""
    rank = {kind: place for place, kind in enumerate(TOPICS)}
    rows = [row for row in finding_store.of_teams(tx, teams) if not states or row.state(now) in states]
    return [_to_response(row, now) for row in sorted(rows, key=lambda row: (rank[row.kind], row.name, row.id))]


def gaps(tx: Tx, teams: Collection[str]) -> list[FindingGap]:
    """Return what the checks could not know, the most urgent kinds first."""
    return sorted(finding_store.gaps_of(tx, teams), key=lambda gap: (list(TOPICS).index(gap.kind), gap.team_id))


def by_kind(findings: Iterable[Finding]) -> dict[FindingKind, list[Finding]]:
    """Group findings, and keep their order."""
    groups: dict[FindingKind, list[Finding]] = {}
    for finding in findings:
        groups.setdefault(finding.kind, []).append(finding)
    return groups


def mute(tx: Tx, person: Person, finding_id: str, reason: str, days: int | None, now: datetime) -> Finding:
    """Mute a finding for some days, or for good. Raises NotFound, Forbidden."""
    until = now + timedelta(days=days) if days else None
    row = replace(_changeable(tx, person, finding_id), muted_at=now, muted_until=until)
    return _save(tx, replace(row, muted_by=person.email, muted_reason=reason), "finding.mute", now)


def unmute(tx: Tx, person: Person, finding_id: str, now: datetime) -> Finding:
    """End a mute. Raises NotFound, Forbidden."""
    row = replace(_changeable(tx, person, finding_id), muted_at=None, muted_until=None, muted_by="", muted_reason="")
    return _save(tx, row, "finding.unmute", now)


def _changeable(tx: Tx, person: Person, finding_id: str) -> StoredFinding:
    for row in finding_store.of_teams(tx, person.teams, finding_id):
        person.require(row.team_id, "operator", "patch")
        finding_store.lock(tx, row.team_id)
        for current in finding_store.of_teams(tx, [row.team_id], finding_id):  # the checks may have changed it
            return current
    raise NotFound(Advice.of("There is no such finding; ", Action.LIST_FINDINGS(), " shows them."))


def _save(tx: Tx, row: StoredFinding, action: str, now: datetime) -> Finding:
    finding_store.put(tx, [row])
    audit.note(tx, action, row.id, now, row.team_id, kind=row.kind, name=row.name, reason=row.muted_reason)
    return _to_response(row, now)


def _to_response(row: StoredFinding, now: datetime) -> Finding:
    finding = Finding(
        id=row.id,
        team_id=row.team_id,
        kind=row.kind,
        state=row.state(now),
        object_id=row.object_id,
        name=row.name,
        detail=row.detail,
        advice=str(TOPICS[row.kind].advice),
        actions=Advice.of(TOPICS[row.kind].advice).actions,
        path=row.path,
        first_seen_at=stamp(row.first_seen_at),
        resolved_at=stamp_optional(row.resolved_at),
    )
    if not row.is_muted(now):
        return finding
    times = stamp_optional(row.muted_at), stamp_optional(row.muted_until)
    return replace(
        finding, muted_at=times[0], muted_until=times[1], muted_by=row.muted_by, muted_reason=row.muted_reason
    )
