"""``schedule change`` names only what changes."""

from tests.support.typed_command import said
from tests.unit.control.patching import test_exclusion

sim = test_exclusion.sim


def test_unchanged_clauses_are_left_out(sim):
    said("schedule add two sun 02:00")
    changed = said("schedule change two --after-failure wait")
    assert "After a failure" in changed
    assert "health check" not in changed
    assert '"a failed web page or port causes a rollback" no longer applies.' in said(
        "schedule change two --no-undo-losses"
    )
    assert "After a failure: a failed web page or port causes a rollback (added)." in said(
        "schedule change two --undo-losses"
    )
    assert "Save packages: no" in said("schedule change two --no-save-packages")
