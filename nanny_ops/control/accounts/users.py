"""Accounts: creation, passwords, signing in and out; :mod:`nanny_ops.control.admin.account` changes them."""

import asyncio
import secrets
import uuid
from base64 import b64encode
from datetime import UTC, datetime, timedelta
from typing import Any

from argon2 import PasswordHasher
from argon2.exceptions import InvalidHashError, VerifyMismatchError
from argon2.low_level import ARGON2_VERSION

from nanny_ops.control.accounts import audit
from nanny_ops.control.accounts.keyring import SESSION_LIFE, Claims
from nanny_ops.control.accounts.store import team_store, user_store
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.errors import Conflict, LoginFailed, ValidationFailed

MIN_PASSWORD_LENGTH = 10
ROLES = ("viewer", "operator", "admin")
_hasher = PasswordHasher()
#: Hash that is checked if an account does not exist, so that the response takes as long. It is random, so that no
#: password matches; hashing one would cost each start as much as a check.
_NOBODY = "$argon2id$v={}$m={},t={},p={}${}${}".format(
    ARGON2_VERSION,
    *(_hasher.memory_cost, _hasher.time_cost, _hasher.parallelism),
    *(b64encode(secrets.token_bytes(length)).decode().rstrip("=") for length in (_hasher.salt_len, _hasher.hash_len)),
)


def hash_password(password: str) -> str:
    """Hash with argon2id. Raises ValidationFailed for one that is too short."""
    if len(password) < MIN_PASSWORD_LENGTH:
        raise ValidationFailed(f"The password is too short; use at least {MIN_PASSWORD_LENGTH} characters.")
    return _hasher.hash(password)


def add(
    tx: Tx, email: str, role: str, password_hash: str, now: datetime, *, team_id: str = "", name: str = ""
) -> user_store.User:
    """Create an account; ``admin`` without a team is admin of the installation. Raises ValidationFailed or Conflict."""
    email = email.strip().lower()
    local, at, domain = email.partition("@")
    if not (local and at and domain) or len(email) > 255 or not email.isprintable() or " " in email:
        raise ValidationFailed(f"'{email}' is not an e-mail address.", field="email")
    if role not in ROLES:
        raise ValidationFailed(f"'{role}' is not a role; choose one of {', '.join(ROLES)}.", field="role")
    if user_store.by_email(tx, email) is not None:
        raise Conflict(f"There is an account for {email} already.")
    team_store.ensure_default(tx, now)
    known_as, is_global = printable(name) or local, role == "admin" and not team_id
    user = user_store.User(f"user-{uuid.uuid4()}", email, known_as, password_hash, is_global, False, now, now)
    user_store.add(tx, user)
    team_store.join(tx, user.id, team_id or team_store.DEFAULT, role)
    audit.note(tx, "user.add", user.id, now, team_id, email=email, role=role)
    return user


async def authenticate(database: Database, email: str, password: str, now: datetime) -> user_store.User:
    """Check a password and return its account. Raises LoginFailed, always after the same time.

    This is not yet a sign-in: :func:`nanny_ops.control.accounts.second_factor.sign_in` finishes and logs that.
    """
    user = await database.read(lambda tx: user_store.by_email(tx, email))
    stored = user.password_hash if user is not None else _NOBODY
    matches = await asyncio.to_thread(is_password, stored, password)
    if user is None or not matches or user.disabled:
        # An unknown name may be a password in the wrong field: it is not logged.
        known: dict[str, Any] = {"email": user.email, "disabled": user.disabled} if user is not None else {}
        await database.write(lambda tx: audit.note(tx, "login_failed", user.id if user else "", now, **known))
        raise LoginFailed
    return user


def sign_out(tx: Tx, claims: Claims, now: datetime) -> None:
    """Revoke a signed access token, and with a person's token the whole session."""
    ends = datetime.fromtimestamp(claims.expires, UTC) + (SESSION_LIFE if claims.audience == "user" else timedelta())
    user_store.revoke_token(tx, claims.jti, ends)
    audit.note(tx, "logout", claims.subject, now)


def operates(tx: Tx, user_id: str, team_id: str) -> bool:
    """Return whether an account exists, is enabled, and is at least operator in a team."""
    user = user_store.get(tx, user_id)
    if user is None or user.disabled:
        return False
    return user.is_admin or team_store.roles_of(tx, user.id).get(team_id) in {"operator", "admin"}


def to_response(user: user_store.User) -> dict[str, str]:
    """Return the account as ``/api/auth/me`` shows it."""
    return {
        "id": user.id,
        "email": user.email,
        "name": user.name,
        "created_at": user.created_at.isoformat().replace("+00:00", "Z"),
        "updated_at": user.updated_at.isoformat().replace("+00:00", "Z"),
    }


def printable(name: str) -> str:
    """Strip a name. Raises ValidationFailed for control characters, which could affect terminals."""
    name = name.strip()
    if not name.isprintable():
        raise ValidationFailed("name: use printable characters.", field="name")
    return name


def is_password(stored: str, password: str) -> bool:
    """Check a password against a hash; takes about 50 ms of CPU time."""
    try:
        return _hasher.verify(stored, password)
    except (VerifyMismatchError, InvalidHashError):
        return False
