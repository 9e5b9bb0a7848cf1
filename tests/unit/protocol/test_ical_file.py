"""Encodings of calendar files."""

import pytest

from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.ical_file import decode


@pytest.mark.parametrize("content", [b"\xef\xbb\xbfB\xc3\r\n \xbcro\r\n", "Büro\r\n".encode("utf-16")])
def test_marks_and_a_fold_inside_a_character(content: bytes) -> None:
    assert decode(content) == "Büro\n"


def test_another_encoding_is_refused() -> None:
    with pytest.raises(ValidationFailed, match="save the file as UTF-8"):
        decode("Büro".encode("cp1252"))
