"""Lists on the terminal: a table for people, JSON for programs with every key and each instant as it was sent.

On a terminal a table has its main columns, wrapped between words, and may change with any release. In a pipe and with
``--wide`` it has every column and one line for each row. Scripts read these two by position, so their rows, columns and
values stay as released, and a new column comes last. ``tests/golden/lists`` pins both for every list.
"""

import json
import os
import re
import shutil
import sys
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextvars import ContextVar
from dataclasses import dataclass
from datetime import datetime
from typing import Annotated, Any

import typer

from nanny_ops.cli.terminal import layout
from nanny_ops.cli.terminal.value_format import label, written
from nanny_ops.cli.terminal.value_format import moment as moment
from nanny_ops.cli.terminal.value_format import printable as printable
from nanny_ops.protocol.text import duration
from nanny_ops.protocol.text.clock import now, parse_stamp

#: Released headings and labels, each with the standard term that a terminal shows instead.
TERMS = {
    "order": "task",
    "orders": "tasks",
    "ordered": "requested",
    "orders in 24 h": "tasks in 24 h",
    "its work": "last run id",
    "outcome": "task result",
    "verdict": "health result",
    "condition": "health",
    "held back": "held",
    "left alone": "not patched",
    "left out": "skipped",
    "packages left out": "excluded packages",
}
AsJson = Annotated[bool, typer.Option("--json", help="Print JSON.")]
Limit = Annotated[int, typer.Option("--limit", min=1, max=100_000, help="Maximum number of rows.")]
#: A column: a key, or a key and the function that formats its value.
Plain = str | tuple[str, Callable[[Any], Any]]
#: A generated id, and the prefix of it that is shown.
FULL_ID = re.compile(r"\b([a-z]+-[0-9a-f]{8})-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}\b")
#: Placeholder for an empty cell in a pipe, so that later columns keep their position.
EMPTY_CELL = "-"
NOTE_INDENT = " " * 4


@dataclass(frozen=True)
class Extra:
    """A column that only ``--wide`` and pipes have."""

    column: Plain


@dataclass(frozen=True)
class Note:
    """The last main column, which has sentences. If the terminal is too narrow for them, each stands below its row."""

    column: Plain


Column = Plain | Extra | Note


@dataclass(frozen=True)
class View:
    """The table options of the running command."""

    wide: bool = False
    #: Replaces the ids of machines in a text by their names.
    named: Callable[[str], str] = str
    #: Returns the message for an empty list, with how to widen the search.
    empty: Callable[[], str] = lambda: "There is nothing."


VIEW: ContextVar[View] = ContextVar("view", default=View())  # noqa: B039  it is frozen


def show(
    rows: Sequence[Mapping[str, Any]],
    columns: Mapping[str, Column],
    *,
    as_json: bool,
    title: str = "",
    piped: Mapping[str, Column] | None = None,
) -> None:
    """Print rows; ``columns`` maps each heading to its column. JSON has every key.

    ``piped`` has the columns for a pipe, if people get another order or other words.
    The first column is never wrapped, since users copy it. If there are no rows, stderr says so.
    """
    if as_json:
        print(json.dumps(list(rows), indent=2))
        return
    if not rows:
        width = window() if sys.stderr.isatty() else sys.maxsize
        print("\n".join(layout.fold(VIEW.get().empty(), width)), file=sys.stderr)
        return
    if title:
        print(bold(title))
    is_complete = is_wide() or is_piped()
    wanted = columns if is_complete else _visible_columns(columns, rows)
    if piped and is_piped():
        wanted = piped
    table = [
        list(map(for_people, wanted)),
        *([_cell(row, heading, item) for heading, item in wanted.items()] for row in rows),
    ]
    if is_complete:
        head, *body = _one_line_each(table)
    else:
        head, *body = _fitted(table, has_notes=isinstance([*wanted.values()][-1], Note))
    print("\n".join([*map(bold, head), *(line for row in body for line in row)]))


def _one_line_each(table: Sequence[Sequence[str]]) -> list[list[str]]:
    return [[line] for line in layout.unfolded([[cell or EMPTY_CELL for cell in row] for row in table])]


def _fitted(table: list[list[str]], *, has_notes: bool) -> list[list[str]]:
    """Return the lines of each row, the headings first, for the width of the terminal."""
    room = window()
    table = [[shortened(cell) for cell in row] for row in table]
    if not has_notes or layout.width_of(table) <= room:
        return _laid_out(table)
    found = _laid_out([row[:-1] for row in table])
    for lines, row in zip(found[1:], table[1:], strict=True):
        if row[-1]:
            lines.extend(NOTE_INDENT + line for line in layout.fold(row[-1], room - len(NOTE_INDENT)))
    return found


