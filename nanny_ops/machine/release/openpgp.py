"""Read just enough of OpenPGP (RFC 9580, version 4) to see which keys apt 3 rejects. Nothing is verified.

Debian 12 has only gpgv, which cannot list a key, and the agent has no library for it.
"""

import base64
import hashlib
import re
from collections.abc import Iterator
from dataclasses import dataclass

_SIGNATURE, _KEY, _SUBKEY = 2, 6, 14
_CREATED, _ISSUER, _ISSUER_FINGERPRINT = 2, 16, 33
#: MD5, SHA-1, RIPEMD-160 and SHA-224.
_WEAK_DIGESTS = (1, 2, 3, 11)
_DSA = 17
#: The kinds of signatures that bind a user ID or a subkey to a key, or that a key makes of itself.
_BINDINGS = (0x10, 0x11, 0x12, 0x13, 0x18, 0x1F)
_ARMOUR = re.compile(rb"-----BEGIN PGP [A-Z ]+-----(.*?)-----END PGP", re.DOTALL)


@dataclass(frozen=True)
class _Signature:
    kind: int
    is_weak: bool
    created: bytes
    issuer: bytes


def issuers(data: bytes) -> set[bytes]:
    """Return the IDs of the keys that have made some signatures. Raises ValueError."""
    signatures = (_signature(body) for tag, body in _packets(data) if tag == _SIGNATURE)
    return {signature.issuer for signature in signatures if signature}


def keys(data: bytes) -> dict[bytes, bool]:
    """Map the ID of each key and subkey to whether its newest binding, or its primary key's, uses a weak digest or DSA.

    Raises ValueError.
    """
    primaries: dict[bytes, bytes] = {}
    bindings: dict[bytes, list[tuple[bytes, bool]]] = {}
    primary = current = b""
    for tag, body in _packets(data):
        if tag in (_KEY, _SUBKEY):
            current = hashlib.sha1(b"\x99" + len(body).to_bytes(4)[2:] + body, usedforsecurity=False).digest()[-8:]
            primary = primaries[current] = current if tag == _KEY else primary
        elif tag == _SIGNATURE and (made := _signature(body)) and made.issuer == primary and made.kind in _BINDINGS:
            bindings.setdefault(current, []).append((made.created, not made.is_weak))
    weak = {key for key, some in bindings.items() if not max(some)[1]}
    return {key: key in weak or owner in weak for key, owner in primaries.items()}


def _packets(data: bytes) -> Iterator[tuple[int, bytes]]:
    if blocks := _ARMOUR.findall(data):
        data = b"".join(_decoded(block) for block in blocks)
    at = 0
    while at < len(data):
        head = data[at]
        if head < 0x80:
            raise ValueError("It is no OpenPGP data.")
        if head & 0x40:
            tag, (length, at) = head & 0x3F, _length(data, at + 1)
        else:
            size = 1 << (head & 3)
            tag, length, at = head >> 2 & 0x0F, int.from_bytes(data[at + 1 : at + 1 + size]), at + 1 + size
        yield tag, data[at : at + length]
        at += length


def _decoded(block: bytes) -> bytes:
    """Decode armour without its headers and its checksum."""
    lines = (line.strip() for line in block.splitlines())
    return base64.b64decode(b"".join(line for line in lines if b":" not in line and not re.fullmatch(b"=.{4}", line)))


def _length(data: bytes, at: int) -> tuple[int, int]:
    """Return a length of one, two or five bytes, and the position after it."""
    head = int.from_bytes(data[at : at + 1])
    if head < 192:
        return head, at + 1
    if head < 255:
        return int.from_bytes(data[at : at + 2]) - (192 << 8) + 192, at + 2
    return int.from_bytes(data[at + 1 : at + 5]), at + 5


def _signature(body: bytes) -> _Signature | None:
    if len(body) < 8 or body[0] != 4:
        return None
    end = 6 + int.from_bytes(body[4:6])
    area = body[6:end] + body[end + 2 : end + 2 + int.from_bytes(body[end : end + 2])]
    fields, at = dict[int, bytes](), 0
    while at < len(area):
        length, at = _length(area, at)
        fields[int.from_bytes(area[at : at + 1]) & 0x7F] = area[at + 1 : at + length]
        at += length
    issuer = fields.get(_ISSUER) or fields.get(_ISSUER_FINGERPRINT, b"")[-8:]
    return _Signature(body[1], body[2] == _DSA or body[3] in _WEAK_DIGESTS, fields.get(_CREATED, b""), issuer)
