"""The guests and the dates that the options add to a window."""

from unittest.mock import Mock

import pytest

from nanny_ops.cli.operator.windows import window
from nanny_ops.errors import SettingsError

pytestmark = pytest.mark.safeguard
STORED = {"guest_ids": ["g-0"], "tags": ["old"]}


def test_every_guest_and_tag_is_added_to_the_stored_ones() -> None:
    client = Mock(inventory=lambda *_: [{"id": "g-1", "name": "web"}, {"id": "g-2", "name": "db"}])
    request = window._with_guests(client, STORED, window.Options(guest=["web,db"], tag=["a", "b"]))
    assert request == {"guest_ids": ["g-0", "g-1", "g-2"], "tags": ["old", "a", "b"]}


def test_a_blackout_without_its_last_day_is_refused() -> None:
    assert window._parse_dates("2027-01-01..2027-01-07=audit")["end"] == "2027-01-07"
    with pytest.raises(SettingsError):
        window._parse_dates("2027-01-01..=audit")
