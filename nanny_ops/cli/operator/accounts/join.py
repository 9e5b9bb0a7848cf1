"""``nanny-ops join``: print the command that joins a node.

The command is the only thing on standard output; its description goes to standard error.
"""

from dataclasses import asdict
from typing import Annotated, Any

import typer

from nanny_ops.cli.operator.support.choice import choice
from nanny_ops.cli.operator.support.command_group import Noun
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.terminal.table import AsJson, show_one
from nanny_ops.protocol.agents.join import ALLOWANCES

app = Noun()


@app.command()
def join(
    allow: Annotated[str, choice(ALLOWANCES, "What the node allows; by default the join command asks", "--allow")] = "",
    cluster: Annotated[bool, typer.Option("--cluster", help="Let the command join all nodes of its cluster.")] = False,
    person: Annotated[str, typer.Option("--as", help="E-mail of an operator; writes to the local database.")] = "",
    team: Annotated[str, typer.Option("--team", help="The node's team; required if you are in several.")] = "",
    as_json: AsJson = False,
) -> None:
    """Print the command that joins a node.

    It installs and registers the agent there; --as needs no sign-in.
    """
    body: dict[str, Any] = {"allow": allow or None, "cluster": cluster, "team_id": team}
    if person:
        from nanny_ops.cli.operator.accounts import local_join  # the control plane is not installed on clients

        made = asdict(local_join.add_line(person, body))
    else:
        with connect() as client:
            made = client.add_join_line(body)
    if as_json:
        show_one(made, as_json=True)
        return
    others = "" if cluster else " Append --cluster to join all nodes of its cluster."
    typer.echo(f"Run this command as root on a node, within an hour. It shows what it will change.{others}", err=True)
    typer.echo(made["line"])
