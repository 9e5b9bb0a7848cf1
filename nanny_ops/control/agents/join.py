"""The join command, and the script and packages that it fetches."""

import hashlib
import re
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from urllib.parse import urlsplit

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.serialization import Encoding

from nanny_ops.control.accounts import tokens
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Tx
from nanny_ops.control.settings import Settings, is_loopback
from nanny_ops.errors import Conflict
from nanny_ops.protocol.agents import join_script
from nanny_ops.protocol.agents.join import JoinLine, JoinRequest
from nanny_ops.protocol.agents.join_script import Address
from nanny_ops.protocol.text import text_file
from nanny_ops.protocol.text.clock import stamp
from nanny_ops.protocol.token import EnrollmentTokenRequest

#: Seconds for which a line works, and the machines that may register with it.
LIFETIME, MAX_MACHINES = 3600, 64
_PACKAGE = re.compile(r"nanny-agent_[^_]+_([a-z0-9]+)\.deb")


@dataclass(frozen=True)
class Script:
    """The script that a line fetches from ``address``."""

    text: str
    address: Address


def packages(settings: Settings) -> dict[str, Path]:
    """Return the package that was added last for each architecture. Raises Conflict if there is none."""
    try:
        added = sorted(settings.package_dir.glob("*.deb"), key=lambda path: (path.stat().st_mtime, path.name))
    except OSError as error:
        raise _unreadable(error) from error
    found = {match[1]: path for path in added if (match := _PACKAGE.fullmatch(path.name))}
    if not found:
        raise Conflict(
            "The control plane has no package of the agent to hand out. Run its installer again, or copy the file "
            f"that './run package' builds into {settings.package_dir} (package_dir)."
        )
    return found


def make_script(settings: Settings, url: str) -> Script:
    """Return the script for a control plane with this address; this reads files. Raises Conflict."""
    _require_usable(url)
    try:
        digests = {name: hashlib.sha256(path.read_bytes()).hexdigest() for name, path in packages(settings).items()}
        authority = _authority(settings) if url.startswith("https:") else ""
    except OSError as error:
        raise _unreadable(error) from error
    address = Address(url, authority)
    return Script(join_script.script(address, digests), address)


def add_line(tx: Tx, person: Person, request: JoinRequest, script: Script, now: datetime) -> JoinLine:
    """Create an enrollment token and return the line that holds it. Raises Forbidden, ValidationFailed."""
    wanted = EnrollmentTokenRequest(
        name="join line", max_uses=MAX_MACHINES, expires_in=LIFETIME, team_id=request.team_id
    )
    token, secret = tokens.add_enrollment(tx, person, wanted, now)
    options = (["--allow", request.allow] if request.allow else []) + (["--cluster"] if request.cluster else [])
    return JoinLine(
        line=join_script.line(script.address, script.text, secret, options),
        token_id=token.id,
        expires_at=stamp(token.expires_at),
        token=secret,
        url=script.address.url,
        authority=script.address.authority,
    )


def _require_usable(url: str) -> None:
    parts = urlsplit(url)
    host = parts.hostname or ""
    if host in {"", "0.0.0.0", "::"} or (parts.scheme != "https" and not is_loopback(host)):  # noqa: S104
        raise Conflict(f"Agents cannot use {url}; set public_url to the https address by which nodes reach it.")


def _authority(settings: Settings) -> str:
    """Return the self-signed certificate that ends the control plane's chain; empty if a node is shown no such one."""
    if settings.tls_cert is None or settings.behind_proxy or settings.trusted_proxies:
        return ""
    try:
        last = x509.load_pem_x509_certificates(text_file.pem(settings.tls_cert.read_bytes()))[-1]
    except ValueError as error:
        raise Conflict(f"The certificate in {settings.tls_cert} cannot be read: {error}") from error
    if last.issuer != last.subject:
        # 'certificate make' of 0.1.0 has left its CA out of the chain.
        with suppress(OSError, ValueError, TypeError, InvalidSignature):
            beside = x509.load_pem_x509_certificate(settings.tls_cert.with_name("ca.pem").read_bytes())
            last.verify_directly_issued_by(beside)
            last = beside
    return last.public_bytes(Encoding.PEM).decode() if last.issuer == last.subject else ""


def _unreadable(error: OSError) -> Conflict:
    return Conflict(f"The control plane cannot read {error.filename}: {error.strerror}. Let its user read that file.")
