"""Load trusted certificates from a CA file saved on Linux or Windows."""

import errno
import ssl
from pathlib import Path

from nanny_ops.protocol.text import text_file

#: Bytes of a CA file; that of a whole system has about 200 KiB.
MAX_SIZE = 8 * 2**20


def make_context(ca_file: str = "") -> ssl.SSLContext:
    """Return a client context that trusts only the file's CAs, or the system's if no file is given.

    Raises OSError, including ssl.SSLError for a file without certificates.
    """
    content = text_file.read_bytes(Path(ca_file), MAX_SIZE) if ca_file else b""
    try:
        readable = text_file.pem(content)
    except ValueError as error:
        raise OSError(errno.EILSEQ, str(error)) from None
    if readable == content:
        return ssl.create_default_context(cafile=ca_file or None)
    return ssl.create_default_context(cadata=readable.decode("ascii", "ignore"))  # never empty: that is the system's
