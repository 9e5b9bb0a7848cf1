"""``--careful``, and the warning of each command that installs without protection."""

import json
from typing import Any

import pytest
from fastapi.testclient import TestClient

from nanny_ops.errors import SettingsError
from nanny_ops.protocol.logic.way_back import NO_PROTECTION
from tests.unit.cli.operator.test_mistakes import Run, answer, run

__all__ = ["run"]


@pytest.mark.parametrize(
    "line",
    [
        "patch run --guest 100 --apply",
        "patch run --vmid 100,101 --apply",
        "patch run --guest 100 --careful --protect none",
        "rollout start --vmid 100 --apply",
        "rollout plan --vmid 100 --apply",
        "task run patch --guest 100 --set mode=apply",
    ],
)
def test_an_unprotected_patch_says_so_first_and_keeps_its_stdout(run: Run, line: str) -> None:
    done = run(f"{line} --json")
    assert done.stderr.startswith(NO_PROTECTION)
    assert json.loads(done.stdout)


def test_an_unprotected_schedule_says_so_first(run: Run) -> None:
    preview = run("schedule add bare sat 02:00 --no-careful --all --apply").stdout
    assert preview.splitlines()[1] == f"- {NO_PROTECTION}"
    assert run("schedule change bare --security-only").stderr.startswith(NO_PROTECTION)


@pytest.mark.parametrize("line", ["patch run --guest 100", "patch run --guest 100 --careful", "rollout plan --all"])
def test_a_dry_run_or_careful_patch_has_no_such_warning(run: Run, line: str) -> None:
    assert NO_PROTECTION not in run(line).output


@pytest.mark.parametrize(
    ("options", "changed"),
    [
        ("", {}),
        ("--dry-run", {"mode": "dry-run"}),
        (
            "--no-restart-services --protect require-snapshot",
            {"restart_services": False, "protect": "require-snapshot"},
        ),
    ],
)
def test_careful_fills_in_the_options_that_were_not_typed(run: Run, options: str, changed: dict[str, Any]) -> None:
    batch = answer(run, f"patch run --vmid 100,101 --careful --preview {options}")["order"]
    rollout = answer(run, f"rollout plan --vmid 100,101 --careful {options}")["request"]["policy"]
    expected = {"mode": "apply", "protect": "prefer-snapshot", "restart_services": True} | changed
    for terms in (batch, rollout):
        assert {name: terms[name] for name in expected} == expected
        assert [probe["kind"] for probe in terms["probes"]] == ["services"]


def test_a_careful_rollout_has_a_canary_and_the_hash_of_its_plan(run: Run) -> None:
    plan = answer(run, "rollout plan --vmid 100,101 --careful")
    request = answer(run, f"rollout start --vmid 100,101 --careful --plan {plan['hash']}")["request"]
    assert (request["rings"][0]["canary"], request["reboot"], request["halt_on"]) == (True, "if-required", "verdict")


def test_a_careful_rollout_reboots_no_host_unless_it_is_told_to(run: Run) -> None:
    assert answer(run, "rollout plan --kind host --careful")["request"]["reboot"] == "never"
    assert answer(run, "rollout plan --kind host --careful --reboot always")["request"]["reboot"] == "always"


def test_careful_does_not_select_all_guests(run: Run, fleet: TestClient) -> None:
    with pytest.raises(SettingsError, match="give --all"):
        run("rollout start --careful")
    assert fleet.get("/api/rollouts").json()["total"] == 0
