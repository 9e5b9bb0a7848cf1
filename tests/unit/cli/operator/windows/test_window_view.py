"""``nanny-ops window`` and ``schedule`` through the client, against the control plane's app."""

import json
import shlex
from collections.abc import Callable
from pathlib import Path

import pytest
from typer.testing import CliRunner

from nanny_ops.cli.operator.patching import order
from nanny_ops.cli.operator.schedules import schedule
from nanny_ops.cli.operator.windows import window
from nanny_ops.errors import SettingsError
from tests.unit.control.windows.test_ical_reader import calendar

Shell = Callable[[str], str]


@pytest.fixture
def shell(order_command: object, monkeypatch: pytest.MonkeyPatch) -> Shell:
    """Return what runs a command line; the window ``night`` exists."""
    del order_command

    def run(line: str) -> str:
        noun, *words = shlex.split(line)
        module = {"window": window, "schedule": schedule}[noun]
        monkeypatch.setattr(module, "connect", order.connect)
        result = CliRunner().invoke(module.app, words, catch_exceptions=False)
        assert result.exit_code == 0, result.output
        return result.stdout if "--json" in words else result.output

    run("window add night --cron '0 22 * * sat' --duration 4h --time-zone Europe/Berlin --blackout 2026-02-07=Sale")
    return run


def test_preview_shows_local_and_utc_times_and_blackouts(shell: Shell) -> None:
    lines = [" ".join(line.split()) for line in shell("window preview night --count 2").splitlines()]
    assert (
        lines[2]
        == "Sat 2026-02-07 22:00-02:00+1d Sat 2026-02-07 21:00-01:00+1d Suppressed. Blackout on 2026-02-07: Sale."
    )
    assert len(json.loads(shell("window preview --cron @daily --duration 1h --json"))["occurrences"]) == 10


def test_changing_a_window_keeps_its_calendar_and_blackouts(shell: Shell, tmp_path: Path) -> None:
    file = tmp_path / "export.ics"
    file.write_bytes(calendar("DTSTART:20260303T100000|DURATION:PT30M").encode("utf-8-sig"))
    shell(f"window change night --calendar {file} --duration 0")
    changed = json.loads(shell("window change night --time-zone UTC --blackout 2026-05-01..2026-05-03 --json"))
    assert (changed["next"]["end"], len(changed["blackouts"]["dates"])) == ("2026-03-03T10:30:00.000Z", 2)
    assert "uploaded calendar" in shell("window list")
    assert "Sale" in shell("window show night")
    shell("window remove night")
    assert "night" not in shell("window list")


def test_calendar_prints_a_month_grid(shell: Shell) -> None:
    shell("schedule add web --window night --tag web")
    assert shell("schedule calendar 2026-02").splitlines()[:5] == [
        "February 2026, Europe/Berlin",
        "Mo    Tu    We    Th    Fr    Sa    Su",
        "                                     1",
        " 2     3     4     5     6     7-    8",
        " 9    10    11    12    13    14*   15",
    ]
    assert "DTSTART:20260131T210000Z" in shell("schedule ical")


def test_schedule_commands_add_change_and_skip(shell: Shell) -> None:
    shell("schedule add web --window night --tag web --apply --security-only --exclude nginx")
    changed = json.loads(shell("schedule change web --scan-only --guest 100 --unset tag,security-only --json"))
    assert [changed["policy"][name] for name in ("mode", "security_only", "exclude")] == ["dry-run", False, ["nginx"]]
    assert (changed["select"]["tags"], changed["select"]["vmids"]) == ([], [100])
    assert "Saturday, 2026-02-14" in shell("schedule skip web")
    assert "Saturday, 2026-03-07" in shell("schedule pause web --until 2026-03-01")
    assert "Saturday, 2026-02-14" in shell("schedule resume web")  # the skip outlasts the pause
    assert "Saturday, 2026-01-31" in shell("schedule resume web")
    assert "rollout-" in shell("schedule run web")
    assert "manual" in shell("schedule runs web")
    shell("schedule remove web")
    assert json.loads(shell("schedule list --json")) == []


def test_kernel_trial_is_off_in_a_careful_schedule_until_it_is_asked_for(shell: Shell) -> None:
    def has_trial(command: str) -> object:
        return json.loads(shell(f"schedule {command} --json"))["maintenance"]["kernel_trial"]

    assert has_trial("add nodes --window night --cluster lab --maintenance --careful") is False
    assert has_trial("change nodes --kernel-trial") is True
    assert has_trial("change nodes --parallel 3") is True
    assert has_trial("change nodes --no-kernel-trial") is False


def test_maintenance_options_require_the_maintenance_flag(shell: Shell) -> None:
    with pytest.raises(SettingsError, match="add --maintenance"):
        shell("schedule add nodes --window night --cluster lab --parallel 3")
    shell("schedule add nodes --window night --cluster lab --maintenance --parallel 3 --allow-downtime")
    found = json.loads(shell("schedule change nodes --max-wait 1h --unset allow-downtime --json"))["maintenance"]
    assert (found["parallel"], found["allow_downtime"], found["wait_seconds"]) == (3, False, 3600)
    for option, value in (("--no-remove-snapshots", False), ("--unset remove-snapshots", True)):
        assert json.loads(shell(f"schedule change nodes {option} --json"))["maintenance"]["remove_snapshots"] is value
