"""The warning of each command that installs without protection."""

import json

import pytest
from fastapi.testclient import TestClient

from nanny_ops.errors import SettingsError
from nanny_ops.protocol.logic.remedy import NO_PROTECTION
from tests.unit.cli.operator.test_mistakes import Run, run

__all__ = ["run"]


@pytest.mark.parametrize("line", ["patch 100 --protect none", "patch --tag web --protect none"])
def test_an_unprotected_patch_says_so_and_keeps_its_stdout(run: Run, line: str) -> None:
    done = run(f"{line} --yes --no-wait --json")
    assert NO_PROTECTION in done.stderr
    assert json.loads(done.stdout)


def test_an_unprotected_schedule_says_so_first(run: Run) -> None:
    preview = run("schedule add bare sat 02:00 --protect none").stdout
    assert preview.splitlines()[1] == f"- {NO_PROTECTION}"


@pytest.mark.parametrize("line", ["patch 100 --dry-run", "patch 100", "patch --all"])
def test_a_dry_run_or_protected_patch_has_no_such_warning(run: Run, line: str) -> None:
    assert NO_PROTECTION not in run(f"{line} --yes --no-wait").output


def test_careful_does_not_select_all_guests(run: Run, fleet: TestClient) -> None:
    with pytest.raises(SettingsError, match="--all"):
        run("patch --careful --yes")
    assert fleet.get("/api/rollouts").json()["total"] == 0
