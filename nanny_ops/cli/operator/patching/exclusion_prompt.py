"""The question before an excluded guest is patched by hand."""

import sys
from collections.abc import Sequence
from typing import Any

import msgspec
import typer

from nanny_ops.cli.terminal import exit_code as exit_codes
from nanny_ops.cli.terminal import prompt
from nanny_ops.cli.terminal.table import print_lines
from nanny_ops.errors import Conflict
from nanny_ops.protocol.exclusion import Exclusion


def for_patch(guests: Sequence[dict[str, Any] | None], *, ignores: bool, may_ask: bool) -> dict[str, bool]:
    """Return the field of a policy that patches these rows of the inventory; none if no guest is excluded.

    It asks at a terminal unless ``ignores`` is set. Raises Conflict where it cannot ask.
    """
    lines = describe(guests)
    if not lines:
        return {}
    if not ignores and not (may_ask and sys.stdin.isatty()):
        raise Conflict(f"{' '.join(lines)} Nothing was changed; to patch it this once, add --ignore-exclusion.")
    print_lines(lines, err=True)
    if not ignores and not prompt.confirm("Patch anyway, this time only?", "--ignore-exclusion"):
        typer.echo("Nothing was changed.", err=True)
        raise typer.Exit(exit_codes.FAILED)
    return {"ignore_exclusion": True}


def describe(guests: Sequence[dict[str, Any] | None]) -> list[str]:
    """Return a sentence for each of these rows of the inventory that has an exclusion."""
    lines = []
    for guest in filter(None, guests):
        found = (guest.get("upkeep") or {}).get("exclusion")
        if found:
            lines.append(f"{guest['name']} {msgspec.convert(found, Exclusion).describe()}.")
    return lines
