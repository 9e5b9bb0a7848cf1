"""``nanny-ops token`` and ``nanny-ops enrollment-token``: secrets for automation, for agents, and for fleets.

A new secret is the only thing on standard output, so that it can go straight into a file; its description goes to
standard error.
"""

from typing import Annotated, Any, get_args

import typer

from nanny_ops.cli.operator.support.choice import choice
from nanny_ops.cli.operator.support.command_group import Noun, WithDryRun
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.operator.support.duration import duration
from nanny_ops.cli.operator.support.name_lookup import find_agent
from nanny_ops.cli.operator.support.short_id import BY_NAME, id_argument
from nanny_ops.cli.terminal.table import AsJson, Column, Extra, Limit, age, show, show_one
from nanny_ops.protocol.token import DAY, Scope

own = Noun("Tokens for automation and single agents.")
fleet = Noun("Tokens that enroll machines.")
COMMON: dict[str, Column] = {
    "token": "id",
    "name": "name",
    "state": "condition",
    "expires": ("expires_at", age),
}
FLEET: dict[str, Column] = {
    **COMMON,
    "uses": "uses",
    "of": "max_uses",
    "last used": ("last_used_at", age),
    "from": Extra("ranges"),
    "tags": Extra("tags"),
}
TOKEN_COLUMNS: dict[str, Column] = {
    **COMMON,
    "scopes": "scopes",
    "agent": "agent_id",
    "last used": ("last_used_at", age),
    "kind": Extra("kind"),
}
Name = Annotated[str, typer.Option("--name", help="A name, shown in lists.")]
Lifetime = Annotated[int, duration("Time until it expires.", "--days", plain="d", low=60, high=366 * DAY)]
Team = Annotated[str, typer.Option("--team", help="Its team, by name or id; required if you are in several.")]


@fleet.command("add")
def add_enrollment(
    name: Name,
    uses: Annotated[int, typer.Option("--uses", min=1, max=100_000, help="Machines that may enroll with it.")] = 1,
    lifetime: Annotated[
        int, duration("Time until it expires.", "--expires-in", plain="h", low=60, high=366 * DAY)
    ] = DAY,
    address: Annotated[list[str] | None, typer.Option("--from", help="Network it may be used from.")] = None,
    tag: Annotated[list[str] | None, typer.Option("--tag", help="Tag for the machines.")] = None,
    team: Team = "",
    as_json: AsJson = False,
) -> None:
    """Create an enrollment token and print its secret, which is shown only once."""
    body = {"name": name, "max_uses": uses, "expires_in": lifetime, "ranges": address or [], "tags": tag or []}
    with connect() as client:
        _print_token(client.add_token("enrollment-tokens", {**body, "team_id": team}), as_json=as_json)


@fleet.command("list")
def list_enrollment(as_json: AsJson = False, limit: Limit = 500) -> None:
    """List enrollment tokens, newest first."""
    with connect() as client:
        show(client.tokens("enrollment-tokens", limit), FLEET, as_json=as_json)


@fleet.command("revoke", cls=WithDryRun)
def revoke_enrollment(token_id: Annotated[str, id_argument("TOKEN", "enrollment-tokens", text=BY_NAME)]) -> None:
    """Revoke an enrollment token; enrolled machines are not affected."""
    with connect() as client:
        _print_revoked(client.revoke_token("enrollment-tokens", token_id))


@own.command("add")
def add(
    name: Name,
    scope: Annotated[list[str] | None, choice(get_args(Scope), "Permission (repeatable)", "--scope")] = None,
    agent: Annotated[str, typer.Option("--agent", help="Create a token for this agent instead.")] = "",
    lifetime: Lifetime = 90 * DAY,
    minutes: Annotated[int, duration("Instead of --days.", "--minutes", unit="m")] = 0,
    person: Annotated[str, typer.Option("--as", help="E-mail of its owner; writes to the local database.")] = "",
    team: Team = "",
    as_json: AsJson = False,
) -> None:
    """Create a token and print its secret, which is shown only once; --as needs no sign-in."""
    body = {"name": name, "expires_in": minutes * 60 or lifetime, "team_id": team, "scopes": scope or []}
    if person:
        from nanny_ops.cli.operator.accounts import local_user  # the control plane is not installed on clients

        _print_token(local_user.add_token(person, body), as_json=as_json)
        return
    with connect() as client:
        if agent:
            body |= {"kind": "agent", "agent_id": find_agent(client, agent)["agent_id"]}
        _print_token(client.add_token("tokens", body), as_json=as_json)


@own.command("list")
def list_own(as_json: AsJson = False, limit: Limit = 500) -> None:
    """List tokens, newest first."""
    with connect() as client:
        show(client.tokens("tokens", limit), TOKEN_COLUMNS, as_json=as_json)


@own.command("revoke", cls=WithDryRun)
def revoke(token_id: Annotated[str, id_argument("TOKEN", "tokens", text=BY_NAME)]) -> None:
    """Revoke a token."""
    with connect() as client:
        _print_revoked(client.revoke_token("tokens", token_id))


def _print_token(created: dict[str, Any], *, as_json: bool) -> None:
    if as_json:
        show_one(created, as_json=True)
        return
    typer.echo(created["token"])
    typer.echo(
        f"{created['id']} ({created['name']}) works until {created['expires_at']}; it is shown this once.", err=True
    )


def _print_revoked(token: dict[str, Any]) -> None:
    typer.echo(f"{token['id']} ({token['name']}) is revoked.")
