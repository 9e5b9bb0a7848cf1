"""``nanny-ops undo``: bring back what a command or a form has removed or replaced."""

from dataclasses import asdict
from typing import Annotated

import typer

from nanny_ops.cli.operator.accounts.user import Local, accounts
from nanny_ops.cli.operator.support.command_group import Noun
from nanny_ops.cli.terminal.table import AsJson, print_lines, show, show_one

app = Noun()
COLUMNS = {"id": "id", "kind": "kind", "name": "name", "as it was": "created_at", "changed since": "changes"}
MAX_LISTED = 200


@app.command()
def undo(
    copy: Annotated[
        str, typer.Argument(metavar="[COPY]", help="ID of the saved copy; omit it to list all copies.")
    ] = "",
    as_json: AsJson = False,
    local: Local = False,
) -> None:
    """Restore an object that a command removed or replaced.

    A schedule, window, notification, automatic hold, team key or account is kept for 30 days.
    The command that removed or replaced the object printed the ID of the copy.
    """
    with accounts(local=local) as calls:
        if not copy:
            show([asdict(saved) for saved in calls.saved_copies(MAX_LISTED)], COLUMNS, as_json=as_json)
            return
        restored = calls.restore_copy(copy)
    if as_json:
        show_one(asdict(restored), as_json=True)
    else:
        print_lines([f"The {restored.kind} {restored.name} is restored."])
