"""Users and their roles for admins, and everybody's own account."""

from typing import Annotated

from fastapi import Form, Response

from nanny_ops.control.accounts.api import account as account_api
from nanny_ops.control.accounts.api.user import get_current_user, set_session_cookie
from nanny_ops.control.accounts.users import MIN_PASSWORD_LENGTH, ROLES
from nanny_ops.control.admin import left_behind
from nanny_ops.control.admin.api import team as team_api
from nanny_ops.control.console import directory
from nanny_ops.control.console.form_values import read_record
from nanny_ops.control.console.page import AsVisit, make_router
from nanny_ops.control.http.page import Paging
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.user import LeftBehind

router = make_router()
CHOICES = {"roles": ROLES, "shortest": MIN_PASSWORD_LENGTH}
Text = Annotated[str, Form(max_length=1024)]


@router.get("/users")
@directory.page("Users", "permissions#users-and-teams", role="admin", also="accounts teams")
async def show_users(visit: AsVisit, paging: Paging) -> Response:
    """List the accounts that the person manages."""
    users = await account_api.list_users(visit.person, visit.control, paging)
    left = await visit.control.database.read(lambda tx: left_behind.find(tx, visit.person, visit.now))
    emails = {user.id: user.email for user in users.items}
    return visit.render("account_list.html", users=users, left_behind=left, emails=emails, **CHOICES)


@router.post("/users")
@directory.action("Add a user", "/console/users", role="admin")
async def add_user(visit: AsVisit, team_id: Text = "") -> Response:
    """Create an account in one team; the role admin without a team would mean the whole installation."""
    team = visit.person.team_for("admin", named=team_id)
    body = await read_record(visit, account_api.NewUser, "email", "name", "role", "password", team_id=team)
    user = await account_api.create_user(body, visit.person, visit.control, Response())
    return visit.redirect("/console/users", f"User {user.email} added.")


@router.get("/users/{user_id}")
@directory.page("User", "permissions#users-and-teams", role="admin")
async def show_user(visit: AsVisit, user_id: str) -> Response:
    """Show an account with its roles."""
    if user_id == visit.person.id:
        return visit.redirect("/console/account")
    user = await account_api.get_user(user_id, visit.person, visit.control)
    return visit.render(
        "account.html", user=user, left_behind=user.left_behind, emails={user.id: user.email}, **CHOICES
    )


@router.post("/users/{user_id}")
@directory.action("Change a user", "/console/users", role="admin", also="role rename disable enable")
async def change_user(visit: AsVisit, user_id: str) -> Response:
    """Change the name or a role, or disable or enable the account."""
    body = await read_record(visit, account_api.UserUpdate, "name", "role", "team_id", "disabled")
    user = await account_api.update_user(user_id, body, visit.person, visit.control)
    return visit.back(f"User saved.{_hint(user.left_behind)}")


@router.post("/users/{user_id}/leave")
@directory.action("Remove a user from a team", "/console/users", role="admin")
async def remove_from_team(visit: AsVisit, user_id: str, team_id: Text) -> Response:
    """Take an account out of a team."""
    member = await team_api.remove_team_member(team_id, user_id, visit.person, visit.control)
    return visit.back(f"Removed from the team.{_hint(member.left_behind)}")


@router.post("/users/{user_id}/password")
@directory.action("Change your password", "/console/account", role="viewer")
async def change_password(visit: AsVisit, user_id: str, repeated: Text = "") -> Response:
    """Set a password, which ends the account's sessions; this browser stays signed in."""
    body = await read_record(visit, account_api.PasswordUpdate, "password", "current")
    if repeated != body.password:
        raise ValidationFailed("The two passwords differ; type both again.", field="repeated")
    response = await account_api.set_user_password(visit.request, user_id, body, visit.person, visit.control)
    if not response.changed:
        return visit.back("The new password is the same as the old one; nothing was changed.")
    if user_id != visit.person.id:
        return visit.back("Password changed. The user's sessions have ended.")
    set_session_cookie(visit.request, user_id, visit.control.clock())
    return visit.redirect("/console/account", "Password changed. Your other sessions have ended.")


@router.post("/users/{user_id}/delete")
@directory.action("Delete a user", "/console/users", role="admin")
async def remove_user(visit: AsVisit, user_id: str) -> Response:
    """Delete an account."""
    user = await account_api.delete_user(user_id, visit.person, visit.control)
    return visit.redirect("/console/users", f"User {user.email} deleted.{_hint(user.left_behind)}")


@router.post("/users/{user_id}/end-left-behind")
@directory.action("Revoke the tokens and pause the schedules of a former operator", "/console/users", role="admin")
async def end_left_behind(visit: AsVisit, user_id: str) -> Response:
    """Revoke the tokens and pause the schedules that an account has left behind."""
    await account_api.end_left_behind_of_user(user_id, visit.person, visit.control)
    return visit.back("The tokens are revoked and the schedules paused.")


@router.get("/account")
@directory.page("Your account", "permissions#users-and-teams", also="profile")
async def show_own_account(visit: AsVisit) -> Response:
    """Show the person's own account."""
    settings, me = visit.control.settings, await get_current_user(visit.request, visit.person, visit.control)
    sign_in = {"required": settings.second_factor == "required", "has_provider": bool(settings.oidc_client_id)}
    return visit.render("account_own.html", me=me, **sign_in, **CHOICES)


def _hint(left: list[LeftBehind]) -> str:
    return " Tokens or schedules that this user created are still active; see the page Users." if left else ""
