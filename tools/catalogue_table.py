"""Write the tables of docs/reference/diagnostic-commands.md from the catalogue; the text above them is kept."""

import sys

from nanny_ops.diagnosis.catalogue.entry import Entry, entries
from nanny_ops.diagnosis.catalogue.value_types import TYPES
from tools import ROOT, generated_page
from tools.generated_page import cell

FILE = ROOT / "docs" / "reference" / "diagnostic-commands.md"
MARK = "<!-- The rest is written by ./run docs. -->\n"


def render() -> str:
    """Return the whole page."""
    every = [entry for group in entries().values() for entry in group]
    text = FILE.read_text().partition(MARK)[0] + MARK
    for topic in sorted({entry.topic for entry in every}):
        text += f"\n### {topic.capitalize()}\n\n| command | shows | options | notes |\n|---|---|---|---|\n"
        text += "".join(_row(entry) for entry in every if entry.topic == topic)
    text += "\n### Types\n\n| type | value |\n|---|---|\n"
    return text + "".join(f"| `{name}` | {cell(about)} |\n" for name, (_, about) in sorted(TYPES.items()))


def _row(entry: Entry) -> str:
    notes = {
        "filter": entry.filter,
        entry.runs: entry.runs != Entry.runs,
        f"{entry.seconds} s": entry.seconds != Entry.seconds,
        f"{entry.kib} KiB": entry.kib != Entry.kib,
    }
    forms = ", ".join(f"`{form}`" for form in entry.forms)
    cells = forms, entry.about, entry.option_list and f"`{entry.option_list}`", ", ".join(filter(notes.get, notes))
    return f"| {' | '.join(map(cell, cells))} |\n"


if __name__ == "__main__":
    sys.exit(generated_page.main({FILE: render}, sys.argv[1:]))
