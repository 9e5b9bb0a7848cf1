"""Encrypts stored secrets with AES-GCM, under keys that derive from the secret outside the database."""

import hmac
import os

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from nanny_ops.control.db.database import Tx

NONCE = 12


def seal(tx: Tx, purpose: bytes, owner: str, content: bytes) -> bytes:
    """Encrypt content for the row with the id ``owner``; copied to another row it is useless."""
    nonce = os.urandom(NONCE)
    return nonce + _cipher(tx, purpose).encrypt(nonce, content, owner.encode())


def unseal(tx: Tx, purpose: bytes, owner: str, sealed: bytes) -> bytes | None:
    """Return the content; None if it was sealed with another secret, purpose or owner."""
    try:
        return _cipher(tx, purpose).decrypt(sealed[:NONCE], sealed[NONCE:], owner.encode())
    except InvalidTag:
        return None


def _cipher(tx: Tx, purpose: bytes) -> AESGCM:
    return AESGCM(hmac.digest(tx.seal, purpose, "sha256"))
