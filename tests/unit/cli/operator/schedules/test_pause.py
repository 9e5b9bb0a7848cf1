"""``nanny-ops pause`` asks for the end that was typed."""

from contextlib import nullcontext
from datetime import UTC, datetime
from typing import Any
from unittest.mock import Mock

import pytest

from nanny_ops.cli.operator.schedules import pause
from nanny_ops.errors import SettingsError
from nanny_ops.protocol.pause import PauseStatus

pytestmark = pytest.mark.safeguard


@pytest.mark.parametrize(
    ("typed", "ends"),
    [
        ({}, [""]),
        ({"until": "2027-01-07"}, ["2027-01-07"]),
        ({"lifetime": 7200}, ["2027-01-01T02:00:00.000Z"]),
        ({"lifetime": 7200, "until": "2027-01-07"}, []),
    ],
)
def test_a_pause_has_at_most_one_end(monkeypatch: pytest.MonkeyPatch, typed: dict[str, Any], ends: list[str]) -> None:
    status = PauseStatus(paused=False, pauses=[])
    client = Mock(pause_status=lambda: status, pause_changes=Mock(return_value=status))
    monkeypatch.setattr(pause, "connect", lambda: nullcontext(client))
    monkeypatch.setattr(pause, "now", lambda: datetime(2027, 1, 1, tzinfo=UTC))
    with nullcontext() if ends else pytest.raises(SettingsError):
        pause.pause("audit", **typed)
    assert [call.args for call in client.pause_changes.call_args_list] == [("audit", end) for end in ends]
