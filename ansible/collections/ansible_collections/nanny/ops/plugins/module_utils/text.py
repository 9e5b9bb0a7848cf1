# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decode text files as Linux, Windows and editors save them."""

from __future__ import annotations

import codecs
import re
import ssl
import tempfile
from contextlib import contextmanager

#: Byte-order marks and their encodings; decoding drops the mark.
MARKS = (
    (codecs.BOM_UTF32_LE, "utf-32"),
    (codecs.BOM_UTF32_BE, "utf-32"),
    (codecs.BOM_UTF8, "utf-8-sig"),
    (codecs.BOM_UTF16_LE, "utf-16"),
    (codecs.BOM_UTF16_BE, "utf-16"),
)
#: The start of a certificate in DER, as Windows exports it.
DER = re.compile(rb"\x30\x82..\x30[\x81\x82]", re.DOTALL)


def decode(content):
    """Decode a file and convert its line endings to LF. Raises ValueError, which names the line."""
    encoding = next((name for mark, name in MARKS if content.startswith(mark)), "utf-8")
    try:
        return with_lf(content.decode(encoding))
    except UnicodeDecodeError as error:
        line = error.object.count(b"\n", 0, error.start) + 1
        raise ValueError("line %d is not %s; save the file as UTF-8" % (line, error.encoding.upper())) from None


def with_lf(text):
    """Remove a byte-order mark and convert line endings to LF."""
    text = text[1:] if text.startswith("\ufeff") else text
    return text.replace("\r\n", "\n") if "\n" in text else text.replace("\r", "\n")


def pem(content):
    """Convert certificates and keys to PEM that OpenSSL reads; other content is returned unchanged."""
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