def _laid_out(table: Sequence[Sequence[str]]) -> list[list[str]]:
    widths = layout.fit_widths(table, window())
    return [layout.lines(row, widths) for row in table]


def show_one(row: Mapping[str, Any], *, as_json: bool) -> None:
    """Print one object, one non-empty field per line, wrapped on a terminal."""
    if as_json:
        print(json.dumps(dict(row), indent=2))
        return
    fields = {for_people(label(key)): _named(key, written(value, key)) for key, value in row.items()}
    fields = {key: text for key, text in fields.items() if text}
    width = max(map(len, fields), default=0)
    room = window() - width - len(layout.GAP) if is_window() else sys.maxsize
    for key, text in fields.items():
        first, *rest = (line for part in text.splitlines() for line in layout.fold(part, room))
        print(
            "\n".join([f"{key:{width}}{layout.GAP}{first}", *(" " * (width + len(layout.GAP)) + item for item in rest)])
        )


def for_people(heading: str) -> str:
    """Return the standard term for a heading on a terminal; scripts get the released heading."""
    return TERMS.get(heading, heading) if is_window() else heading


def is_piped() -> bool:
    """Return whether a list has its form for scripts: no row is left out or summed up, and codes stay codes.

    ``--wide`` has the rows and words of the terminal in a pipe too.
    """
    return not is_window() and not is_wide()


def in_order(columns: Mapping[str, Column], *first: str) -> dict[str, Column]:
    """Return the columns with the headings ``first``, and then the others."""
    return {heading: columns[heading] for heading in (*first, *columns)}


def is_wide() -> bool:
    """Return whether all columns are wanted."""
    return VIEW.get().wide


def is_window() -> bool:
    """Return whether the output goes to a terminal of limited width."""
    return sys.stdout.isatty()


def window() -> int:
    """Return how many characters fit on a line of the terminal."""
    return shutil.get_terminal_size().columns


def shortened(text: str) -> str:
    """Abbreviate ids; every command accepts the short form."""
    return FULL_ID.sub(r"\1", text)


def age(stamp: str | None, present: Callable[[], datetime] = now) -> str:
    """Format a relative time: ``now``, ``2 min ago``, ``in 23 h``; None is nothing."""
    if not stamp:
        return ""
    seconds = (present() - parse_stamp(stamp)).total_seconds()
    if abs(seconds) < 60:
        return "now"
    if -seconds > duration.UNITS["d"] and is_window():  # or 72 hours would be "in 2 d" a second later
        seconds = round(seconds / 3600) * 3600
    span = duration.describe(abs(seconds), 1)
    return f"{span} ago" if seconds > 0 else f"in {span}"


def flag(value: Any) -> str:
    """Format a Proxmox VE flag (0 or 1) as a word; a missing one is empty."""
    return "" if value is None else "yes" if value else "no"


def _plain(column: Column) -> tuple[str, Callable[[Any], Any]]:
    definition = column.column if isinstance(column, Extra | Note) else column
    return (definition, lambda value: value) if isinstance(definition, str) else definition


def _visible_columns(columns: Mapping[str, Column], rows: Sequence[Mapping[str, Any]]) -> dict[str, Column]:
    """Drop extra columns and those that are empty in all rows; the first is always kept."""
    first = next(iter(columns))
    return {
        heading: column
        for heading, column in columns.items()
        if heading == first
        or (not isinstance(column, Extra) and any(_cell(row, heading, column) != "" for row in rows))
    }


def _cell(row: Mapping[str, Any], heading: str, column: Column) -> str:
    key, write = _plain(column)
    return " ".join(_named(heading, written(write(row.get(key)), key)).split())


def _named(heading: str, text: str) -> str:
    """Replace the ids of machines by names, except in columns that are meant to show an id."""
    return text if heading == "id" else VIEW.get().named(text)


def bold(line: str) -> str:
    """Return a heading in bold, if the terminal supports that."""
    plain = not is_window() or os.environ.get("NO_COLOR") or os.environ.get("TERM") == "dumb"
    return line if plain else f"\x1b[1m{line}\x1b[0m"


def print_lines(lines: Iterable[str], *, indent: int = 0, err: bool = False) -> None:
    """Print the lines that are not empty, wrapped between words on a terminal."""
    to = sys.stderr if err else sys.stdout
    room = window() - indent - len(layout.GAP) if to.isatty() else sys.maxsize
    for line in filter(None, lines):
        # A line without an indent may hold a command, which must stay whole to be copied.
        first, *rest = layout.fold(printable(line), room if indent else sys.maxsize)
        print("\n".join(" " * indent + part for part in (first, *(layout.GAP + part for part in rest))), file=to)


def warn(*warnings: str) -> None:
    """Print each warning on stderr; a list of them is passed as ``*warnings``."""
    for warning in warnings:
        print(f"Warning: {printable(warning)}", file=sys.stderr)
