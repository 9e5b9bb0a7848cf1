"""``--guest`` and ``--exclude-guest`` in a selection, and the further options of ``patch GUEST``."""

import pytest

from nanny_ops.cli.operator.schedules import dry_run_option
from nanny_ops.cli.terminal import prompt
from nanny_ops.errors import NotFound, SettingsError
from tests.unit.cli.operator.test_mistakes import Run, answer, run

__all__ = ["run"]


@pytest.mark.parametrize(
    ("options", "names"),
    [
        ("--guest 100", {"web1"}),
        ("--guest web*", {"web1", "web2"}),
        ("--guest web1 --guest 101", {"web1", "web2"}),
        ("--guest 100-101 --exclude-guest web1", {"web2"}),
        ("--guest web1,web2 --exclude-guest 101", {"web1"}),
    ],
)
def test_guests_are_selected_by_name_or_vmid(run: Run, options: str, names: set[str]) -> None:
    plan = answer(run, f"patch {options} --dry-run --preview")
    assert {target["name"] for ring in plan["rings"] for target in ring["targets"]} == names


def test_a_change_replaces_the_guests_however_they_were_named(run: Run) -> None:
    answer(run, "schedule add week sat 02:00 --guest 100")
    for guest, added, removed in (("web2", "web2", "web1"), ("100", "web1", "web2")):
        changes = answer(run, f"schedule change week --guest {guest}")["changes"]
        assert (changes["added"], changes["removed"]) == ([added], [removed])


@pytest.mark.parametrize(
    ("guests", "error"), [("", SettingsError), ("101,web*", SettingsError), ("101,wbe1", NotFound)]
)
def test_a_mistaken_guest_stores_no_schedule(run: Run, guests: str, error: type[Exception]) -> None:
    with pytest.raises(error):
        run(f"schedule add week sat 02:00 --guest={guests}")
    assert answer(run, "schedule list") == []


def test_dry_run_of_a_new_schedule_says_that_it_is_stored(run: Run) -> None:
    assert "--preview" in run("schedule add week sat 02:00 --dry-run").stderr
    assert answer(run, "schedule change week --apply")["policy"]["protect"] == "prefer-snapshot"


def test_dry_run_of_a_new_schedule_gives_the_commands_to_install_and_to_remove(run: Run) -> None:
    lines = run("schedule add week sat 02:00 --dry-run").stderr.splitlines()
    commands = dict(line.split(": nanny-ops ") for line in lines[-2:])
    policy = answer(run, commands["To make it install updates"])["policy"]
    assert (policy["mode"], policy["protect"]) == ("apply", "prefer-snapshot")
    run(commands["To remove it"])
    assert answer(run, "schedule list") == []


@pytest.mark.parametrize(("reply", "modes"), [(False, []), (True, ["dry-run"])])
def test_dry_run_asks_on_a_terminal_before_it_stores_a_schedule(
    run: Run, monkeypatch: pytest.MonkeyPatch, reply: bool, modes: list[str]
) -> None:
    monkeypatch.setattr(dry_run_option, "is_attended", lambda: True)
    monkeypatch.setattr(prompt, "confirm", lambda *_: reply)
    done = run("schedule add week sat 02:00 --dry-run")
    assert "use --preview instead of --dry-run" in done.stderr
    assert done.exit_code == (0 if reply else 1)
    assert [row["policy"]["mode"] for row in answer(run, "schedule list")] == modes


def test_declined_dry_run_leaves_a_schedule_unchanged(run: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    answer(run, "schedule add week sat 02:00")
    monkeypatch.setattr(dry_run_option, "is_attended", lambda: True)
    monkeypatch.setattr(prompt, "confirm", lambda *_: False)
    assert run("schedule change week --dry-run").exit_code == 1
    assert answer(run, "schedule show week")["policy"]["mode"] == "apply"


def test_scan_only_stores_a_schedule_without_a_question(run: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(dry_run_option, "is_attended", lambda: True)
    done = run("schedule add week sat 02:00 --scan-only")
    assert (done.exit_code, "--preview" in done.stderr) == (0, False)
    assert answer(run, "schedule show week")["policy"]["mode"] == "dry-run"


def test_dry_run_starts_no_run_of_a_schedule(run: Run) -> None:
    answer(run, "schedule add week sat 02:00")
    before = answer(run, "schedule runs week")
    answer(run, "schedule run week --dry-run")
    assert answer(run, "schedule runs week") == before


@pytest.mark.parametrize("manner", ["--yes", "--dry-run"])
def test_a_patch_of_all_guests_leaves_one_out(run: Run, manner: str) -> None:
    rollout = answer(run, f"patch --all --exclude-guest web2 --no-wait {manner}")
    plan = answer(run, f"rollout show {rollout['id']} --plan")
    assert {target["name"] for ring in plan["rings"] for target in ring["targets"]} == {"web1"}
    assert rollout["request"]["exclude"]["names"] == ["web2"]


def test_a_patch_takes_the_options_of_the_package_manager(run: Run) -> None:
    policy = answer(run, "patch web1 --only vim --repair --autoremove --yes --no-wait")["request"]["policy"]
    assert (policy["only"], policy["repair"], policy["autoremove"]) == (["vim"], True, True)
