"""The certificates that the command line trusts: the system's CAs, or one that the user has given or confirmed.

A confirmed CA is stored for each control plane, beside the token, and is kept after signing out.
"""

import hashlib
import json
import socket
import ssl
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from nanny_ops.cli.operator.support import private_file
from nanny_ops.cli.terminal import text_input
from nanny_ops.client.authority import context
from nanny_ops.errors import SettingsError, Unreachable
from nanny_ops.protocol.text import text_file

#: Where a file of authorities is named; ``nanny-ops --ca-file`` sets it.
VARIABLE = "NANNY_CA_FILE"
#: Seconds to connect and to finish the handshake.
DEADLINE = 10.0


@dataclass(frozen=True)
class PresentedCertificate:
    """The certificate that a server presents, and the anchor needed to trust it."""

    #: SHA-256 in hex, as ``nanny-ops certificate show`` prints it.
    sha256: str
    #: The authority that the server sent along, else the certificate itself.
    anchor: str


def find(environ: Mapping[str, str], url: str) -> str:
    """Return the authorities (PEM) for an address: NANNY_CA_FILE, else what was confirmed; empty for the system's.

    Raises SettingsError.
    """
    if named := environ.get(VARIABLE, ""):
        return read(Path(named))
    return str(_kept(environ).get(origin(url), ""))


def read(file: Path) -> str:
    """Return a file of certificates in PEM. Raises SettingsError."""
    try:
        text = text_file.pem(text_input.read_bytes(file)).decode("ascii", "ignore")
    except SettingsError as error:
        raise SettingsError(
            f"The CA file {error.message} "
            "On the control plane it is /etc/nanny-ops/tls/ca.pem; copy it here, or use 'nanny-ops login --trust'."
        ) from error
    except ValueError as error:
        raise SettingsError(f"The CA file {file} cannot be read: {error}.") from error
    if "-----BEGIN CERTIFICATE-----" not in text:
        raise SettingsError(f"The CA file {file} holds no PEM certificate.")
    context(text)
    return text


def remember(environ: Mapping[str, str], url: str, anchors: str) -> None:
    """Keep the authorities of an address. Raises OSError."""
    private_file.write(_file(environ), json.dumps({**_kept(environ), origin(url): anchors}, indent=2))


def origin(url: str) -> str:
    """Return scheme, host and port of an address."""
    parts = urlsplit(url)
    return f"{parts.scheme}://{parts.hostname}:{parts.port or (443 if parts.scheme == 'https' else 80)}"


def fetch_certificate(url: str) -> PresentedCertificate:
    """Return the certificate of the server at an https address, without verifying it. Raises Unreachable."""
    parts = urlsplit(url)
    unverified = ssl.create_default_context()
    unverified.check_hostname, unverified.verify_mode = False, ssl.CERT_NONE
    host = parts.hostname or ""
    try:
        with (
            socket.create_connection((host, parts.port or 443), timeout=DEADLINE) as plain,
            unverified.wrap_socket(plain, server_hostname=host) as secured,
        ):
            own = secured.getpeercert(binary_form=True) or b""
            authority = _authority(secured)
    except (OSError, ValueError) as error:
        raise Unreachable(f"{url} shows no certificate: {error}.") from error
    return PresentedCertificate(hashlib.sha256(own).hexdigest(), ssl.DER_cert_to_PEM_cert(authority or own))


def _authority(secured: ssl.SSLSocket) -> bytes:
    """Return the last certificate of the chain if the server has sent more than its own.

    The handshake proves that all of them come from the holder of the first one's key.
    """
    sent: Any = getattr(secured, "get_unverified_chain", None)  # since Python 3.13
    if sent is not None:
        chain = list(sent())
    else:
        inner: Any = getattr(secured, "_sslobj", None)
        found = inner.get_unverified_chain() if hasattr(inner, "get_unverified_chain") else None
        chain = [ssl.PEM_cert_to_DER_cert(certificate.public_bytes()) for certificate in found or ()]
    return chain[-1] if len(chain) > 1 else b""


def _file(environ: Mapping[str, str]) -> Path:
    return private_file.folder(environ) / "authorities.json"


def _kept(environ: Mapping[str, str]) -> dict[str, Any]:
    path = _file(environ)
    try:
        found = json.loads(text_file.decode(text_file.read_bytes(path)))
    except FileNotFoundError:
        return {}
    except (OSError, ValueError) as error:
        raise SettingsError(f"{path} cannot be read ({error}); remove it and run 'nanny-ops login --trust'.") from error
    return found if isinstance(found, dict) else {}
