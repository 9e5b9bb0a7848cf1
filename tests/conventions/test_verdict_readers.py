"""What shows the result of a patch reads its verdict, and does not judge again."""

import re

import pytest

from tools import ROOT

#: Below ``nanny_ops``. The files that fill the released fields ``lost`` and ``unprotected`` are not among them.
READERS = (
    "control/activity/**/*",
    "control/console/*",
    "control/*/templates/*",
    "control/investigations/trigger.py",
    "control/gate/availability.py",
    "control/holds/pages.py",
    "control/patching/pages/*",
    "control/snapshots/pages.py",
    "control/update_status/pages.py",
    "control/snapshots/snapshot_update.py",
    "control/reports/overdue.py",
    "control/reports/report.py",
    "control/rollouts/ring.py",
    "control/schedules/work.py",
    "cli/operator/patching/patch_wait.py",
    "cli/operator/patching/rollout_*",
    "cli/operator/rollouts/*",
)
#: The field of a schedule has the same name, but describes its terms and no result.
JUDGES = re.compile(r"\bGOOD\b|\.lost\b|(?<!schedule)\.unprotected\b")


@pytest.mark.parametrize("pattern", READERS)
def test_a_reader_uses_only_the_verdict(pattern: str) -> None:
    files = [path for path in (ROOT / "nanny_ops").glob(pattern) if path.suffix in {".py", ".html"}]
    assert files
    assert [path.name for path in files if JUDGES.search(path.read_text())] == []
