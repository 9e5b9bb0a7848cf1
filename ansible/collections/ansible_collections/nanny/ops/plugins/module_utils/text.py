# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read text files in UTF-8, with or without a byte-order mark, and with any line ends."""

from __future__ import annotations

import codecs
import re
import ssl
import tempfile
from contextlib import contextmanager

#: Bytes of a token file.
MAX_SIZE = 2**20
#: The start of a certificate in DER, as Windows exports it.
DER = re.compile(rb"\x30\x82..\x30[\x81\x82]", re.DOTALL)


def check_mark(content):
    """Raise ValueError if a file begins with the byte-order mark of another encoding than UTF-8."""
    if content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE, codecs.BOM_UTF32_BE)):
        encoding = "UTF-32" if content.startswith((codecs.BOM_UTF32_LE, codecs.BOM_UTF32_BE)) else "UTF-16"
        raise ValueError("the text is in %s, which is not supported; save it as UTF-8" % encoding)


def decode(content):
    """Decode a file and convert its line endings to LF. Raises ValueError, which names the cause."""
    check_mark(content)
    try:
        return with_lf(content.decode("utf-8"))
    except UnicodeDecodeError as error:
        line = content.count(b"\n", 0, error.start) + 1
        raise ValueError("line %d is not UTF-8; save the file as UTF-8" % line) from None


def read(path):
    """Return the text of a token file. Raises OSError, and ValueError for another encoding or a larger file."""
    with open(path, "rb") as file:
        content = file.read(MAX_SIZE + 1)
    if len(content) > MAX_SIZE:
        raise ValueError("it is larger than the limit of 1 MiB")
    return decode(content)


def with_lf(text):
    """Remove a byte-order mark and convert line endings to LF."""
    text = text[1:] if text.startswith("\ufeff") else text
    return text.replace("\r\n", "\n") if "\n" in text else text.replace("\r", "\n")


def pem(content):
    """Convert certificates and keys to PEM that OpenSSL reads; other content stays. Raises ValueError for UTF-16."""
    check_mark(content)
    if DER.match(content):
        return ssl.DER_cert_to_PEM_cert(content).encode()
    try:
        text = decode(content)
    except ValueError:
        return content
    return text.encode() if "-----BEGIN " in text else content


@contextmanager
def readable(path):
    """Yield the path of a certificate file that OpenSSL can read: the file itself, or a temporary copy."""
    try:
        with open(path, "rb") as file:
            content = file.read()
    except (OSError, TypeError):  # reported by the caller that opens it
        content = b""
    plain = pem(content)
    if plain == content:
        yield path
        return
    with tempfile.NamedTemporaryFile(suffix=".pem") as copy:
        copy.write(plain)
        copy.flush()
        yield copy.name
