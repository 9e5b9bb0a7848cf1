"""The option with which an admin has a guest interrupted outside its maintenance window."""

from typing import Annotated

import typer

_HELP = "Override a guest's maintenance window."
Emergency = Annotated[str, typer.Option("--emergency", metavar="REASON", help=_HELP)]
