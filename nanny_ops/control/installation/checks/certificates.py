"""The certificate that the control plane serves, and its CA. No agent connects once either has expired."""

from collections.abc import Iterator
from datetime import datetime, timedelta
from functools import cache
from pathlib import Path

from cryptography import x509

from nanny_ops.control.installation.problem import Problem
from nanny_ops.control.settings import Settings
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.text import text_file

#: Our timer and ACME clients renew earlier, so a renewal has failed by then. A new CA has to reach every node.
NOTICE, AUTHORITY_NOTICE = timedelta(days=21), timedelta(days=180)
RESTART = "'systemctl restart nanny-ops'"


def find(settings: Settings, now: datetime) -> Iterator[Problem]:
    """Yield the certificates that expire soon, or have."""
    file = settings.tls_cert
    if file is None or not (chain := served_chain(file)):
        return
    is_ours = len(chain) > 1 and chain[1:] == _read(file.with_name("ca.pem"))
    make = f"'nanny-ops certificate make --directory {file.parent} --restart nanny-ops'"
    if is_ours and _is_due(chain[1], AUTHORITY_NOTICE, now):
        renew = Advice.of(
            f"On its machine, delete ca.pem and ca-key.pem in {file.parent}, and run {make}. Then run ",
            Action.JOIN(),
            ", and paste the resulting line on each node.",
        )
        yield _problem("authority_expires", "CA", chain[1], renew, now)
    if _is_due(chain[0], NOTICE, now):
        stored = _read(file)
        if stored and not _is_due(stored[0], NOTICE, now):
            advice = f"{file} is renewed, but is read only at the start. Run {RESTART} on its machine."
        elif is_ours:
            advice = f"Its timer has not renewed it. Run {make} on its machine."
        else:
            advice = f"Renew {file}, and run {RESTART} on its machine."
        yield _problem("certificate_expires", "certificate", chain[0], advice, now)


@cache
def served_chain(file: Path) -> list[x509.Certificate]:
    """Return the certificates of a file as they were at the first call; the server does not read it again either."""
    return _read(file)


def _read(file: Path) -> list[x509.Certificate]:
    try:
        return x509.load_pem_x509_certificates(text_file.pem(file.read_bytes()))
    except (OSError, ValueError):
        return []


def _is_due(certificate: x509.Certificate, notice: timedelta, now: datetime) -> bool:
    """Return whether it expires soon; one that is issued for a few days is due only in its last quarter."""
    end = certificate.not_valid_after_utc
    return end - now < min(notice, (end - certificate.not_valid_before_utc) / 4)


def _problem(code: str, noun: str, certificate: x509.Certificate, advice: str | Advice, now: datetime) -> Problem:
    end = certificate.not_valid_after_utc
    return Problem(
        code=code,
        tone="bad" if end <= now else "warn",
        title=f"The control plane's {noun} {'expired' if end <= now else 'expires'} on {end:%Y-%m-%d}",
        cause="From that day on, no agent can connect.",
        advice=advice,
    )
