"""Announce each problem once, when it has lasted."""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime, timedelta

from nanny_ops.control.db.database import Tx
from nanny_ops.control.events import fleet_events
from nanny_ops.control.installation import store as installation_store
from nanny_ops.control.installation.problem import Problem
from nanny_ops.control.installation.store import SeenProblem

#: A problem that returns within this time after its announcement is no news, so one that comes and goes is told once.
QUIET = timedelta(days=1)
#: How long one that is not yet announced may be missing: of several control planes, only one sees its own machine.
GAP = timedelta(minutes=2)
#: Problems that one event describes.
MAX_NAMED = 10


def record(tx: Tx, team_id: str, problems: Sequence[Problem], now: datetime) -> None:
    """Remember a team's present problems, and emit an event for each kind of those that are due."""
    before = installation_store.seen_problems(tx, team_id)
    rows = {key: row for key, row in before.items() if abs(now - row.last_seen_at) <= (QUIET if row.announced else GAP)}
    due = defaultdict[str, list[Problem]](list)
    for problem in problems:
        if problem.announce_after is None:
            continue
        row = before.get(problem.key) or SeenProblem(team_id, problem.key, now, now)
        row = replace(row, first_seen_at=min(row.first_seen_at, now), last_seen_at=now)  # the clock may be set back
        if not row.announced and now - row.first_seen_at >= problem.announce_after:
            row = replace(row, announced=True)
            due[problem.code].append(problem)
        rows[problem.key] = row
    if rows != before:
        installation_store.put_seen_problems(tx, team_id, list(rows.values()))
    for of_one_kind in due.values():
        emit(tx, team_id, of_one_kind, now)


def emit(tx: Tx, team_id: str, problems: Sequence[Problem], now: datetime) -> None:
    """Emit one event for problems of one kind."""
    first = problems[0]
    named = [{"id": one.subject, "title": one.title, "detail": one.detail} for one in problems[:MAX_NAMED]]
    detail = {"code": first.code, "tone": first.tone, "path": first.path, "count": len(problems), "problems": named}
    change = fleet_events.Change(fleet_events.OWN_PROBLEM, f"installation/{first.code}", detail=detail)
    fleet_events.emit(tx, fleet_events.Place(team_id, "", None, ""), [change], now)
