"""The journal outlives a process; only its settings outlive their maintenance."""

from pathlib import Path

import pytest

from nanny_ops.errors import MachineError
from nanny_ops.machine.drain.journal import HOME, NAME, Journal
from nanny_ops.protocol.logic.drain_changes import NOOUT


def test_entries_belong_to_one_maintenance(tmp_path: Path) -> None:
    Journal(tmp_path / "jobs", "one").add(NOOUT, f"{HOME}100")
    assert (Journal(tmp_path / "jobs", "one").guests, Journal(tmp_path / "jobs", "two").guests) == ([100], [])
    assert Journal(tmp_path / "jobs", "two").entries == {NOOUT}


def test_a_damaged_file_is_not_taken_for_an_empty_one(tmp_path: Path) -> None:
    (tmp_path / NAME).write_text("{")
    with pytest.raises(MachineError, match="is damaged"):
        Journal(tmp_path / "jobs", "one")
