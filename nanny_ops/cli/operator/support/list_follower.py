"""Follow a list or a log of the fleet by polling until Ctrl-C."""

import sys
import time
from collections.abc import Callable
from typing import Annotated, Any

import typer

from nanny_ops.cli.operator.support.duration import duration

Rows = list[dict[str, Any]]
Watched = Annotated[bool, typer.Option("--watch", help="Refresh until Ctrl-C.")]
Every = Annotated[
    float, duration("With --watch: time between two requests.", "--every", low=0.5, high=3600, whole=False)
]
#: Keys that change by themselves.
VOLATILE = frozenset({"updated_at", "freshness_seconds", "usage"})
CLEAR = "\x1b[H\x1b[2J"


def follow(
    fetch: Callable[[], Rows],
    draw: Callable[[Rows], None],
    every: float,
    *,
    sleep: Callable[[float], None] = time.sleep,
    on_terminal: bool | None = None,
) -> None:
    """Redraw the list at each poll on a terminal; in a pipe only when more than its age has changed."""
    terminal = sys.stdout.isatty() if on_terminal is None else on_terminal
    drawn: Rows | None = None
    try:
        while True:
            rows = fetch()
            if terminal:
                sys.stdout.write(CLEAR)
            if terminal or drawn is None or _stable_fields(rows) != _stable_fields(drawn):
                draw(rows)
                sys.stdout.flush()
                drawn = rows
            sleep(every)
    except KeyboardInterrupt:
        return


def tail(
    fetch: Callable[[int], Rows],
    draw: Callable[[Rows], None],
    every: float,
    *,
    sleep: Callable[[float], None] = time.sleep,
) -> None:
    """Draw rows, oldest first, then new ones, until Ctrl-C; ``fetch`` returns the newest first."""
    seen = 0
    try:
        while True:
            rows = fetch(seen)[::-1]
            if rows:
                draw(rows)
                seen = rows[-1]["seq"]
            sleep(every)
    except KeyboardInterrupt:
        return


def _stable_fields(rows: Rows) -> Rows:
    return [{key: value for key, value in row.items() if key not in VOLATILE} for row in rows]
