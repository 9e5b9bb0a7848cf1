"""Which versions a task has left installed, by its list and its report."""

from typing import Any

import pytest

from nanny_ops.control.package_history import differences
from nanny_ops.control.package_history.differences import Source
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.patch_report import PatchReport
from nanny_ops.protocol.updater import UpdaterResult
from tests.unit.protocol.test_downgrade import update

pytestmark = pytest.mark.safeguard
LISTED = [PackageChange(name=name, old_version="1", version="2") for name in ("vim", "git")]
DOWNGRADED = {"downgraded": [update("app=1=2"), update("tls=1=2", "lib==2")]}


@pytest.mark.parametrize(
    ("report", "source", "rows", "installed"),
    [
        (None, Source.PATCH, 2, ["vim", "git"]),
        ({"rolled_back": False}, Source.PATCH, 2, ["vim", "git"]),
        ({"rolled_back": True}, Source.PATCH, 4, []),
        (DOWNGRADED, Source.PATCH, 8, ["vim", "git"]),
        (DOWNGRADED, Source.DOWNGRADE, 2, ["vim", "git"]),
    ],
)
def test_what_a_task_has_taken_back_is_recorded_but_not_installed(
    report: dict[str, Any] | None, source: Source, rows: int, installed: list[str]
) -> None:
    changes = differences.of_task(LISTED, report and PatchReport(**report), source)
    assert (len(changes), [one.package for one in differences.net(changes)]) == (rows, installed)


@pytest.mark.parametrize(
    ("result", "versions"),
    [
        ({"why": ""}, [("1", "2")]),
        ({"why": "", "old_version": "", "version": ""}, [("unknown", "unknown")]),
        ({}, [("1", "2")]),
        ({"has_run": False}, []),
        ({"old_version": ""}, []),
        ({"version": ""}, []),
        ({"version": "1"}, []),
    ],
)
def test_a_failed_updater_has_changed_its_application_only_if_both_versions_show_that(
    result: dict[str, Any], versions: list[tuple[str, str]]
) -> None:
    own = UpdaterResult(name="notes", **{"why": "failed", "has_run": True, "old_version": "1", "version": "2"} | result)
    report = PatchReport(updater_results=[UpdaterResult(name="wiki", why="current"), own])
    assert [(one.old_version, one.new_version) for one in differences.of_task([], report, Source.PATCH)] == versions
