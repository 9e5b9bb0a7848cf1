"""The control plane's own authority and what it signs, believed by TLS as agents use it."""

import ssl
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from nanny_ops.control.admin.certificate import (
    Pair,
    describe,
    get_renewal_reason,
    issue,
    make_authority,
    matches,
    names_of,
)
from nanny_ops.errors import SettingsError, ValidationFailed
from tests.support.saved_file import SAVES

NOW = datetime.now(UTC)
NAMES = ("ops.example.com", "192.0.2.7", "2001:db8::7")


def shake_hands(authority: bytes, chain: Path, name: str) -> None:
    """Run both sides of a handshake in memory."""
    here, there = ssl.MemoryBIO(), ssl.MemoryBIO()
    server_side = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server_side.load_cert_chain(chain)
    client_side = ssl.create_default_context(cadata=authority.decode())
    client_side.verify_flags |= ssl.VERIFY_X509_STRICT
    client = client_side.wrap_bio(there, here, server_hostname=name)
    server = server_side.wrap_bio(here, there, server_side=True)
    for _ in range(4):
        for side in (client, server):
            try:
                side.do_handshake()
            except ssl.SSLWantReadError:
                continue


@pytest.mark.parametrize("name", NAMES)
def test_issued_certificate_verifies_against_its_ca_for_each_name(tmp_path: Path, name: str) -> None:
    authority = make_authority(NOW)
    made = issue(authority, NAMES, NOW)
    chain = tmp_path / "chain.pem"
    chain.write_bytes(made.key + made.certificate)
    shake_hands(authority.certificate, chain, name)
    with pytest.raises(ssl.SSLCertVerificationError, match="match"):
        shake_hands(authority.certificate, chain, "192.0.2.8")
    with pytest.raises(ssl.SSLCertVerificationError, match=r"unable to get|self-signed|verify failed"):
        shake_hands(make_authority(NOW).certificate, chain, name)
    assert names_of(made.certificate) == list(NAMES)
    assert matches(made)


def test_certificate_is_renewed_near_expiry_or_when_its_inputs_change() -> None:
    authority, other = make_authority(NOW), make_authority(NOW)
    made = issue(authority, NAMES, NOW)

    def wrong(by: bytes, names: tuple[str, ...], days: int) -> str:
        return get_renewal_reason(by, made.certificate, names, NOW + timedelta(days=days))

    assert wrong(authority.certificate, tuple(reversed(NAMES)), 360) == ""
    assert wrong(authority.certificate, NAMES, 380).startswith("it expires on")
    assert wrong(authority.certificate, NAMES[:2], 0) == "it is for other names"
    assert wrong(other.certificate, NAMES, 0) == "it was signed by another CA"


@pytest.mark.parametrize("names", [(), ("",), ("two words",), ("https://ops.example.com",)])
def test_issue_rejects_invalid_host_names(names: tuple[str, ...]) -> None:
    with pytest.raises(ValidationFailed):
        issue(make_authority(NOW), names, NOW)


def test_a_pair_that_windows_has_saved_is_read() -> None:
    made = issue(make_authority(NOW), ["ops.example.com"], NOW)
    saved = Pair(*(SAVES["notepad"](one.decode()) for one in (made.certificate, made.key)))
    assert matches(saved)
    assert describe(saved.certificate) == describe(made.certificate)


def test_names_of_rejects_an_invalid_certificate() -> None:
    with pytest.raises(SettingsError, match="Cannot read"):
        names_of(b"nothing")
