"""A ticket works once, for a minute, and only where it was issued."""

import asyncio
from datetime import datetime, timedelta

import pytest

from nanny_ops.control.accounts import tickets
from nanny_ops.control.accounts.keyring import Keyring
from nanny_ops.control.db.database import Database
from nanny_ops.errors import TokenInvalid


def test_a_ticket_is_redeemed_once(database: Database, now: datetime) -> None:
    keyring = Keyring(b"one")
    issued = tickets.issue(keyring, "user", "token", now)
    for keys, at in ((Keyring(b"two"), now), (keyring, now + timedelta(seconds=61))):
        with pytest.raises(TokenInvalid):
            asyncio.run(tickets.redeem(database, keys, issued, at))
    assert asyncio.run(tickets.redeem(database, keyring, issued, now)) == "token"
    with pytest.raises(TokenInvalid):
        asyncio.run(tickets.redeem(database, keyring, issued + "=", now))
    with pytest.raises(TokenInvalid):
        tickets.read_cookie(keyring, issued, now)
