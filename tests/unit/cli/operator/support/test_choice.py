"""A value that is no choice is refused with the choices, before anybody is asked."""

import pytest
from typer.testing import CliRunner

from nanny_ops.cli.operator.main import app


@pytest.mark.parametrize(
    ("words", "says"),
    [
        ("guest list --status stoped", "Did you mean 'stopped'?"),
        ("node list --status onlin", "'onlin' is not one of online, offline, unknown."),
        ("patch list --status runing", "Did you mean 'running'?"),
        ("patch list --mode dry", "Did you mean 'dry-run'?"),
        ("investigation list --outcome okay", "Did you mean 'ok'?"),
        ("patch --all --kind lxc,kvm", "'kvm' is not one of host, lxc, qemu."),
        ("snapshot list --state mad", "Did you mean 'made'?"),
        ("updates list --support end", "Did you mean 'ended'?"),
        ("playbook runs --status x", "'x' is not one of pending"),
        ("user add --email a@example.com --role viwer", "Did you mean 'viewer'?"),
    ],
)
def test_invalid_choice_exits_2_with_a_suggestion(words: str, says: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("NANNY_TOKEN", "nobody is asked")
    ended = CliRunner().invoke(app, words.split())
    assert ended.exit_code == 2
    assert says in " ".join(ended.output.replace("\N{BOX DRAWINGS LIGHT VERTICAL}", " ").split())


def test_case_does_not_matter_and_help_names_the_choices() -> None:
    said = CliRunner().invoke(app, ["patch", "list", "--mode", "DRY-RUN", "--help"])
    assert said.exit_code == 0
    assert "dry-run or apply" in said.output
