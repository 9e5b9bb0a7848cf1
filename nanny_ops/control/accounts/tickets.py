"""Tickets: single-use substitutes for a token in URLs, since EventSource and WebSocket cannot send headers.

A ticket is the encrypted token, so a connection has that token's rights and ends with it. Only its use is stored.
"""

import secrets
from datetime import datetime, timedelta
from typing import Any

from nanny_ops.control.accounts.keyring import Keyring
from nanny_ops.control.accounts.store import user_store
from nanny_ops.control.db.database import Database
from nanny_ops.errors import TokenInvalid

#: Seconds in which a ticket must be used, and for which the browser that used it may reconnect.
LIFETIME, COOKIE_LIFETIME = 60, 24 * 3600
REFUSED = "The ticket is unknown, used or expired; get a new one from POST /api/auth/ticket."


def issue(keyring: Keyring, user_id: str, token: str, now: datetime) -> str:
    """Return a ticket for a user's token."""
    return keyring.encrypt("ticket", {"id": secrets.token_hex(12), "user": user_id, "token": token}, now)


async def redeem(database: Database, keyring: Keyring, ticket: str, now: datetime) -> str:
    """Use up a ticket, for all control planes of the database, and return its token. Raises TokenInvalid."""
    content = _read(keyring, "ticket", ticket, now, LIFETIME)
    kept_until = now + timedelta(hours=1)  # longer than it lives, as clocks of control planes may differ
    if not await database.write(lambda tx: user_store.revoke_token(tx, content["id"], kept_until), durable=False):
        raise TokenInvalid(REFUSED)
    return str(content["token"])


def make_cookie(keyring: Keyring, ticket: str, now: datetime) -> str:
    """Return the cookie for the browser that has just redeemed a ticket."""
    return keyring.encrypt("stream cookie", _read(keyring, "ticket", ticket, now, LIFETIME), now)


def read_cookie(keyring: Keyring, cookie: str, now: datetime, ticket: str = "") -> str:
    """Return the token of such a cookie. Raises TokenInvalid, also if the used ticket is another user's."""
    content = _read(keyring, "stream cookie", cookie, now, COOKIE_LIFETIME)
    if ticket and _read(keyring, "ticket", ticket, now, COOKIE_LIFETIME)["user"] != content["user"]:
        raise TokenInvalid(REFUSED)
    return str(content["token"])


def _read(keyring: Keyring, purpose: str, text: str, now: datetime, lifetime: int) -> dict[str, Any]:
    content = keyring.decrypt(purpose, text, now, lifetime)
    if content is None:
        raise TokenInvalid(REFUSED)
    return content
