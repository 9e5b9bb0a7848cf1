"""``nanny-ops user``: manage accounts through the API if signed in, otherwise directly in the local database."""

import re
from collections.abc import Mapping
from dataclasses import asdict
from typing import TYPE_CHECKING, Annotated, Any, get_args

import typer

from nanny_ops.cli.operator.accounts import left_behind, second_factor
from nanny_ops.cli.operator.accounts.left_behind import EndLeftBehind
from nanny_ops.cli.operator.support import credential
from nanny_ops.cli.operator.support.choice import choice
from nanny_ops.cli.operator.support.command_group import Noun, WithDryRun
from nanny_ops.cli.terminal import prompt, text_input
from nanny_ops.cli.terminal.table import AsJson, Column, Limit, show, show_one
from nanny_ops.client import Client
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.user import Role, User

if TYPE_CHECKING:
    from nanny_ops.cli.operator.accounts.local_user import LocalUsers

app = Noun("Accounts.")
app.add_typer(second_factor.app, name="second-factor")
COLUMNS: dict[str, Column] = {"email": "email", "role": "role", "disabled": "disabled"}
ROLES = get_args(Role)
Email = Annotated[str, typer.Option("--email", help="E-mail address, which is the name to sign in with.")]
Name = Annotated[str, typer.Option("--name", help="Display name.")]
Team = Annotated[str, typer.Option("--team", help="Team to which the role applies, by name or id.")]
FromStdin = Annotated[
    bool, typer.Option("--password-stdin", help="Read the password from the first line of standard input.")
]
BothFromStdin = Annotated[
    bool,
    typer.Option(
        "--password-stdin",
        help="Read the new password from the first line of standard input. For your own account, give the "
        "current password on the first line and the new one on the second.",
    ),
]
Local = Annotated[bool, typer.Option("--local", help="Use the local database even when signed in.")]


@app.command("add")
def add(
    email: Email,
    role: Annotated[str, choice(ROLES, "Role (global without --team)", "--role")],
    name: Name = "",
    team: Team = "",
    password_stdin: FromStdin = False,
    local: Local = False,
) -> None:
    """Create an account; prompts for the password unless --password-stdin is given."""
    password = _password(from_stdin=password_stdin)
    with accounts(local=local) as calls:
        created = calls.add_user({"email": email, "role": role, "password": password, "name": name, "team_id": team})
    typer.echo(f"{created.email} may sign in as {role}.")


@app.command("list")
def list_users(as_json: AsJson = False, limit: Limit = 1000, local: Local = False) -> None:
    """List accounts by address."""
    with accounts(local=local) as calls:
        found = calls.users(limit)
    show([asdict(user) if as_json else _row(user) for user in found], COLUMNS, as_json=as_json)


@app.command("show")
def show_user(email: Email, as_json: AsJson = False, local: Local = False) -> None:
    """Show one account."""
    with accounts(local=local) as calls:
        found = calls.user(email)
    show_one(asdict(found) if as_json else _row(found), as_json=as_json)


@app.command("change")
def change(
    email: Email,
    role: Annotated[str, choice(ROLES, "Role (global without --team)", "--role")] = "",
    name: Name = "",
    team: Team = "",
    end_left_behind: EndLeftBehind = False,
    local: Local = False,
) -> None:
    """Change an account's role or name."""
    wanted = {"role": role or None, "team_id": team, "name": name or None}
    changed = _changed(email, wanted, local=local, ends=end_left_behind)
    typer.echo(_summary(changed))
    left_behind.report(changed.left_behind)


@app.command("disable")
def disable(email: Email, end_left_behind: EndLeftBehind = False, local: Local = False) -> None:
    """Disable an account; takes effect within seconds."""
    changed = _changed(email, {"disabled": True}, local=local, ends=end_left_behind)
    typer.echo(f"{changed.email} may no longer sign in.")
    left_behind.report(changed.left_behind)


@app.command("enable")
def enable(email: Email, local: Local = False) -> None:
    """Enable a disabled account."""
    typer.echo(f"{_changed(email, {'disabled': False}, local=local).email} may sign in again.")


@app.command("password")
def password(email: Email, password_stdin: BothFromStdin = False, local: Local = False) -> None:
    """Change a password and end the account's sessions; your own needs the current one."""
    with accounts(local=local) as calls:
        user_id, own = calls.whose(email)
        current = _current(from_stdin=password_stdin) if own else ""
        changed = calls.set_password(user_id, _password(from_stdin=password_stdin), current)
    typer.echo(f"{email} has {'a new' if changed else 'this'} password{'' if changed else ' already'}.")


@app.command("remove", cls=WithDryRun)
def remove(email: Email, end_left_behind: EndLeftBehind = False, local: Local = False) -> None:
    """Remove an account and its API tokens; its audit entries stay."""
    with accounts(local=local) as calls:
        removed = calls.remove_user(calls.user(email).id, end_left_behind=end_left_behind)
    typer.echo(f"{removed.email} is removed.")
    left_behind.report(removed.left_behind)


@app.command("end-left-behind")
def end_left(
    user: Annotated[str, typer.Argument(metavar="USER", help="E-mail address, or the id of a removed account.")],
    local: Local = False,
) -> None:
    """Revoke the agent and enrollment tokens and pause the schedules of a former operator."""
    if "@" not in user and not re.fullmatch(r"user-[0-9a-f-]{36}", user):
        raise ValidationFailed("Give an e-mail address, or the whole id that 'nanny-ops user remove' has printed.")
    with accounts(local=local) as calls:
        ended = calls.end_left_behind(calls.user(user).id if "@" in user else user)
    left_behind.report(ended)
    if not ended:
        typer.echo(f"{user} left no tokens or schedules behind. Those of an enabled operator are not affected.")


def accounts(*, local: bool) -> "Client | LocalUsers":
    """Return the control plane that is named or signed in to, else the database on this machine."""
    if credential.is_local(local=local):
        from nanny_ops.cli.operator.accounts.local_user import (
            LocalUsers,  # the control plane is not installed on clients
        )

        return LocalUsers()
    return credential.connect()


def _changed(email: str, wanted: Mapping[str, Any], *, local: bool, ends: bool = False) -> User:
    with accounts(local=local) as calls:
        return calls.change_user(calls.user(email).id, wanted, end_left_behind=ends)


def _password(*, from_stdin: bool) -> str:
    if from_stdin:
        return text_input.next_line()
    password = prompt.ask("Password", "--password-stdin", hidden=True)
    if prompt.ask("Once more", "--password-stdin", hidden=True) != password:
        raise ValidationFailed("The two passwords differ.")
    return password


def _current(*, from_stdin: bool) -> str:
    if from_stdin:
        return text_input.next_line()
    return prompt.ask("Current password", "--password-stdin", hidden=True)


def _row(user: User) -> dict[str, Any]:
    held = [f"{role} in {user.team_names.get(team, team)}" for team, role in sorted(user.roles.items())]
    role = "admin" if user.is_admin else ", ".join(held)
    left = [f"{left_behind.words_for(item.kind)[0]} {item.name}" for item in user.left_behind]
    return {**asdict(user), "role": role, "left_behind": left}


def _summary(user: User) -> str:
    row = _row(user)
    return f"{user.email} ({user.name}) is {row['role']}{', and may not sign in' if user.disabled else ''}."
