"""Keywords and the names that machines report, as people read them."""

import re

#: Control characters, and those that reorder the text after them.
_INVISIBLE = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]")


def words(keyword: object) -> str:
    """Write ``nothing_to_do`` or ``guest.started`` with spaces."""
    return str(keyword).replace("_", " ").replace(".", " ")


def short(value: object, length: int = 64) -> str:
    """Cut a text to a length, and make its control characters visible."""
    text = "" if value is None else str(value)
    return visible(text if len(text) <= length else f"{text[: length - 1]}…")


def visible(text: str) -> str:
    """Replace the characters that control a terminal or reorder text; tabs and line ends stay."""
    return _INVISIBLE.sub("\ufffd", text)
