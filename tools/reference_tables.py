"""Write the tables of events, codes and thresholds into the pages of docs/reference that explain them.

A page marks the place of a table with two comments; the text around them is kept.
"""

import re
import sys
from collections.abc import Callable, Iterable
from functools import partial
from pathlib import Path

from nanny_ops.cli.operator.patching import patch_wait
from nanny_ops.cli.terminal import exit_code
from nanny_ops.control.assistant import investigating, registry
from nanny_ops.control.events import fleet_events
from nanny_ops.protocol import readiness
from tools import ROOT, generated_page, health_table
from tools.generated_page import table

REFERENCE = ROOT / "docs" / "reference"
_PLACE = re.compile(r"(<!-- (\w[\w ]*): written by \./run docs -->\n).*?(<!-- end of \2 -->\n)", re.DOTALL)
_ENDS = {
    exit_code.DONE: "success",
    patch_wait.WARNED: "the run needs attention; with `--fail-on warning`, any warning",
    patch_wait.NOT_STARTED: "not started; try again later",
    patch_wait.REFUSED: "refused",
    patch_wait.CANCELLED: "cancelled",
    patch_wait.PARTIAL: "partly done",
    patch_wait.ROLLED_BACK: "rolled back, or stopped by its rehearsal",
    patch_wait.FAILED: "failed, with any outcome that this table does not name",
    patch_wait.TIMED_OUT: "timed out",
    patch_wait.UNKNOWN: "the result is unknown, also if the agent or the control plane was lost on the way",
    patch_wait.DAMAGED: "the target needs repair; also with the outcome `ok` if the verdict is `degraded`, see above",
}


def _names(names: Iterable[str]) -> str:
    return ", ".join(f"`{name}`" for name in names)


def _exit_codes() -> str:
    rows = []
    for code in sorted({*_ENDS, *patch_wait.CODES.values()}):
        outcomes = [outcome for outcome, its_code in patch_wait.CODES.items() if its_code == code]
        rows.append((str(code), _ENDS[code], _names(outcomes)))
    return table(("code", "meaning", "outcomes"), rows)


def _events() -> str:
    rows = []
    for kind, text in fleet_events.KINDS.items():
        when, _, details = text.partition("; ")
        rows.append((f"`{kind}`", when, details))
    return table(("event", "when", "details"), rows)


def _readiness() -> str:
    return table(("name", "finds"), [(f"`{name}`", text) for name, text in readiness.CHECKS.items()])


def _tools() -> str:
    tools = registry.describe() + investigating.describe()
    return table(("tool", "purpose"), [(f"`{tool.name}`", tool.purpose) for tool in tools])


#: The tables of each page, by the name in their comments.
TABLES: dict[str, dict[str, Callable[[], str]]] = {
    "assistant.md": {"tools": _tools},
    "cli.md": {"exit codes": _exit_codes},
    "events.md": {"events": _events},
    "health-check.md": {"services": health_table.services, "containers": health_table.containers},
    "releases.md": {"readiness": _readiness},
}


def written(page: Path, tables: dict[str, Callable[[], str]]) -> str:
    """Return a page with its tables in their places. Raises ValueError if a table has no place."""
    text = page.read_text()
    if missing := tables.keys() - {name for _, name, _ in _PLACE.findall(text)}:
        raise ValueError(f"{page.name} has no place for the table of {', '.join(sorted(missing))}.")
    return _PLACE.sub(lambda place: place[1] + tables[place[2]]() + place[3], text)


PAGES: dict[Path, Callable[[], str]] = {
    REFERENCE / name: partial(written, REFERENCE / name, tables) for name, tables in TABLES.items()
}

if __name__ == "__main__":
    sys.exit(generated_page.main(PAGES, sys.argv[1:]))
