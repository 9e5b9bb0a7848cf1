"""A new session for root on the control plane's machine, who can read the secret key anyway. No route offers it."""

from dataclasses import dataclass
from datetime import datetime

from nanny_ops.control.accounts import audit, sessions
from nanny_ops.control.accounts.keyring import Keyring
from nanny_ops.control.accounts.store import audit_store, user_store
from nanny_ops.control.db.database import Tx

MAX_USERS = 100_000


@dataclass(frozen=True)
class Former:
    """The session that has ended; ``email`` is empty if it is unknown."""

    user_id: str
    session: str
    email: str


@dataclass(frozen=True)
class Session:
    """An account and its tokens, which have the usual lifetimes."""

    email: str
    token: str
    refresh_token: str


def begin(tx: Tx, keyring: Keyring, former: Former, now: datetime) -> Session | None:
    """Sign root in again; None after a logout, and for an account that was disabled or removed."""
    user = user_store.get(tx, former.user_id) or _after_restore(tx, former)
    if user is None or user.disabled or user_store.is_revoked(tx, former.session):
        return None
    audit.note(tx, "login", user.id, now, email=user.email, method="root")
    tokens = sessions.begin_for_root(keyring, user.id, former.session, now)
    return Session(user.email, tokens["access_token"], tokens["refresh_token"])


def _after_restore(tx: Tx, former: Former) -> user_store.User | None:
    """Replace an account that this database has never had: by that of the same address, or by the first admin."""
    if audit_store.after(tx, audit_store.Filter(teams=None, action="user.remove", object=former.user_id), 0):
        return None
    if same := user_store.by_email(tx, former.email):
        return same
    admins = [user for user in user_store.page(tx, None, MAX_USERS, 0)[0] if user.is_admin and not user.disabled]
    return min(admins, key=lambda user: user.created_at, default=None)
