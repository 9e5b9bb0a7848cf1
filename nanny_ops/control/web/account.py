"""Users and their roles for admins, and everybody's own account."""

from typing import Annotated

from fastapi import Form, Response

from nanny_ops.control.api import account as api
from nanny_ops.control.api import team as teams
from nanny_ops.control.api.page import Paging
from nanny_ops.control.api.user import set_session_cookie
from nanny_ops.control.services.user import MIN_PASSWORD_LENGTH, ROLES
from nanny_ops.control.web.form_values import read_record
from nanny_ops.control.web.page import AsVisit, make_router
from nanny_ops.errors import ValidationFailed

router = make_router()
CHOICES = {"roles": ROLES, "shortest": MIN_PASSWORD_LENGTH}
Text = Annotated[str, Form(max_length=1024)]


@router.get("/users")
async def show_users(visit: AsVisit, paging: Paging) -> Response:
    """List the accounts that the person manages."""
    return visit.render("account_list.html", users=await api.list_users(visit.person, visit.control, paging), **CHOICES)


@router.post("/users")
async def add_user(visit: AsVisit, team_id: Text = "") -> Response:
    """Create an account in one team; the role admin without a team would mean the whole installation."""
    team = visit.person.team_for("admin", named=team_id)
    body = await read_record(visit, api.NewUser, "email", "name", "role", "password", team_id=team)
    user = await api.create_user(body, visit.person, visit.control, Response())
    return visit.redirect("/console/users", f"User {user.email} added.")


@router.get("/users/{user_id}")
async def show_user(visit: AsVisit, user_id: str) -> Response:
    """Show an account with its roles."""
    if user_id == visit.person.id:
        return visit.redirect("/console/account")
    return visit.render("account.html", user=await api.get_user(user_id, visit.person, visit.control), **CHOICES)


@router.post("/users/{user_id}")
async def change_user(visit: AsVisit, user_id: str) -> Response:
    """Change the name or a role, or disable or enable the account."""
    body = await read_record(visit, api.UserUpdate, "name", "role", "team_id", "disabled")
    await api.update_user(user_id, body, visit.person, visit.control)
    return visit.back("User saved.")


@router.post("/users/{user_id}/leave")
async def remove_from_team(visit: AsVisit, user_id: str, team_id: Text) -> Response:
    """Take an account out of a team."""
    await teams.remove_team_member(team_id, user_id, visit.person, visit.control)
    return visit.back("Removed from the team.")


@router.post("/users/{user_id}/password")
async def change_password(visit: AsVisit, user_id: str, repeated: Text = "") -> Response:
    """Set a password, which ends the account's sessions; this browser stays signed in."""
    body = await read_record(visit, api.PasswordUpdate, "password", "current")
    if repeated != body.password:
        raise ValidationFailed("The two passwords differ; type both again.", field="repeated")
    response = await api.set_user_password(visit.request, user_id, body, visit.person, visit.control)
    if not response.changed:
        return visit.back("This is the password already; nothing was changed.")
    if user_id != visit.person.id:
        return visit.back("Password changed. The user's sessions have ended.")
    set_session_cookie(visit.request, user_id, visit.control.clock())
    return visit.redirect("/console/account?changed=true")  # a notice would be signed for the old session


@router.post("/users/{user_id}/delete")
async def remove_user(visit: AsVisit, user_id: str) -> Response:
    """Delete an account."""
    user = await api.delete_user(user_id, visit.person, visit.control)
    return visit.redirect("/console/users", f"User {user.email} deleted.")


@router.get("/account")
async def show_own_account(visit: AsVisit, *, changed: bool = False) -> Response:
    """Show the person's own account."""
    return visit.render("account_own.html", changed=changed, **CHOICES)
