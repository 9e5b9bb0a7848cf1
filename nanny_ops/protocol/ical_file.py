"""Decode iCalendar files."""

import re

from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol import text_file


def decode(content: bytes) -> str:
    """Return the text of a file with its lines unfolded. Raises ValidationFailed."""
    if text_file.marked(content) in {"", "utf-8-sig"}:
        # Lines are folded after 75 bytes, which may be inside a character (RFC 5545, section 3.1).
        content = re.sub(rb"\r?\n[ \t]", b"", content)
    try:
        return text_file.decode(content)
    except ValueError as error:
        raise ValidationFailed(f"{error}.") from None
