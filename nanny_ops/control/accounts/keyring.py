"""Signed tokens, derived from one secret, so that the database stores only revocations and generations."""

import fcntl
import hashlib
import hmac
import json
import os
import secrets
from base64 import urlsafe_b64encode
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, Literal

from cryptography.fernet import Fernet, InvalidToken
from joserfc import jwt
from joserfc.errors import JoseError
from joserfc.jwk import OctKey

from nanny_ops.errors import InvalidGrant, SettingsError, TokenExpired, TokenInvalid
from nanny_ops.protocol.agents.enrollment import ACCESS_TOKEN_LIFETIME

ISSUER = "nanny-ops"
Audience = Literal["user", "agent"]
#: Lifetime of a person's session without use, and its maximum lifetime.
SESSION_IDLE, SESSION_LIFE = timedelta(days=14), timedelta(days=90)
#: Minimum length of the secret, against guessing.
MIN_SECRET_LENGTH = 32
SECRET_FILE = "secret.key"  # noqa: S105  its name


@dataclass(frozen=True)
class Claims:
    """Claims of an access token."""

    subject: str
    audience: Audience
    jti: str
    #: Seconds since 1970; not used for opaque tokens.
    expires: int
    issued: float = 0.0


@dataclass(frozen=True)
class SessionClaims:
    """Claims of the refresh token of a person's session; times in seconds since 1970."""

    user_id: str
    #: The ``jti`` of every access token of the session, so that signing out revokes all of them.
    session: str
    began: float
    issued: float


@dataclass(frozen=True)
class RefreshClaims:
    """Claims of an agent's refresh token."""

    family: str
    generation: int


class Keyring:
    """Sign and read tokens. ``key_id`` changes with the secret and is sent as ``kid``."""

    def __init__(self, secret: bytes) -> None:
        """Derive one key per purpose from the secret."""
        self._access = OctKey.import_key(_derive(secret, b"access token"))
        self._refresh = _derive(secret, b"refresh token")
        self._session = OctKey.import_key(_derive(secret, b"session token"))
        self._cipher = _derive(secret, b"encryption")
        #: Signs the head of the audit log.
        self.seal = _derive(secret, b"audit head")
        self.key_id = _derive(secret, b"key id").hex()[:12]

    def access_token(
        self, subject: str, audience: Audience, now: datetime, jti: str = "", lifetime: int = ACCESS_TOKEN_LIFETIME
    ) -> str:
        """Sign an access token that is valid for ``lifetime`` seconds; ``jti`` is random by default."""
        claims = {
            "iss": ISSUER,
            "sub": subject,
            "aud": audience,
            "iat": now.timestamp(),  # finer than a second, as a new password revokes tokens that were issued before it
            "exp": int(now.timestamp()) + lifetime,
            "jti": jti or secrets.token_hex(12),
        }
        return jwt.encode({"alg": "HS256", "kid": self.key_id}, claims, self._access)

    def read_access(self, token: str, now: datetime) -> Claims:
        """Check signature, issuer, audience and age. Raises TokenInvalid or TokenExpired."""
        claims = _decoded(token, self._access, ["user", "agent"])
        expires = int(claims["exp"])
        if expires <= now.timestamp():
            raise TokenExpired
        return Claims(claims["sub"], claims["aud"], claims["jti"], expires, float(claims.get("iat", 0)))

    def session_token(self, user_id: str, session: str, began: float, now: datetime) -> str:
        """Sign the refresh token of a person's session, which has a maximum lifetime, and a shorter one without use."""
        last = datetime.fromtimestamp(began, UTC) + SESSION_LIFE
        claims = {
            "iss": ISSUER,
            "sub": user_id,
            "aud": "session",
            "iat": now.timestamp(),
            "exp": int(min(now + SESSION_IDLE, last).timestamp()),
            "jti": session,
            "began": began,
        }
        return jwt.encode({"alg": "HS256", "kid": self.key_id}, claims, self._session)

    def read_session(self, token: str, now: datetime) -> SessionClaims:
        """Check the refresh token of a person's session. Raises TokenInvalid or TokenExpired."""
        claims = _decoded(token, self._session, ["session"], ["began"])
        if claims["exp"] <= now.timestamp():
            raise TokenExpired("The session has ended; sign in again.")
        return SessionClaims(claims["sub"], claims["jti"], float(claims["began"]), float(claims["iat"]))

    def has_signed_session(self, token: str) -> bool:
        """Check whether this keyring issued the refresh token of a person's session, however long ago."""
        try:
            _decoded(token, self._session, ["session"])
        except TokenInvalid:
            return False
        return True

    def refresh_token(self, family: str, generation: int, salt: str) -> str:
        """Return the token of a family's generation, always the same, so that a lost response can be repeated."""
        return f"nrt_{family}.{generation}.{self._mac(family, generation, salt)}"

    def read_refresh(self, token: str) -> RefreshClaims:
        """Parse a refresh token without verifying it. Raises InvalidGrant."""
        head, _, rest = token.partition("nrt_")
        parts = rest.split(".")
        if head or len(parts) != 3 or not parts[1].isascii() or not parts[1].isdigit() or len(parts[1]) > 9:
            raise InvalidGrant("This is not a refresh token of this control plane.")
        return RefreshClaims(parts[0], int(parts[1]))

    def is_genuine(self, token: str, claims: RefreshClaims, salt: str) -> bool:
        """Check whether this keyring issued the token."""
        return hmac.compare_digest(token.encode(), self.refresh_token(claims.family, claims.generation, salt).encode())

    def encrypt(self, purpose: str, content: dict[str, Any], now: datetime) -> str:
        """Return content as a text for URLs and cookies that its holder can neither read nor change."""
        text = self._fernet(purpose).encrypt_at_time(json.dumps(content).encode(), int(now.timestamp()))
        return text.decode().rstrip("=")

    def decrypt(self, purpose: str, text: str, now: datetime, lifetime: int) -> dict[str, Any] | None:
        """Return the content; None if it is forged, has another purpose or is older than ``lifetime`` seconds."""
        try:
            plain = self._fernet(purpose).decrypt_at_time(text + "=" * (-len(text) % 4), lifetime, int(now.timestamp()))
        except (InvalidToken, ValueError):
            return None
        return dict(json.loads(plain))

    def _fernet(self, purpose: str) -> Fernet:
        return Fernet(urlsafe_b64encode(_derive(self._cipher, purpose.encode())))

    def _mac(self, family: str, generation: int, salt: str) -> str:
        return hmac.new(self._refresh, f"{family}|{generation}|{salt}".encode(), hashlib.sha256).hexdigest()


