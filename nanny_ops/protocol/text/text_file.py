"""Read text files in UTF-8, with or without a byte-order mark, and with any line ends.

Errors are ValueErrors that name the line and what to do; the caller adds the file name.
"""

import base64
import codecs
import errno
import re
from pathlib import Path

from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.text import units

#: Bytes of a file of settings, of a policy or of a secret.
MAX_SIZE = 2**20
QUOTES = "\"'"
PEM = b"-----BEGIN "
#: Beginning of a certificate in DER: a long sequence within another one, which keys do not have.
DER_CERTIFICATE = re.compile(rb"\x30\x82..\x30[\x81\x82]", re.DOTALL)


def read_bytes(path: Path, limit: int = MAX_SIZE) -> bytes:
    """Return a file's bytes. Raises OSError, also for more than ``limit`` bytes."""
    with path.open("rb") as file:
        content = file.read(limit + 1)  # a pipe or a device does not tell its size
    if len(content) > limit:
        raise OSError(errno.EFBIG, f"it is larger than the limit of {units.size(limit)}; check the name, or shorten it")
    return content


def check_mark(content: bytes) -> None:
    """Raise ValueError if a file begins with the byte-order mark of another encoding than UTF-8."""
    if content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE, codecs.BOM_UTF32_BE)):
        encoding = "UTF-32" if content.startswith((codecs.BOM_UTF32_LE, codecs.BOM_UTF32_BE)) else "UTF-16"
        raise ValueError(f"the text is in {encoding}, which is not supported; save it as UTF-8")


def decode(content: bytes) -> str:
    r"""Decode a text in UTF-8; lines end with ``\n``. Raises ValueError for other encodings."""
    check_mark(content)
    try:
        text = content.decode()
    except UnicodeDecodeError as error:
        line = content.count(b"\n", 0, error.start) + 1
        raise ValueError(f"line {line} is not UTF-8; save the file as UTF-8") from None
    if "\0" in text:
        line = text[: text.index("\0")].count("\n") + 1
        raise ValueError(f"line {line} has a NUL character, as UTF-16 without a byte-order mark has; save it as UTF-8")
    return plain(text)


def plain(text: str) -> str:
    r"""Return a text without a byte-order mark, its lines ended with ``\n``; a ``\r`` inside a line stays."""
    text = text.removeprefix("\ufeff")
    return text.replace("\r\n", "\n") if "\n" in text else text.replace("\r", "\n")


def value(content: bytes) -> str:
    """Return the single value in a file, such as a token, without surrounding blanks and quotes.

    Raises ValueError if the file has more than one line.
    """
    text = decode(content).strip()
    if "\n" in text:
        raise ValueError(f"it has {text.count(chr(10)) + 1} lines; keep only the one with the value")
    quoted = len(text) > 1 and text[0] in QUOTES and text[0] == text[-1]
    return text[1:-1].strip() if quoted else text


def pem(content: bytes) -> bytes:
    """Return keys and certificates as OpenSSL and OpenSSH expect them: no byte-order mark, and a newline at the end.

    Certificates in DER, the default when Windows exports them, are converted to PEM; other content stays unchanged.
    Raises ValueError for UTF-16 and UTF-32.
    """
    check_mark(content)
    if DER_CERTIFICATE.match(content):
        return PEM + b"CERTIFICATE-----\n" + base64.encodebytes(content) + b"-----END CERTIFICATE-----\n"
    try:
        text = decode(content)
    except ValueError:  # in a comment, or no PEM at all
        return content
    lines = [line.strip() for line in text.strip().split("\n")]
    return "\n".join([*lines, ""]).encode() if PEM.decode() in text else content


def decode_ical(content: bytes) -> str:
    """Return the text of a file with its lines unfolded. Raises ValidationFailed."""
    try:
        # Lines are folded after 75 bytes, which may be inside a character (RFC 5545, section 3.1).
        return decode(re.sub(rb"\r?\n[ \t]", b"", content))
    except ValueError as error:
        raise ValidationFailed(f"{error}.") from None
