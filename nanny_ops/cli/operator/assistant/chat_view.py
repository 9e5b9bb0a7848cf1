"""Answers, progress and plans of the assistant in a terminal. Only answers and outcomes go to standard output."""

import sys
import textwrap
from collections.abc import Generator, Iterator, Sequence

import typer

from nanny_ops.cli.terminal.table import is_window, printable
from nanny_ops.protocol.run import STEP_STARTED, TOOL_CALL, PendingAction, RunLogEntry

ERASE_LINE = "\r\x1b[K"


def note(text: str) -> None:
    """Write a line that is not part of an answer."""
    typer.echo(printable(text), err=True)


def show_markdown(text: str) -> None:
    """Print Markdown: formatted in a terminal, and as it is elsewhere."""
    if not is_window():
        typer.echo(printable(text).rstrip("\n"))
        return
    from rich.console import Console
    from rich.markdown import Markdown

    markdown = Markdown(printable(text), hyperlinks=False)
    for block in markdown.parsed:
        for token in block.children or ():
            token.content = printable(token.content)  # the parser decodes entities such as &#x202e;
    Console().print(markdown)


def with_progress(events: Iterator[RunLogEntry]) -> Generator[RunLogEntry, None, None]:
    """Pass events on, and show the current step or tool on one line of a terminal."""
    try:
        for event in events:
            if event.type == STEP_STARTED:
                _show_status(f"{event.data['message']}...")
            elif event.type == TOOL_CALL:
                _show_status(f"Running {event.data['tool_name']}...")
            yield event
    finally:
        _show_status("")


def show_plan(actions: Sequence[PendingAction]) -> None:
    """Print the actions that an approval would start."""
    note("\nWaiting for your approval:")
    for action in actions:
        note(f"  {action.step_id}  {action.kind.replace('_', ' ')}: {action.target} ({action.risk} risk)")
        rollback = f"\nRollback: {action.rollback}" if action.rollback else ""
        note(textwrap.indent(action.preview + rollback, " " * 6))


def _show_status(text: str) -> None:
    if sys.stderr.isatty():
        typer.echo(ERASE_LINE + printable(text), err=True, nl=False)