def _decoded(token: str, key: OctKey, audience: list[str], more: Sequence[str] = ()) -> dict[str, Any]:
    """Verify a token's signature and return its claims; the caller checks its age. Raises TokenInvalid."""
    try:
        claims = jwt.decode(token, key, algorithms=["HS256"]).claims
    except (JoseError, ValueError, TypeError):  # the latter two for a header that is not an object of texts
        raise TokenInvalid from None
    if claims.get("iss") != ISSUER or claims.get("aud") not in audience or {"exp", "sub", "jti", *more} - claims.keys():
        raise TokenInvalid
    return claims


def digest(token: str) -> str:
    """Return the hash under which an opaque token is stored."""
    return hashlib.sha256(token.encode()).hexdigest()


def find_secret(data_dir: Path, given: str) -> bytes:
    """Return the given secret, or the one in the data directory; empty if there is none. Raises SettingsError."""
    if given:
        if len(given) < MIN_SECRET_LENGTH:
            raise SettingsError(f"Setting 'secret_key' is too short; use at least {MIN_SECRET_LENGTH} characters.")
        return given.encode()
    file = data_dir / SECRET_FILE
    return file.read_text(errors="replace").strip().encode() if file.exists() else b""


def load_secret(data_dir: Path, given: str) -> bytes:
    """Return that secret; a file that is missing or empty gets a new one, with mode 0600."""
    if not find_secret(data_dir, given):
        with os.fdopen(os.open(data_dir / SECRET_FILE, os.O_RDWR | os.O_CREAT, 0o600), "r+") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            if not file.read().strip():  # else another process was faster, and its key is used
                os.fchmod(file.fileno(), 0o600)
                file.write(secrets.token_hex(32))
                file.flush()
                os.fsync(file.fileno())
    return find_secret(data_dir, given)


def _derive(secret: bytes, purpose: bytes) -> bytes:
    return hmac.new(secret, purpose, hashlib.sha256).digest()
