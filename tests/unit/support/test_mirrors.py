"""Which unit tests mirror a change."""

from tests.support.mirrors import mirrors


def test_changed_files_have_their_mirrors_once() -> None:
    changed = ["nanny_ops/agent/worker.py", "nanny_ops/cli/node/status.py", "nanny_ops/cli/node/none.py", "run"]
    assert mirrors(changed) == ["tests/unit/agent/test_worker.py", "tests/unit/cli/node"]
