"""Begin and end a pause, and refuse what it forbids."""

from dataclasses import replace
from datetime import datetime

from nanny_ops.control.accounts import audit
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders import parent
from nanny_ops.control.orders.store import order_store, wakeup_store
from nanny_ops.control.pause import store as pause_store
from nanny_ops.control.pause.store import StoredPause
from nanny_ops.errors import Conflict, ValidationFailed
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.pause import PauseRequest
from nanny_ops.protocol.text.clock import parse_stamp, stamp_optional
from nanny_ops.protocol.text.local_times import moment

HOW_TO_END = Advice.of("To allow changes again, run ", Action.END_PAUSE(), ".")


def pause(tx: Tx, person: Person, request: PauseRequest, now: datetime) -> None:
    """Pause all teams in which a person may patch. An earlier pause gets the new end, and keeps its reason by default.

    Raises Forbidden, ValidationFailed.
    """
    reason, until = " ".join(request.reason.split()), _end(request.until, now)
    if not reason.isprintable():
        raise ValidationFailed("reason: must not contain control characters.", field="reason")
    for team_id in sorted(person.teams_for("operator", "patch")):
        old = pause_store.of_team(tx, team_id, now)
        new = StoredPause(team_id, reason or (old.reason if old else ""), person.email, now, until)
        if old is None or (old.reason, old.until) != (new.reason, new.until):
            _begin(tx, new, now)


def add_reason(tx: Tx, team_id: str, reason: str, now: datetime) -> StoredPause | None:
    """Pause a team until somebody resumes, and return the pause of a user that was in force.

    That pause keeps its author and its reason. Its end moves into the reason, since the new reason has no end.
    """
    old = pause_store.of_team(tx, team_id, now)
    if old is None or not old.created_by:
        _begin(tx, StoredPause(team_id, reason, "", now, None), now)
        return None
    end = f"(planned until {moment(old.until)})" if old.until else ""
    own = f"{old.reason.rstrip('.') or 'no reason given'} {end}".strip()
    _begin(tx, replace(old, reason=f"{own}; later, {reason}", until=None), now)
    return old


def _begin(tx: Tx, new: StoredPause, now: datetime) -> None:
    """Store a pause, and have the team's runs obey it at once."""
    parent.lock(tx, new.team_id)
    pause_store.put(tx, new)
    detail = {"reason": new.reason, "until": stamp_optional(new.until) or ""}
    audit.note(tx, "team.pause", new.team_id, now, new.team_id, **detail)
    _wake_runs(tx, new.team_id, now)


def resume(tx: Tx, person: Person, now: datetime) -> None:
    """End the pauses of all teams in which a person may patch; idempotent. Raises Forbidden."""
    for found in pause_store.of_teams(tx, person.teams_for("operator", "patch"), now):
        parent.lock(tx, found.team_id)
        pause_store.remove(tx, found.team_id)
        audit.note(tx, "team.resume", found.team_id, now, found.team_id)
        _wake_runs(tx, found.team_id, now)


def reason_against(tx: Tx, team_id: str, now: datetime) -> str:
    """Return the pause of a team with the way to end it; empty if changes are allowed."""
    found = pause_store.of_team(tx, team_id, now)
    return f"{found.text} {HOW_TO_END}" if found else ""


def require_none(tx: Tx, team_id: str, now: datetime) -> None:
    """Raise Conflict, with ``forbidden_by`` in its details, if a team is paused."""
    if reason := reason_against(tx, team_id, now):
        raise Conflict(reason, forbidden_by="pause")


def _wake_runs(tx: Tx, team_id: str, now: datetime) -> None:
    for kind in ("rollout", "maintenance"):
        for order in order_store.open_of_kind(tx, team_id, kind):
            wakeup_store.add(tx, order, now)


def _end(text: str, now: datetime) -> datetime | None:
    if not text:
        return None
    try:
        end = parse_stamp(text)
    except ValidationFailed:
        message = f"until: {text!r} is not a time; write it as 2027-01-07 or 2027-01-07T18:00."
        raise ValidationFailed(message, field="until") from None
    if end <= now:
        raise ValidationFailed(f"until: {text} is in the past; give a later time, or omit it.", field="until")
    return end
