"""Limits of texts and metadata."""

import json
from typing import Any

import pytest

from nanny_ops.control.chat.message_input import check_metadata, check_text
from nanny_ops.errors import ValidationFailed


def test_length_counts_characters_and_a_bad_one_is_located() -> None:
    check_text("content", "\U0001f600" * 3, 3)
    with pytest.raises(ValidationFailed, match=r"U\+0000 at position 2"):
        check_text("content", "a\0", 3)


@pytest.mark.parametrize(
    "value", [json.loads("[" * 17 + "]" * 17), [0] * 100_000, ["x" * 9000] * 2, [{"b": 1e999}], {"\udc00": 1}]
)
def test_bad_metadata_is_refused(value: Any) -> None:
    with pytest.raises(ValidationFailed, match="metadata: "):
        check_metadata({"a": value})
