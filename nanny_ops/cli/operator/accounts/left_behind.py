"""Name the tokens and schedules that outlive an account."""

from collections.abc import Sequence
from typing import Annotated

import typer

from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.user import LeftBehind

EndLeftBehind = Annotated[
    bool,
    typer.Option(
        "--end-left-behind",
        help="Also revoke the agent and enrollment tokens that the user created, and pause the user's schedules.",
    ),
]
#: Each kind with what ending it means.
KINDS = {
    "agent_token": ("agent token", "revoked"),
    "enrollment_token": ("enrollment token", "revoked"),
    "schedule": ("schedule", "paused"),
}


def words_for(kind: str) -> tuple[str, str]:
    """Return the noun of a kind and what ending it means, also for a kind that only a later control plane knows."""
    return KINDS.get(kind, (kind.replace("_", " "), "ended"))


def report(found: Sequence[LeftBehind]) -> None:
    """Print what was ended, or on standard error what still works and how to end it."""
    for item in found:
        noun, ended = words_for(item.kind)
        state = f"is {ended}" if item.ended else "that it made still works"
        typer.echo(plain(f"The {noun} '{item.name}' ({item.id}) {state}."), err=not item.ended)
    if found and not found[0].ended:
        command = f"nanny-ops user end-left-behind {found[0].user_id}"
        typer.echo(f"'{command}' revokes such tokens and pauses such schedules.", err=True)
