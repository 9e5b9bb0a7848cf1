"""``nanny-ops agent approve`` and ``deny``: approve or reject a machine by its code, as in the console."""

from collections.abc import Mapping
from typing import Annotated, Any

import typer

from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.terminal import prompt
from nanny_ops.cli.terminal.table import show_one
from nanny_ops.client import Client

WARNING = (
    "Only the source address is verified; the rest is self-reported. Approve it only if you have started this "
    "registration yourself and the machine shows the same code. An agent can run patches as root there."
)
Code = Annotated[str, typer.Argument(metavar="CODE", help="The code that 'nanny-agent register' shows.")]
Yes = Annotated[bool, typer.Option("--yes", "-y", help="Do not ask for confirmation.")]


def approve(
    code: Code,
    yes: Yes = False,
    team: Annotated[str, typer.Option("--team", help="Its team, by name or id; required if you are in several.")] = "",
) -> None:
    """Approve the machine that shows this code, after displaying its self-reported details."""
    with connect() as client:
        found = _shown(client, code)
        typer.echo(WARNING, err=True)
        if not yes and not prompt.confirm("Approve it?"):
            _undecided()
        client.decide(code, allow=True, team=team)
    typer.echo(f"{_name(found)} is approved; its agent fetches its identity within seconds.")


def deny(code: Code, yes: Yes = False) -> None:
    """Reject the machine that shows this code."""
    with connect() as client:
        found = _shown(client, code)
        if not yes and not prompt.confirm("Deny it?"):
            _undecided()
        client.decide(code, allow=False)
    typer.echo(f"{_name(found)} is denied.")


def facts(waiting: Mapping[str, Any]) -> dict[str, Any]:
    """Return the details of a waiting machine; what it reports about itself is marked as claimed."""
    claimed = waiting["claimed"]
    return {
        "code": waiting["user_code"],
        "calls from": waiting["peer"],
        "host name (claimed)": claimed.get("hostname"),
        "name (claimed)": claimed.get("name"),
        "addresses (claimed)": claimed.get("all_ips"),
        "system (claimed)": claimed.get("platform"),
        "asked at": waiting["requested_at"],
    }


def _shown(client: Client, code: str) -> Mapping[str, Any]:
    found = client.waiting(code)
    show_one(facts(found), as_json=False)
    return found


def _name(waiting: Mapping[str, Any]) -> str:
    return f"The machine with the code {waiting['user_code']}"


def _undecided() -> None:
    typer.echo("Nothing was decided; the machine keeps waiting.", err=True)
    raise typer.Exit(1)
