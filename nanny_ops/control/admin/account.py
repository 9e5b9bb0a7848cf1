"""User accounts for admins: list, create, change and delete them, and set their passwords.

Admins of the installation manage all accounts. Admins of teams, and their tokens, manage the accounts that are only in
these teams. Nobody can remove their own rights, and the installation always keeps one admin.
"""

from collections.abc import Collection
from dataclasses import replace
from datetime import datetime

from nanny_ops.control.accounts import audit, second_factor, users
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.store import second_factor_store, team_store, token_store, user_store
from nanny_ops.control.accounts.store.user_store import User
from nanny_ops.control.admin import left_behind
from nanny_ops.control.db.database import Tx
from nanny_ops.control.rollouts import approval
from nanny_ops.errors import Conflict, Forbidden, NotFound, ValidationFailed
from nanny_ops.protocol import user as wire
from nanny_ops.protocol.text.clock import stamp


def local(tx: Tx, team: str = "") -> Person:
    """Return the principal for commands that root runs on the database itself, optionally limited to one team.

    Raises NotFound.
    """
    names = team_store.names(tx)
    person = Person("", "", "local", True, dict.fromkeys(names, "admin"), team_names=names, home=(team_store.DEFAULT,))
    return person.within(team) if team else person


def reach(person: Person) -> Collection[str] | None:
    """Return the teams whose accounts a person manages; None means all. Raises Forbidden."""
    person.allow("admin")
    if person.is_admin:
        return None
    if not (own := person.teams_as("admin")):
        raise Forbidden("This needs the role 'admin'.")
    return own


def visible(tx: Tx, person: Person, user_id: str) -> User:
    """Return an account that a person may change. Raises NotFound, Forbidden."""
    found = user_store.get_locked(tx, user_id, reach(person))
    if found is None:
        raise NotFound(f"There is no account '{user_id[:64]}'.")
    return found


def add(tx: Tx, person: Person, request: wire.UserRequest, hashed: str, now: datetime) -> User:
    """Create an account. Raises Forbidden, NotFound, ValidationFailed, Conflict."""
    reach(person)
    require_current_rights(tx, person)
    named = request.team_id or person.chosen
    if request.role == "admin" and not named:
        _require_installation_admin(person)
        return users.add(tx, request.email, request.role, hashed, now, name=request.name)
    team_id = person.team_for("admin", named=named)
    return users.add(tx, request.email, request.role, hashed, now, team_id=team_id, name=request.name)


def change(tx: Tx, person: Person, user_id: str, request: wire.UserChange, now: datetime) -> tuple[User, bool]:
    """Change an account; return it, and whether anything changed. Raises NotFound, Forbidden, ValidationFailed.

    Raises Conflict for a change to one's own role, and for one that leaves the installation without an admin.
    """
    before = visible(tx, person, user_id)
    require_current_rights(tx, person)
    roles = team_store.roles_of(tx, before.id)
    if request.role is not None:
        _give_role(tx, person, before, request.role, request.team_id or person.chosen, now)
    if request.disabled is not None and request.disabled != before.disabled:
        spare_admins(tx, person, before, "close" if request.disabled else "open")
        ends = {"sessions_since": now} if request.disabled else {}
        user_store.change(tx, before.id, disabled=request.disabled, updated_at=now, **ends)
        audit.note(tx, "user.disable" if request.disabled else "user.enable", before.id, now, email=before.email)
    if request.disabled:
        left_behind.revoke_enrollment_tokens(tx, before.id, now)
    if request.name is not None and (name := users.printable(request.name)) != before.name:
        user_store.change(tx, before.id, name=name or before.name, updated_at=now)
        audit.note(tx, "user.rename", before.id, now, email=before.email)
    approval.drop_lapsed(tx, now)
    after = user_store.get(tx, before.id) or before
    return after, (after, team_store.roles_of(tx, after.id)) != (before, roles)


def set_password(tx: Tx, person: Person, user_id: str, hashed: str, now: datetime) -> User:
    """Set the password of an account, which ends its sessions. Raises NotFound."""
    user = user_store.get(tx, person.id) if user_id == person.id else visible(tx, person, user_id)
    if user is None:
        raise NotFound(f"There is no account '{user_id[:64]}'.")
    if user.id != person.id:
        require_current_rights(tx, person)
    user_store.change(tx, user.id, password_hash=hashed, sessions_since=now, updated_at=now)
    second_factor.unlock(tx, user.id)  # whoever has guessed no longer has the password
    audit.note(tx, "user.password", user.id, now, email=user.email)
    return user


