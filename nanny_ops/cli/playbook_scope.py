"""The question before a playbook runs on every host."""

import sys
from collections.abc import Mapping
from typing import Any

import typer

from nanny_ops.client import Client
from nanny_ops.errors import SettingsError

#: Number of host names to show.
SHOWN = 5


def confirm(client: Client, order: Mapping[str, Any], *, can_ask: bool | None = None) -> None:
    """Show how many hosts an order without a limit targets, and ask for confirmation unless there are none.

    Raises SettingsError if there is no terminal, and typer.Exit if the answer is no.
    """
    hosts = client.playbook_scope(order).hosts
    if not hosts:
        return
    more = f" and {len(hosts) - SHOWN} more" if len(hosts) > SHOWN else ""
    number = "1 host" if len(hosts) == 1 else f"{len(hosts)} hosts"
    message = f"Without --limit, '{order['playbook']}' may run on {number}: {', '.join(hosts[:SHOWN])}{more}."
    if not (sys.stdin.isatty() and sys.stderr.isatty() if can_ask is None else can_ask):
        raise SettingsError(f"{message} Add --yes to run it there, or --limit with a host or group.")
    if not typer.confirm(f"{message} Run it?", err=True):
        typer.echo("Nothing was ordered.", err=True)
        raise typer.Exit(1)
