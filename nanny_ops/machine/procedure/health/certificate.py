"""The names and the end of a server's certificate, and whether another one is worse."""

import re
import ssl
from dataclasses import dataclass
from datetime import UTC, datetime
from fnmatch import fnmatchcase

from nanny_ops.errors import MachineError
from nanny_ops.machine.run import run

#: Names that are kept of a certificate.
MAX_NAMES = 50
_READ = ("openssl", "x509", "-noout", "-enddate", "-subject", "-nameopt", "multiline", "-ext", "subjectAltName")


@dataclass(frozen=True)
class Certificate:
    """The names of a certificate, and its end in seconds since 1970."""

    names: list[str]
    ends: int


def read(pem: str) -> Certificate | None:
    """Return what the node's OpenSSL reads in a certificate; None if it reads none. Raises ProgramMissing."""
    result = run(_READ, stdin=pem.encode(), timeout=20, env={"PATH": "/usr/bin:/bin"})
    if result.timed_out:
        raise MachineError("OpenSSL took too long to read a certificate.")
    text = result.stdout.decode("utf-8", "replace")
    end = re.search(r"(?m)^notAfter=(\w{3} +\d+ [\d:]{8} \d{4} GMT)$", text)
    if end is None:
        return None
    names = [*re.findall(r"commonName +=\s(.+)", text), *re.findall(r"DNS:([^,\s]+)", text)]
    names = list(dict.fromkeys(name.lower()[:255] for name in names))
    return Certificate(names[:MAX_NAMES], ssl.cert_time_to_seconds(end[1]))


def worsening(old: Certificate, new: Certificate, server_name: str, now: float) -> str:
    """Return how a server's certificate has become worse; a renewal is no change, and neither is the old one's end."""
    if new.ends < now <= old.ends:
        return f"now has a certificate that expired on {datetime.fromtimestamp(new.ends, UTC):%Y-%m-%d}"
    has_lost_site = _covers(old, server_name) and not _covers(new, server_name)
    # Some servers make up a certificate at each start, of which only the common name stays.
    has_lost_all = bool(old.names) and not any(_covers(new, name) for name in old.names)
    if has_lost_site or has_lost_all:
        was = server_name if has_lost_site else old.names[0]
        return f"had a certificate for {was}, and now has one for {', '.join(new.names[:3]) or 'no name'}"
    return ""


def _covers(certificate: Certificate, name: str) -> bool:
    return bool(name) and any(name == own or fnmatchcase(name.lower(), own) for own in certificate.names)
