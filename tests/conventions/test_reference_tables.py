"""The generated tables of docs/reference are those of the code, and the written table of the policy is complete."""

import re
from dataclasses import fields
from pathlib import Path

import pytest

from nanny_ops.machine.trust.policy import Policy
from tools import reference_tables


@pytest.mark.parametrize("page", reference_tables.PAGES, ids=lambda page: page.name)
def test_the_tables_of_a_page_are_up_to_date(page: Path) -> None:
    assert page.read_text() == reference_tables.PAGES[page](), "type ./run docs"


def test_a_table_replaces_only_what_stands_between_its_comments(tmp_path: Path) -> None:
    page, text = tmp_path / "page.md", "Before\n<!-- a b: written by ./run docs -->\n{}<!-- end of a b -->\nAfter\n"
    page.write_text(text.format("old\n"))
    assert reference_tables.written(page, {"a b": lambda: "new\n"}) == text.format("new\n")
    with pytest.raises(ValueError, match="no place for the table of other"):
        reference_tables.written(page, {"a b": str, "other": str})


def test_the_reference_explains_each_key_of_the_policy() -> None:
    text = (reference_tables.REFERENCE / "privileges.md").read_text()
    rows = text.partition("| key | default | allows |")[2].partition("\n\n")[0]
    assert set(re.findall(r"(?m)^\| `(\w+)`", rows)) == {field.name for field in fields(Policy)} - {"warning"}
