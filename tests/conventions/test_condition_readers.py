"""Few modules combine the fields of a stored failure; all others ask for the condition or the failure details."""

import re
from dataclasses import fields

from nanny_ops.protocol.condition import WORDS, Story
from tools import ROOT

CONTROL = ROOT / "nanny_ops/control"
#: Not a module in an import, a function of that name, or the damage of the database.
FIELD = re.compile(r"(?<!database)(?<!self)\.(?:damage|loss|harm|is_hopeless)\b(?!\(| import)")


def test_only_the_owner_reads_the_fields_of_a_stored_failure() -> None:
    files = [path for path in CONTROL.rglob("*") if path.suffix in {".py", ".html", ".j2"}]
    readers = {str(path.relative_to(CONTROL)) for path in files if FIELD.search(path.read_text())}
    assert {name for name in readers if not name.startswith(("failures/", "failure_details/"))} == {
        "holds/held_suspects.py",
        "holds/suspects.py",
        "observation/regressions.py",
    }


def test_the_reference_has_each_state_and_each_field() -> None:
    page = (ROOT / "docs/reference/condition.md").read_text()
    assert [name for name in (*WORDS, *(one.name for one in fields(Story))) if f"`{name}`" not in page] == []
