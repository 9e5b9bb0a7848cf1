"""The question and the warning for ``--dry-run`` in ``schedule add`` and ``schedule change``.

There it is the released name of ``--scan-only``, and stores the schedule. In all other commands it changes nothing.
"""

import shlex
import sys

import typer

from nanny_ops.cli.operator.support.command_group import DRY_RUN, OPTION_NAMES
from nanny_ops.cli.terminal import exit_code as exit_codes
from nanny_ops.cli.terminal import prompt
from nanny_ops.cli.terminal.table import print_lines, warn
from nanny_ops.protocol.schedule import Schedule

PREVIEW = "To see what would happen without storing anything, use --preview instead of --dry-run."


def is_attended() -> bool:
    """Return whether a person can see a question and answer it."""
    return sys.stdin.isatty() and sys.stderr.isatty()


def confirm(context: typer.Context) -> None:
    """Ask on a terminal before ``--dry-run`` stores a schedule, and exit unless the answer is yes."""
    if DRY_RUN not in context.meta[OPTION_NAMES] or not is_attended():
        return
    meaning = "Here --dry-run means --scan-only: the schedule is stored, and its runs only scan for updates."
    print_lines([meaning, PREVIEW], err=True)
    if not prompt.confirm("Store a schedule that installs no updates?", "--scan-only"):
        typer.echo("Nothing was changed.", err=True)
        raise typer.Exit(exit_codes.FAILED)


def warn_if_typed(context: typer.Context, stored: Schedule) -> None:
    """Say on stderr that ``--dry-run`` stored a schedule, and how to make it install updates or remove it."""
    if DRY_RUN in context.meta[OPTION_NAMES]:
        name = shlex.quote(stored.name)
        warn(f"The schedule was stored, and its runs only scan for updates (--scan-only). {PREVIEW}")
        installing = f"To make it install updates: nanny-ops schedule change {name} --careful --apply"
        print_lines([installing, f"To remove it: nanny-ops schedule remove {name}"], err=True)
