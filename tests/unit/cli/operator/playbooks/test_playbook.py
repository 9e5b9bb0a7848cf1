"""Before a playbook runs on every host, the hosts are shown and a person says yes."""

import json
from typing import Any

import httpx
import pytest
import typer
from typer.testing import CliRunner

from nanny_ops.cli.operator.playbooks import playbook
from nanny_ops.cli.operator.playbooks.playbook import confirm_all_hosts
from nanny_ops.cli.operator.support.live import playbook_line
from nanny_ops.client import Client
from tests.unit.client.test_playbook import RUN

MANY = [f"pve{number}" for number in range(1, 8)]


def plane(hosts: list[str], asked: list[str]) -> httpx.MockTransport:
    """Return a control plane with these hosts that notes what it is asked."""

    def answer(request: httpx.Request) -> httpx.Response:
        asked.append(request.url.path)
        if request.url.path.endswith("/scope"):
            assert json.loads(request.content)["playbook"] == "facts"
            return httpx.Response(200, json={"hosts": hosts, "excluded": {"web1": "Why."}, "later": 1})
        return httpx.Response(200, json=RUN)

    return httpx.MockTransport(answer)


def ask(hosts: list[str], **how: Any) -> None:
    """Ask as before a run."""
    with Client("http://127.0.0.1:1", "t", transport=plane(hosts, [])) as client:
        confirm_all_hosts(client, {"playbook": "facts"}, **how)


def test_no_confirmation_is_needed_without_hosts() -> None:
    ask([], can_ask=False)


def test_without_a_terminal_the_hosts_are_named(capsys: pytest.CaptureFixture[str]) -> None:
    ask(MANY, can_ask=False)
    assert "may run on 7 hosts: pve1, pve2, pve3, pve4, pve5 and 2 more. --limit" in capsys.readouterr().err


@pytest.mark.parametrize("yes", [True, False])
def test_confirmation_answer_decides_whether_the_playbook_runs(yes: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    asked: list[str] = []
    monkeypatch.setattr(typer, "confirm", lambda text, **_how: asked.append(text) or yes)
    if yes:
        ask(["pve1"], can_ask=True)
    else:
        with pytest.raises(typer.Exit):
            ask(["pve1"], can_ask=True)
    assert asked == ["Without --limit, 'facts' may run on 1 host: pve1. Run it?"]


@pytest.mark.parametrize(
    ("words", "paths"),
    [
        ([], ["/api/playbook-runs/scope", "/api/playbook-runs"]),
        (["--yes"], ["/api/playbook-runs"]),
        (["--limit", "pve1"], ["/api/playbook-runs"]),
    ],
)
def test_the_command_runs_from_cron(words: list[str], paths: list[str], monkeypatch: pytest.MonkeyPatch) -> None:
    asked: list[str] = []
    monkeypatch.setattr(playbook, "connect", lambda: Client("http://127.0.0.1:1", "t", transport=plane(MANY, asked)))
    done = CliRunner().invoke(playbook.app, ["run", "facts", *words])
    assert asked == paths
    assert done.exit_code == 0
    assert bool(done.stderr) == (not words)


def test_excluded_hosts_event_is_printed() -> None:
    assert playbook_line({"kind": "excluded", "message": "1 host was left out"}) == "  1 host was left out"
