"""Certificate and key of ``nanny-ops serve``, as OpenSSL reads them."""

import os
import ssl
from pathlib import Path

import uvicorn

from nanny_ops.cli.text_input import read_bytes
from nanny_ops.errors import SettingsError
from nanny_ops.protocol import text_file


def readable(path: Path | None) -> Path | None:
    """Return a path for OpenSSL: the file itself, or a converted copy in memory if it is not plain PEM.

    Raises SettingsError.
    """
    if path is None:
        return None
    content = read_bytes(path)
    plain = text_file.pem(content)
    if plain == content:
        return path
    descriptor = os.memfd_create(path.name)  # open as long as the process lives
    with os.fdopen(descriptor, "wb", closefd=False) as copy:
        copy.write(plain)
    return Path(f"/proc/self/fd/{descriptor}")


def load(config: uvicorn.Config, certificate: Path | None, key: Path | None) -> uvicorn.Config:
    """Load a server's settings. Raises SettingsError if certificate or key is invalid, or they do not match."""
    try:
        config.load()
    except ssl.SSLError as error:
        reason = f" ({error.reason.replace('_', ' ').lower()})" if error.reason else ""
        raise SettingsError(
            f"{certificate} and {key} are not a certificate and its private key in PEM{reason}."
        ) from error
    return config
