"""When ``nanny-ops patch downgrade`` places a task."""

from contextlib import nullcontext
from typing import Any
from unittest.mock import Mock

import pytest
import typer

from nanny_ops.cli.operator.patching import patch_downgrade
from nanny_ops.errors import Conflict, SettingsError

pytestmark = pytest.mark.safeguard
APP = {"packages": ["app"]}


@pytest.mark.parametrize(
    ("options", "reply", "error", "is_placed"),
    [
        (APP, "yes", None, True),
        (APP | {"yes": True}, "no", None, True),
        (APP, "no", typer.Exit, False),
        (APP | {"yes": True}, "refused", Conflict, False),
        (APP | {"yes": True, "dry_run": True}, "yes", None, False),
        (APP | {"as_json": True}, "yes", SettingsError, False),
        (APP | {"run": "true"}, "yes", SettingsError, False),
        ({}, "yes", None, False),
        ({"yes": True}, "yes", SettingsError, False),
        ({"search": True}, "yes", None, True),
        ({"search": True, "ask": True}, "yes", SettingsError, False),
        ({"search": True, "run": ""}, "yes", SettingsError, False),
        ({"search": True, "run": " "}, "yes", SettingsError, False),
        ({"search": True, "run": "true", "probe": ["tcp:80"]}, "yes", SettingsError, False),
    ],
)
def test_only_a_complete_allowed_and_confirmed_downgrade_is_placed(
    monkeypatch: pytest.MonkeyPatch, options: dict[str, Any], reply: str, error: type | None, is_placed: bool
) -> None:
    client = Mock(plan_downgrade=lambda _: Mock(refusal="Too old." if reply == "refused" else ""))
    monkeypatch.setattr(patch_downgrade, "connect", lambda: nullcontext(client))
    monkeypatch.setattr(patch_downgrade, "find_target", lambda *_, **__: Mock(address={}))
    monkeypatch.setattr(patch_downgrade, "printable", str)
    monkeypatch.setattr(patch_downgrade.prompt, "confirm", lambda _: reply == "yes")
    monkeypatch.setattr(patch_downgrade.search_tester, "has_terminal", lambda: False)
    for output in ("_describe", "_show_updates", "_follow", "_finish"):
        monkeypatch.setattr(patch_downgrade, output, Mock(return_value=[]))
    with pytest.raises(error) if error else nullcontext():
        patch_downgrade.downgrade("web", **options)
    placed = [call.args[0] for call in client.place_downgrade.call_args_list]
    assert [(one["allow_vendor"], one["ignore_exclusion"]) for one in placed] == [(False, False)] * is_placed
