"""The option with which an admin has a guest interrupted outside its maintenance window."""

from typing import Annotated

import typer

_HELP = "Go ahead outside a guest's window, or undo an update during a pause; the audit log records the reason."
Emergency = Annotated[str, typer.Option("--emergency", metavar="REASON", help=_HELP)]


def field(reason: str) -> dict[str, str]:
    """Return the part of a request that the option adds."""
    return {"emergency": reason} if reason else {}
