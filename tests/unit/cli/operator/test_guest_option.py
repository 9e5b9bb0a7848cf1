"""``--guest`` and ``--exclude-guest`` in a selection, and the further options of ``patch GUEST``."""

import pytest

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


def test_a_schedule_that_only_scans_is_listed_by_status_until_it_installs(run: Run) -> None:
    assert answer(run, "schedule add week sat 02:00 --scan-only")["policy"]["mode"] == "dry-run"
    assert "week; 'nanny-ops schedule change NAME --apply'" in " ".join(run("status").stdout.split())
    policy = answer(run, "schedule change week --apply")["policy"]
    assert (policy["mode"], policy["protect"]) == ("apply", "prefer-snapshot")
    assert "--apply" not in run("status").stdout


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
