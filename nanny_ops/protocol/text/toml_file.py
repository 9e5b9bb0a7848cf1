"""Read TOML files: settings and policies."""

import re
import tomllib
from collections.abc import Collection
from typing import Annotated, Any, get_args

import msgspec

from nanny_ops.protocol.text import text_file

#: Maximum number of digits.
MAX_NUMBER = 12
#: The words for both positions of a switch.
SWITCHES = {"true": True, "on": True, "false": False, "off": False}
#: Types for :func:`convert`.
TEXT = Annotated[str, msgspec.Meta(description="a string")]
SWITCH = Annotated[bool, msgspec.Meta(description="true or false")]
_PLACE = re.compile(r"at line (\d+)")
#: Patterns of invalid lines and what to do about them; the first match is used.
_ADVICE = (
    (re.compile("[\u2018-\u201f\u00ab\u00bb]"), 'use straight quotes (")'),
    (
        re.compile("[\u00a0\u2000-\u200f\u202f\u3000\ufeff]"),
        "it contains a special blank; type the line again",
    ),
    (re.compile(r"^\s*(;|//)"), "a comment begins with '#'"),
    (re.compile(r"^[^=]*$"), "write key = value"),
    (re.compile(r"""^[^=]+=\s*[^\s"'\[{]"""), 'put texts in quotes: key = "value"'),
)


def read(content: bytes, known: Collection[str]) -> dict[str, Any]:
    """Parse a file; keys that differ from known ones only in case or by ``-`` are accepted.

    Raises ValueError, which names the line.
    """
    text = text_file.decode(content)
    try:
        table = tomllib.loads(text)
    except tomllib.TOMLDecodeError as error:
        raise ValueError(f"{error}{_advice(text, str(error))}") from None
    document: dict[str, Any] = {}
    for key, value in table.items():
        alike = key.lower().replace("-", "_")
        name = alike if alike in known else key
        if name in document:
            raise ValueError(f"'{name}' is set twice, once as '{key}'; remove one of them")
        document[name] = value
    return document


def unquoted(value: Any) -> Any:
    """Convert a quoted number, or a word of :data:`SWITCHES`; return other values unchanged."""
    word = value.strip().lower() if isinstance(value, str) else ""
    if word.isascii() and word.isdecimal() and len(word) <= MAX_NUMBER:
        return int(word)
    return SWITCHES.get(word, value)


def number(low: int, high: int) -> Any:
    """Return the type of a whole number within bounds."""
    return Annotated[int, msgspec.Meta(ge=low, le=high, description=f"a whole number from {low} to {high}")]


def matching(pattern: str, description: str) -> Any:
    """Return the type of a string that matches a pattern as a whole."""
    return Annotated[str, msgspec.Meta(pattern=rf"\A(?:{pattern})\Z", description=description)]


def convert(value: Any, kind: Any) -> Any:
    """Return a value as a type that is annotated with its description; numbers and switches may be in quotes.

    Raises ValueError, which says what the value must be, and never repeats it.
    """
    base, meta = get_args(kind)
    try:
        return msgspec.convert(unquoted(value) if base in (int, bool) else value, kind)
    except msgspec.ValidationError:
        raise ValueError(f"must be {meta.description}") from None


def _advice(text: str, error: str) -> str:
    place = _PLACE.search(error)
    line = text.split("\n")[int(place[1]) - 1] if place else ""
    return next((f"; {advice}" for shape, advice in _ADVICE if line and shape.search(line)), "")
