"""Ed25519 signatures of scripts, signing keys, and endorsements of new keys by trusted ones.

The signed text names its purpose, so that a signature is not valid for another one. Keys and signatures are sent as
standard base64; the ID of a key are the first 32 hex digits of its SHA-256.
"""

import base64
import binascii
import hashlib
import re
from dataclasses import dataclass, field
from typing import Annotated, ClassVar, Literal

from annotated_types import MaxLen, MinLen

from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.answer import BUILT_ON_USE

ALGORITHM = "ed25519"
#: Bytes of a public key and of a signature.
KEY_SIZE, SIGNATURE_SIZE = 32, 64
#: Maximum number of keys of a team, with retired ones; an agent stores as many.
MAX_KEYS = 64
_SCRIPT, _KEY = "nanny-ops script v1", "nanny-ops signing key v1"
_RELEASE = "nanny-ops agent release v1"
_SCRIPT_ID, _SHA256 = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,127}"), re.compile(r"[0-9a-f]{64}")

#: Whether the private key is on the control plane or kept elsewhere.
Origin = Literal["control-plane", "offline"]
KeyId = Annotated[str, MinLen(1), MaxLen(64)]
KeyText = Annotated[str, MinLen(44), MaxLen(44)]
SignatureText = Annotated[str, MinLen(88), MaxLen(88)]


@dataclass(frozen=True, kw_only=True)
class Endorsement:
    """The endorsement of a key by another one; the signature covers :func:`key_message`."""

    key_id: KeyId
    signature: SignatureText


@dataclass(frozen=True, kw_only=True)
class SigningKey:
    """A signing key as it is sent to agents with their tokens."""

    key_id: str
    public_key: str
    origin: Origin
    #: A retired key is never trusted again.
    retired: bool = False
    endorsements: list[Endorsement] = field(default_factory=list)


@dataclass(frozen=True, kw_only=True)
class ScriptSignature:
    """The signature of a script by a key; it covers :func:`script_message`."""

    key_id: KeyId
    signature: SignatureText
    algorithm: Literal["ed25519"] = "ed25519"


@dataclass(frozen=True, kw_only=True)
class ScriptSignatures:
    """The response to ``GET /api/patches/{script_id}/signature``: the control plane's signature and all others."""

    __pydantic_config__: ClassVar[dict[str, bool]] = BUILT_ON_USE

    algorithm: str
    key_id: str
    signature: str
    signatures: list[ScriptSignature]


@dataclass(frozen=True, kw_only=True)
class SigningKeyUpload:
    """A public key to add, whose private key is kept elsewhere."""

    public_key: KeyText
    name: Annotated[str, MinLen(1), MaxLen(255)]
    #: Name or ID; empty means the only team in which you are admin.
    team_id: Annotated[str, MaxLen(64)] = ""


@dataclass(frozen=True, kw_only=True)
class SigningKeyEntry:
    """A signing key."""

    key_id: str
    public_key: str
    name: str
    origin: Origin
    added_at: str
    added_by: str | None
    retired_at: str | None
    #: IDs of the keys that endorse it.
    endorsed_by: list[str]


def decode(text: str, size: int, subject: str) -> bytes:
    """Decode canonical base64 of exactly ``size`` bytes. Raises ValidationFailed, which names ``subject``."""
    try:
        raw = base64.b64decode(text, validate=True)
    except (binascii.Error, ValueError):
        raw = b""
    if len(raw) != size or encode(raw) != text:
        raise ValidationFailed(f"{subject}: not {size} bytes in base64.", field=subject)
    return raw


def encode(raw: bytes) -> str:
    """Encode bytes as base64."""
    return base64.b64encode(raw).decode()


def key_id(public_key: bytes) -> str:
    """Return the ID of a public key of 32 bytes."""
    return hashlib.sha256(public_key).hexdigest()[:32]


def script_message(script_id: str, sha256: str) -> bytes:
    """Return the text to sign for a script: its ID and SHA-256. Raises ValidationFailed if either is invalid."""
    if not _SCRIPT_ID.fullmatch(script_id) or not _SHA256.fullmatch(sha256):
        raise ValidationFailed("The script's ID or SHA-256 is invalid.", field="script_id")
    return f"{_SCRIPT}\n{script_id}\n{sha256}\n".encode()


def release_message(release_id: str, sha256: str) -> bytes:
    """Return the text to sign for a release of the agent: its ID and SHA-256. Raises ValidationFailed."""
    if not _SCRIPT_ID.fullmatch(release_id) or not _SHA256.fullmatch(sha256):
        raise ValidationFailed("The release's ID or SHA-256 is invalid.", field="release_id")
    return f"{_RELEASE}\n{release_id}\n{sha256}\n".encode()


def key_message(public_key: bytes, origin: Origin) -> bytes:
    """Return the text that a trusted key signs to endorse another one: that key and its origin."""
    return f"{_KEY}\n{origin}\n{encode(public_key)}\n".encode()
