"""The sidebar."""

import pytest

from nanny_ops.control.console.navigation import ENTRIES


@pytest.mark.parametrize(
    ("path", "label"), [("/console", "Overview"), ("/console/batches/1", "Orders"), ("/device", "Agents")]
)
def test_one_entry_is_current(path: str, label: str) -> None:
    assert [entry.label for entry in ENTRIES if entry.covers(path)] == [label]
