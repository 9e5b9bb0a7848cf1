"""An empty option, as from an unset variable, does not widen what a command applies to."""

import shlex
from unittest.mock import Mock

import pytest
from typer.testing import CliRunner

from nanny_ops.cli.operator import main
from nanny_ops.cli.operator.support import credential
from nanny_ops.errors import SettingsError

pytestmark = pytest.mark.safeguard


@pytest.mark.parametrize("empty", ["", " ", ","])
@pytest.mark.parametrize(
    "line",
    [
        *(f"snapshot prune --keep 0 --{option}" for option in ("guest", "agent", "cluster")),
        *(f"hold add openssl --reason test --{option}" for option in ("guest", "host", "tag")),
        *(f"patch now --yes --os debian --{option}" for option in ("guest", "tag", "pool", "node", "cluster")),
        "hold remove openssl --guest",
        "cve accept CVE-2099-0001 --reason test --guest",
        "token add --name test --agent",
        "window change night --tag web --guest",
        "schedule change weekly --tag web --os",
    ],
)
def test_an_empty_selection_is_refused_before_any_request(
    monkeypatch: pytest.MonkeyPatch, line: str, empty: str
) -> None:
    monkeypatch.setattr(credential, "Client", client := Mock())
    words = shlex.split(line)
    refusal = CliRunner().invoke(main.app, [*words, empty]).exception
    assert isinstance(refusal, SettingsError)
    assert refusal.message.startswith(f"{words[-1]} is empty")
    client.assert_not_called()
