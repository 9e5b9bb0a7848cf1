"""A natural mistake gets the line that was meant, and nothing runs on a guess."""

import pytest
from typer.testing import CliRunner

from nanny_ops.cli.operator import main as operator
from nanny_ops.cli.operator.support.hints import vocabulary
from nanny_ops.errors import NotFound
from tests.unit.cli.operator.support.test_command_group import ALL
from tests.unit.cli.operator.test_mistakes import Run, answer, run

__all__ = ["run"]


@pytest.mark.parametrize(
    ("line", "hint"),
    [
        ("list guests", "'nanny-ops guest list'"),
        ("vms", "'nanny-ops guest list'"),
        ("unpin web1", "'nanny-ops task run unpin --guest GUEST --watch'"),
        ("demo", "'python -m nanny_ops.lab.demo'"),
        ("uninstall", "'nanny-agent leave --cluster'"),
        ("hold unpin nginx", "'nanny-ops hold remove nginx'"),
        ("web1 patch", "'nanny-ops patch web1'"),
        ("update web1", "'nanny-ops patch web1'"),
        ("upgrade all", "'nanny-ops patch --all'"),
        ("schedule rm demo", "'nanny-ops schedule remove demo'"),
        ("schedule demo pause", "'nanny-ops schedule pause demo'"),
        ("schedule skip demo 2027-01-11", "'nanny-ops window change WINDOW --blackout 2027-01-31'"),
        ("schedule skip demo --on 2027-01-11..2027-01-13", "add a blackout"),
        ("schedule skip demo friday", "--blackout"),
        ("guest reboot web1", "'nanny-ops reboot web1'"),
        ("reboot vm 100", "'nanny-ops reboot GUEST'"),
        ("reboot now 104 --dry-run", "does not take '104'. Write 'nanny-ops reboot "),
        ("reboot 104 now", "does not take 'now'."),
        ("release-upgrade upgrade web1", "'nanny-ops release-upgrade run web1'"),
        ("notification disable x", "'nanny-ops notification change x --disable'"),
        ("updates ls", "'nanny-ops updates list'"),
        ("snapshot web1", "'nanny-ops snapshot list --guest web1'"),
        ("status web1", "'nanny-ops guest show GUEST'"),
        ("guest list running", "does not take 'running'. Write 'nanny-ops guest list'. The options are: "),
        ("cve web1", "'nanny-ops cve list --guest GUEST'"),
        ("hold add curl it breaks", "does not take 'it breaks'"),
        ("hold add curl --reason --guest web1", "does not take 'web1'"),
        ("notification add x --ntfy", "--url-file"),
        ("guest list -o json", "--json"),
        ("update all", "'nanny-ops patch --all'"),
        ("upgrade web1", "'nanny-ops patch web1'"),
        ("guest upgrade web1", "'nanny-ops patch web1'"),
        ("update list", "'nanny-ops updates'"),
        ("patch web1 --reboot", "'--reboot' requires an argument"),
        ("reboot web1 --wait never", "is the default and takes no value; --no-wait"),
        ("node patch pve1 --yes", "--apply"),
        ("guest list --team x", "before the command"),
    ],
)
def test_a_wrong_line_is_refused_with_a_hint(line: str, hint: str) -> None:
    done = CliRunner().invoke(operator.app, line)
    assert done.exit_code == 2
    assert hint in done.stderr


@pytest.mark.parametrize("start", ["notification add x", "notify add x", "notification create x"])
def test_a_hint_does_not_repeat_a_url(start: str) -> None:
    done = CliRunner().invoke(operator.app, f"{start} https://ntfy.example/s3cr3t")
    assert done.exit_code == 2
    assert "s3cr3t" not in done.output


@pytest.mark.parametrize(
    "line", ["-h", "help", "version", "hold -h", "patch web1 -h", "help hold add", "node patch -h"]
)
def test_the_usual_requests_for_help_and_version_work(line: str) -> None:
    assert CliRunner().invoke(operator.app, line).exit_code == 0


def test_each_yes_has_its_short_form() -> None:
    options = [param.opts for command in ALL.values() for param in command.params if "--yes" in param.opts]
    assert {tuple(names) for names in options} == {("--yes", "-y")}


def test_the_commands_that_other_words_lead_to_exist() -> None:
    beginnings = {words[:length] for words in ALL for length in (1, 2)}
    assert set(vocabulary.COMMANDS.values()) <= beginnings
    assert set(vocabulary.NOUNS.values()) <= beginnings


def test_yes_is_ignored_where_nothing_is_asked_but_not_as_a_value(run: Run) -> None:
    assert answer(run, "hold add nginx --yes --reason -y")["reason"] == "-y"


@pytest.mark.parametrize(
    ("made", "line", "name"),
    [
        ("hold add demo-shop --reason r", "hold remove demo-shp", "demo-shop"),
        ("window add night --cron @yearly --duration 3h", "window show nihgt", "night"),
        ("patch web1 --approvers 1 --yes --no-wait", "rollout show wbe1", "web1"),
    ],
)
def test_a_misspelt_name_gets_the_right_one(run: Run, made: str, line: str, name: str) -> None:
    run(made)
    with pytest.raises(NotFound, match=f"Did you mean '{name}'"):
        run(line)
