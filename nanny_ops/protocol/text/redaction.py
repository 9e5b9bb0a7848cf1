"""Mask secrets in the output of scripts: each byte becomes a star, so that offsets stay valid.

Recognised are passwords in URLs, values after keywords such as ``password=`` and ``token:``, Authorization headers, and
API tokens of Proxmox VE and nanny-ops. Other secrets are not masked.
"""

import re
from collections.abc import Iterable

# What follows a keyword; the arrow and the comma are PHP's, as in define('DB_PASSWORD', 'x').
_BEHIND = rb"""(?:["']?\s{0,4}=>?\s{0,4}["']?|'\s{0,4},\s{0,4}'|["']?\s{0,4}:\s{1,4}["']?|["']\s{0,4}:\s{0,4}["'])"""
# Each alternative starts with a literal letter, so that the search skips all other positions.
_NAMED = (
    rb"(?:passwords?|passwd(?<!/etc/passwd)|passphrase|secrets?|tokens?(?<!pveapitoken)"
    rb"|api[_-]?keys?|access[_-]?keys?)"
)
#: For each kind of secret: a substring that the text must contain, whether to match in lower case, and the pattern,
#: whose first group is kept and whose second is the secret. Ignoring case takes four times as long as a lower-case
#: copy.
SIGNS = (
    (b"://", False, re.compile(rb"(://[^\s/:@]{0,255}:)([^\s/@]{1,255})(?=@)")),
    (
        b"authorization",
        True,
        re.compile(rb"(authorization(?<!\wauthorization)\s{0,4}[:=]\s{0,4}(?:bearer|basic)\s{1,4})(\S{1,4096})"),
    ),
    (b"PVEAPIToken=", False, re.compile(rb"(PVEAPIToken=[^\s=]{1,255}=)(\S{1,255})")),
    (b"nsk_", False, re.compile(rb"()(nsk_(?<!\wnsk_)[A-Za-z0-9_-]{16,512})")),
    (b"nop_", False, re.compile(rb"()(nop_(?<!\wnop_)[A-Za-z0-9_-]{16,512})")),
    (b"", True, re.compile(rb"(" + _NAMED + _BEHIND + rb""")([^\s"',;&]{1,512})""")),
)
#: Bytes of an unfinished line that are searched together with the next chunk.
MAX_LINE = 4096


def masked(text: bytes) -> bytes:
    """Replace everything that looks like a secret by stars; the length stays the same."""
    lower = text.lower()
    for mark, in_lower, sign in SIGNS:
        searched = lower if in_lower else text
        if mark not in searched:
            continue
        if places := [match.span(2) for match in sign.finditer(searched)]:
            text = _hide(text, places)
            lower = text.lower()
    return text


def masked_text(text: str) -> str:
    """Return :func:`masked` of a text."""
    return masked(text.encode()).decode("utf-8", "replace")


def _hide(text: bytes, places: Iterable[tuple[int, int]]) -> bytes:
    hidden = bytearray(text)
    for start, end in places:
        hidden[start:end] = b"*" * (end - start)
    return bytes(hidden)


def masked_end(text: bytes, size: int) -> bytes:
    """Return the last ``size`` bytes, masked with the preceding text as context."""
    return masked(text[-size - MAX_LINE :])[-size:]


class Redactor:
    """Mask a text that arrives in pieces; at most one line is held back until it is complete."""

    def __init__(self) -> None:
        """Start without any text."""
        self._held = b""

    def feed(self, chunk: bytes) -> bytes:
        """Add a piece and return the text that is complete."""
        text = self._held + chunk
        cut = text.rfind(b"\n") + 1 or max(0, len(text) - MAX_LINE)
        if len(text) - cut > MAX_LINE:
            cut = len(text) - MAX_LINE
        self._held = text[cut:]
        return masked(text[:cut])

    def flush(self) -> bytes:
        """Return the rest."""
        held, self._held = self._held, b""
        return masked(held)
