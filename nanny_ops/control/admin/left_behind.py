"""What keeps working after its maker has stopped being an operator: tokens of machines, and schedules.

They belong to the team, and ending them unasked would stop agents and patching. They are named, and ended on request.
Only the enrollment tokens of a disabled or deleted account are revoked at once, since no agent depends on them.
"""

from dataclasses import replace
from datetime import datetime

from nanny_ops.control.accounts import audit, tokens
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.store import team_store, token_store
from nanny_ops.control.accounts.users import operates
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.schedule import INDEFINITELY
from nanny_ops.control.schedules import schedule_service
from nanny_ops.control.schedules.store import schedule_store
from nanny_ops.protocol.user import LeftBehind


def find(tx: Tx, person: Person, now: datetime, user_id: str = "") -> list[LeftBehind]:
    """Return what one account, also a deleted one, or all have left in the teams in which a person is admin."""
    found = [item for team_id in person.teams_as("admin") for item in made_in(tx, team_id, now)]
    # A command on the database itself has no account.
    own = [item for item in found if item.user_id and user_id in {"", item.user_id}]
    return [item for item in own if not operates(tx, item.user_id, item.team_id)]


def end(tx: Tx, person: Person, user_id: str, now: datetime) -> list[LeftBehind]:
    """Revoke the tokens and pause the schedules that an account has left; return them. Raises Forbidden."""
    person.teams_for("admin")
    found = find(tx, person, now, user_id)
    for item in found:
        if item.kind == "schedule":
            schedule_service.pause(tx, person, item.id, "", now)
        else:
            tokens.revoke(tx, person, item.id, (*tokens.FLEET, *tokens.OWN), now)
    return [replace(item, ended=True) for item in found]


def settle(tx: Tx, person: Person, user_id: str, now: datetime, *, ends: bool) -> list[LeftBehind]:
    """Return what an account has left, and end it if that was asked for."""
    return end(tx, person, user_id, now) if ends else find(tx, person, now, user_id)


def enrollment_tokens(tx: Tx, user_id: str, now: datetime) -> list[token_store.Token]:
    """Return the usable enrollment tokens that an account has made in any team."""
    found = [token for team_id in team_store.names(tx) for token in token_store.of_machines(tx, team_id, now)]
    own = [token for token in found if token.created_by == user_id and token.kind != "agent"]
    return [token for token in own if tokens.condition(token, now) == "usable"]


def revoke_enrollment_tokens(tx: Tx, user_id: str, now: datetime) -> None:
    """Revoke the tokens with which the owner of a closed account could still enroll a machine."""
    for token in enrollment_tokens(tx, user_id, now):
        token_store.change(tx, token.id, revoked_at=now)
        audit.note(tx, "token.revoke", token.id, now, token.team_id, kind=token.kind, name=token.name)


def made_in(tx: Tx, team_id: str, now: datetime) -> list[LeftBehind]:
    """Return a team's usable tokens of machines, and its schedules once for their maker and their last editor."""

    def read() -> list[LeftBehind]:
        found = [
            LeftBehind(
                kind="agent_token" if token.kind == "agent" else "enrollment_token",
                id=token.id,
                name=token.name,
                team_id=team_id,
                user_id=token.created_by,
                agent_id=token.agent_id,
            )
            for token in token_store.of_machines(tx, team_id, now)
            if tokens.condition(token, now) == "usable"
        ]
        return found + [
            LeftBehind(kind="schedule", id=schedule.id, name=schedule.name, team_id=team_id, user_id=user_id)
            for schedule in schedule_store.filter_by(tx, team_id=team_id)
            if schedule.paused_until != INDEFINITELY
            for user_id in sorted({schedule.created_by, schedule.updated_by})
        ]

    return tx.found(("made", team_id), read)