def remove(tx: Tx, person: Person, user_id: str, now: datetime) -> User:
    """Delete an account and revoke its API and enrollment tokens. Raises NotFound, Forbidden, Conflict."""
    user = visible(tx, person, user_id)
    require_current_rights(tx, person)
    spare_admins(tx, person, user, "remove")
    token_store.revoke_owned(tx, user.id, now)
    left_behind.revoke_enrollment_tokens(tx, user.id, now)
    team_store.leave_all(tx, user.id)
    user_store.remove(tx, user.id)
    audit.note(tx, "user.remove", user.id, now, email=user.email)
    approval.drop_lapsed(tx, now)
    return user


def to_response(tx: Tx, user: User) -> wire.User:
    """Return an account as the API shows it to admins."""
    return wire.User(
        id=user.id,
        email=user.email,
        name=user.name,
        is_admin=user.is_admin,
        disabled=user.disabled,
        roles=(roles := team_store.roles_of(tx, user.id)),
        team_names={team_id: name for team_id, name in team_store.names(tx).items() if team_id in roles},
        created_at=stamp(user.created_at),
        updated_at=stamp(user.updated_at),
        second_factor=second_factor_store.get(tx, user.id) is not None,
    )


def with_left_behind(tx: Tx, person: Person, shown: wire.User, now: datetime, *, ends: bool = False) -> wire.User:
    """Return an account with what it has left behind, which ``ends`` ends."""
    return replace(shown, left_behind=left_behind.settle(tx, person, shown.id, now, ends=ends))


def end_left_behind(tx: Tx, person: Person, user_id: str, now: datetime) -> list[wire.LeftBehind]:
    """End what an account, also a deleted one, has left behind. Raises Forbidden, NotFound."""
    require_current_rights(tx, person)
    if not (ended := left_behind.end(tx, person, user_id, now)):
        visible(tx, person, user_id)
    return ended


def _give_role(tx: Tx, person: Person, user: User, role: str, named: str, now: datetime) -> None:
    is_global = role == "admin" and not named
    if is_global or user.is_admin:
        _require_installation_admin(person)
    roles = team_store.roles_of(tx, user.id)
    where = person.team_for("admin", named=named) if named else _only_team(roles)
    if (user.is_admin, roles.get(where)) == (is_global, role):
        return
    spare_admins(tx, person, user, "change")
    user_store.change(tx, user.id, is_admin=is_global, updated_at=now)
    if user.is_admin:  # a former admin of the installation stays only in the given team
        team_store.leave_all(tx, user.id)
    team_store.leave(tx, user.id, where)
    team_store.join(tx, user.id, where, role)
    audit.note(tx, "user.role", user.id, now, where, email=user.email, role=role, installation=is_global)


def _only_team(roles: Collection[str]) -> str:
    if len(roles) > 1:
        raise ValidationFailed("team_id: the account is in several teams; name one of them.", field="team_id")
    return next(iter(roles), team_store.DEFAULT)


def _require_installation_admin(person: Person) -> None:
    if not person.is_admin:
        raise Forbidden("Only an admin of the installation may do that. To make an admin of one team, name the team.")


def require_current_rights(tx: Tx, person: Person) -> None:
    """Raise Forbidden if the person has lost the rights that the session cache still has."""
    if not person.id:
        return
    present = user_store.get(tx, person.id)
    lost = present is None or present.disabled or (person.is_admin and not present.is_admin)
    if present is not None and not present.is_admin:
        held = team_store.roles_of(tx, person.id)
        lost = lost or any(held.get(team_id) != "admin" for team_id in person.teams_as("admin"))
    if lost:
        raise Forbidden("Your role was changed and does not allow this any more.")


def spare_admins(tx: Tx, person: Person, user: User, action: str) -> None:
    """Raise Conflict for one's own account, and for the only admin of the installation."""
    if user.id == person.id:
        raise Conflict(f"You cannot {action} your own account; another admin can.")
    if user.is_admin and not user.disabled and user_store.open_admins(tx) == [user.id]:
        raise Conflict(f"{user.email} is the only admin of the installation; add another admin first.")
