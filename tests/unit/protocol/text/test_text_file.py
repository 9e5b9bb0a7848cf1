"""Text is read as UTF-8; the refusal of another encoding names the cause."""

import ssl

import pytest
import trustme

from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.text import text_file
from nanny_ops.protocol.text.text_file import decode_ical
from tests.support.saved_file import SAVES


@pytest.mark.parametrize("save", ["linux", "mark", "windows", "notepad", "old mac"])
def test_decode_handles_each_encoding_and_line_ending(save: str) -> None:
    assert text_file.decode(SAVES[save]("eins\nzwei: Grün\n")) == "eins\nzwei: Grün\n"


def test_a_carriage_return_inside_a_line_stays() -> None:
    assert text_file.decode(b"printf '\r'\nend\r\n") == "printf '\r'\nend\n"


@pytest.mark.parametrize(
    ("content", "said"),
    [
        ("eins\nGrün".encode("cp1252"), "line 2 is not UTF-8; save the file as UTF-8"),
        ("eins\nzwei".encode("utf-16-le"), "line 1 has a NUL character"),
        ("eins".encode("utf-16"), "is in UTF-16, .* save it as UTF-8"),
        ("\ufeffeins".encode("utf-16-be"), "is in UTF-16"),
        ("eins".encode("utf-32"), "is in UTF-32"),
        ("\ufeffeins".encode("utf-32-be"), "is in UTF-32"),
    ],
)
def test_another_encoding_is_named(content: bytes, said: str) -> None:
    with pytest.raises(ValueError, match=said):
        text_file.decode(content)


@pytest.mark.parametrize("save", SAVES)
@pytest.mark.parametrize("written", ["nsk_1\n", '"nsk_1"\n', "'nsk_1'\n"])
def test_value_strips_quotes_and_line_endings(save: str, written: str) -> None:
    assert text_file.value(SAVES[save](written)) == "nsk_1"


def test_value_rejects_a_file_with_two_lines() -> None:
    with pytest.raises(ValueError, match="2 lines"):
        text_file.value(b"nsk_1\nnsk_2\n")
    assert text_file.value(b'"') == '"'


def test_pem_leaves_valid_pem_and_binary_data_unchanged() -> None:
    certificate = trustme.CA().cert_pem.bytes()
    assert text_file.pem(certificate) == certificate
    for other in (b"\x30\x82\x01\x00\x02\x01", b"k" * 32, b"\xff\xff", b""):
        assert text_file.pem(other) == other


def test_pem_converts_der_and_windows_encodings() -> None:
    certificate = trustme.CA().cert_pem.bytes()
    exported = ssl.PEM_cert_to_DER_cert(certificate.decode())
    assert ssl.PEM_cert_to_DER_cert(text_file.pem(exported).decode()) == exported
    for save in SAVES.values():
        assert text_file.pem(save(certificate.decode())) == certificate


@pytest.mark.parametrize("content", [b"\xef\xbb\xbfB\xc3\r\n \xbcro\r\n", "Büro\r\n".encode()])
def test_decode_ical_handles_boms_and_a_fold_inside_a_character(content: bytes) -> None:
    assert decode_ical(content) == "Büro\n"


def test_another_encoding_is_refused() -> None:
    with pytest.raises(ValidationFailed, match="save the file as UTF-8"):
        decode_ical("Büro".encode("cp1252"))
