"""CA files as Linux and Windows save them; one without certificates never means the system's."""

import ssl
from pathlib import Path

import pytest
import trustme

from nanny_ops.machine.system.ca_file import make_context
from tests.support.saved_file import SAVES


@pytest.mark.parametrize("save", [*SAVES, "der"])
def test_a_ca_counts_however_it_was_saved(tmp_path: Path, save: str) -> None:
    text = trustme.CA().cert_pem.bytes().decode()
    raw = ssl.PEM_cert_to_DER_cert(text)
    file = tmp_path / "ca.pem"
    file.write_bytes(raw if save == "der" else SAVES[save](f"# Prüfstelle\n{text}"))
    assert make_context(str(file)).get_ca_certs(binary_form=True) == [raw]


@pytest.mark.parametrize("content", [b"", b"\xef\xbb\xbf", b"\xef\xbb\xbf-----BEGIN CERTIFICATE-----\n"])
def test_a_file_without_certificates_is_refused(tmp_path: Path, content: bytes) -> None:
    file = tmp_path / "ca.pem"
    file.write_bytes(content)
    with pytest.raises(ssl.SSLError):
        make_context(str(file))


def test_a_file_in_utf16_is_refused_with_the_cause(tmp_path: Path) -> None:
    (tmp_path / "ca.pem").write_text(trustme.CA().cert_pem.bytes().decode(), "utf-16")
    with pytest.raises(OSError, match=r"in UTF-16.*save it as UTF-8"):
        make_context(str(tmp_path / "ca.pem"))


def test_without_a_file_the_system_decides() -> None:
    assert make_context().verify_mode == ssl.CERT_REQUIRED
