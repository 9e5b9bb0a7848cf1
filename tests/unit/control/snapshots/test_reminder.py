"""Discarded data gets an expiry only after its reminder has arrived."""

from dataclasses import replace
from datetime import timedelta

import pytest

from nanny_ops.control.snapshots import reminder
from nanny_ops.control.snapshots.need import Need
from nanny_ops.protocol.kept_state import NOTICE
from tests.unit.control.fleet.store.test_snapshot_store import ROW
from tests.unit.protocol.test_downgrade import NOW

pytestmark = pytest.mark.safeguard
DUE = Need("discarded", "", limit="The storage is nearly full.")
LATELY, LONG_AGO = NOW - reminder.RESEND, NOW - reminder.RESEND - timedelta(seconds=1)


@pytest.mark.parametrize(
    ("need", "stored", "delivered", "is_sent", "expected"),
    [
        pytest.param(replace(DUE, limit=""), (LATELY, None), True, False, (None, None), id="limit has ended"),
        pytest.param(DUE, (None, NOW), True, True, (NOW, None), id="first reminder ends an old expiry"),
        pytest.param(DUE, (LATELY, None), False, False, (LATELY, None), id="on its way"),
        pytest.param(DUE, (LATELY, None), True, False, (LATELY, NOW + NOTICE), id="delivered"),
        pytest.param(DUE, (LONG_AGO, None), True, True, (NOW, None), id="too old to count"),
        pytest.param(replace(DUE, until=NOW), (LONG_AGO, NOW), True, False, (LONG_AGO, NOW), id="notice is running"),
    ],
)
def test_the_notice_begins_once_and_only_with_the_delivery_to_the_own_team(
    monkeypatch: pytest.MonkeyPatch, need: Need, stored: tuple, delivered: bool, is_sent: bool, expected: tuple
) -> None:
    sent, row = [], replace(ROW, reminded_at=stored[0], expires_at=stored[1])
    monkeypatch.setattr(reminder, "_send", lambda *arguments: sent.append(arguments))
    after = reminder.advance(None, row, need, lambda _tx, *asked: delivered and asked == (row.team_id, stored[0]), NOW)
    assert (bool(sent), (after.reminded_at, after.expires_at)) == (is_sent, expected)
