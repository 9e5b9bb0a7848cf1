"""``nanny-ops team``: who works on which machines, and the SSH key of each team's playbooks."""

import sys
from dataclasses import asdict
from typing import TYPE_CHECKING, Annotated

import typer

from nanny_ops.cli.operator.accounts import left_behind
from nanny_ops.cli.operator.accounts.left_behind import EndLeftBehind
from nanny_ops.cli.operator.accounts.user import ROLES, Email, Local
from nanny_ops.cli.operator.support import credential
from nanny_ops.cli.operator.support.choice import choice
from nanny_ops.cli.operator.support.command_group import Noun, WithDryRun
from nanny_ops.cli.operator.support.credential import is_local
from nanny_ops.cli.terminal.table import AsJson, Column, Extra, Limit, age, show, show_one
from nanny_ops.errors import ValidationFailed

if TYPE_CHECKING:
    from nanny_ops.cli.operator.accounts.local_team import LocalTeams
    from nanny_ops.client import Client

app = Noun("Teams and their members.")
COLUMNS: dict[str, Column] = {
    "team": "name",
    "your role": "role",
    "agents": "agents",
    "members": "members",
    "made": ("created_at", age),
    "id": Extra("id"),
}
MEMBERS: dict[str, Column] = {"email": "email", "role": "role", "name": "name", "disabled": "disabled"}
Named = Annotated[str, typer.Argument(metavar="TEAM", help="The team's name or id.")]


@app.command("add")
def add(
    name: Annotated[str, typer.Argument(help="Lower-case letters, digits, '.', '_' and '-'.")], local: Local = False
) -> None:
    """Create a team; requires an admin of the installation."""
    with teams(local=local) as calls:
        created = calls.add_team(name)
    typer.echo(f"{created.name} was created; 'nanny-ops team join {created.name}' adds members.")


@app.command("list")
def list_teams(as_json: AsJson = False, limit: Limit = 500, local: Local = False) -> None:
    """List the teams that you are in by name."""
    with teams(local=local) as calls:
        found = calls.teams(limit)
    show([asdict(team) for team in found], COLUMNS, as_json=as_json)


@app.command("show")
def show_team(team: Named, as_json: AsJson = False, local: Local = False) -> None:
    """Show a team with counts of what it owns."""
    with teams(local=local) as calls:
        found = asdict(calls.team(team))
    belongs = [f"{number} {kind if number > 1 else kind[:-1]}" for kind, number in found["content"].items()]
    show_one(found if as_json else {**found, "content": belongs}, as_json=as_json)


@app.command("rename")
def rename(team: Named, name: Annotated[str, typer.Argument(help="The new name.")], local: Local = False) -> None:
    """Rename a team; its id stays."""
    with teams(local=local) as calls:
        typer.echo(f"{team} was renamed to {calls.rename_team(team, name).name}.")


@app.command("remove", cls=WithDryRun)
def remove(
    team: Named,
    purge: Annotated[
        bool,
        typer.Option("--purge", help="Also delete its scripts, releases, keys, tokens, history and revoked agents."),
    ] = False,
    local: Local = False,
) -> None:
    """Remove an empty team; its audit entries stay."""
    with teams(local=local) as calls:
        typer.echo(f"{calls.remove_team(team, purge=purge).name} is removed.")


@app.command("members")
def members(team: Named, as_json: AsJson = False, limit: Limit = 1000, local: Local = False) -> None:
    """List a team's members; admins of the installation need no membership."""
    with teams(local=local) as calls:
        found = calls.members(team, limit)
    show([asdict(team) for team in found], MEMBERS, as_json=as_json)


@app.command("join")
def join(
    team: Named,
    email: Email,
    role: Annotated[str, choice(ROLES, "Role in this team", "--role")],
    local: Local = False,
) -> None:
    """Add an existing account to a team; 'nanny-ops user add --team' creates a new one."""
    with teams(local=local) as calls:
        found = calls.join_team(team, email, role)
    typer.echo(f"{found.email} is {found.role} in {team}.")
    left_behind.report(found.left_behind)


@app.command("leave")
def leave(team: Named, email: Email, end_left_behind: EndLeftBehind = False, local: Local = False) -> None:
    """Remove an account from this team only."""
    with teams(local=local) as calls:
        left = calls.leave_team(team, email, end_left_behind=end_left_behind)
    typer.echo(f"{left.email} is no longer in {team}.")
    left_behind.report(left.left_behind)


@app.command("key")
def key(
    team: Annotated[
        str, typer.Argument(metavar="[TEAM]", help="Name or id; by default --team, or your only team.")
    ] = "",
    renew: Annotated[bool, typer.Option("--renew", help="Replace the key; the old one is no longer used.")] = False,
    as_json: AsJson = False,
    local: Local = False,
) -> None:
    """Print the SSH key with which a team's playbooks reach its machines, as a line of authorized_keys."""
    with teams(local=local) as calls:
        found = calls.team_key(team or _only(calls), renew=renew)
    if as_json:
        show_one(asdict(found), as_json=True)
        return
    typer.echo(found.public_key)
    sys.stderr.write("Playbooks reach a machine once this line is in the authorized_keys of their user there.\n")


def teams(*, local: bool) -> "Client | LocalTeams":
    """Return the control plane that is named or signed in to, else the database on this machine."""
    if is_local(local=local):
        from nanny_ops.cli.operator.accounts.local_team import (
            LocalTeams,  # the control plane is not installed on clients
        )

        return LocalTeams()
    return credential.connect(everywhere=True)


def _only(calls: "Client | LocalTeams") -> str:
    """Return the default team if none is given. Raises ValidationFailed."""
    if named := credential.team():
        return named
    names = [team.name for team in calls.teams(500)]
    if len(names) != 1:
        raise ValidationFailed(f"Specify the team: {', '.join(names) or 'you are in none'}.")
    return names[0]
