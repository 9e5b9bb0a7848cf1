"""Change single values in the text of settings or of a policy; its other lines stay.

The text must be TOML without tables. Keys and entries are matched as ``toml_file`` reads them, regardless of case.
The installer uses this before any library is installed, so it imports only the standard one.
"""

import json
import re
import tomllib
from dataclasses import dataclass

_STRINGS = r""""{3}(?:\\.|[^\\])*?"{3,5}|'{3}.*?'{3,5}|"(?:\\.|[^"\\])*"|'[^']*\'"""
_TOKEN = re.compile(rf"""#[^\n]*|{_STRINGS}|[\[\],=]|[^\s#"'\[\],=]+""", re.DOTALL)


@dataclass(frozen=True)
class _Token:
    text: str
    start: int
    end: int

    @property
    def word(self) -> str:
        """Return it without quotes, in lower case."""
        is_quoted = self.text[0] in "\"'"
        return str(tomllib.loads(f"a = {self.text}")["a"] if is_quoted else self.text).strip().lower()


def with_setting(text: str, key: str, value: str | int) -> str:
    """Return the text with the line ``key = value`` in the place of the key's line, of its example, or at the end.

    An example is a line such as ``#port = 8000``. The whole line is replaced, which also mends one that is not valid.
    For a value that may span lines, use :func:`with_value`.
    """
    line = f"{key} = {json.dumps(value)}"
    place = _line_of(key).search(text) or _line_of(key, start="#").search(text)
    if place:
        return text[: place.start()] + line + text[place.end() :]
    return _with_last_line(text, line)


def without_setting(text: str, key: str) -> str:
    """Return the text in which the line of a key is a comment."""
    return _line_of(key).sub(lambda found: f"#{found[0]}", text)


def has_key(text: str, key: str) -> bool:
    """Return whether the text sets a key."""
    return bool(_value_of(text, key))


def with_value(text: str, key: str, value: bool | list[str]) -> str:
    """Return the text in which a key has a value; a missing key is added at the end."""
    if found := _value_of(text, key):
        return text[: found[0].start] + json.dumps(value) + text[found[-1].end :]
    return _with_last_line(text, f"{key} = {json.dumps(value)}")


def with_entry(text: str, key: str, entry: str) -> str:
    """Return the text in which the list of a key, which it must have, ends with one more entry."""
    found = _value_of(text, key)
    last = [token for token in found[:-1] if token.text != ","][-1]
    comma = "" if last.text == "[" else ", "
    return f"{text[: last.end]}{comma}{json.dumps(entry)}{text[last.end :]}"


def without_entry(text: str, key: str, entry: str) -> str:
    """Return the text in which the list of a key lacks an entry."""
    found = _value_of(text, key)
    for before, token, after in zip(found, found[1:], found[2:], strict=False):
        if token.word != entry:
            continue
        if after.text == ",":
            rest = text[token.end : after.start] + text[after.end :].lstrip(" ")
            return without_entry(text[: token.start] + rest, key, entry)
        if before.text == ",":
            return text[: before.start] + text[before.end : token.start].rstrip(" ") + text[token.end :]
        return text[: token.start] + text[token.end :]
    return text


def _line_of(key: str, start: str = r"[ \t]*") -> re.Pattern[str]:
    name = key.replace("_", "[-_]")
    return re.compile(rf"(?im)^{start}{name}[ \t]*=[^\r\n]*")


def _with_last_line(text: str, line: str) -> str:
    if text and not text.endswith("\n"):
        text += "\n"
    return f"{text}{line}\n"


def _value_of(text: str, key: str) -> list[_Token]:
    """Return the tokens of a key's value, with brackets and commas; none if the key is not set."""
    tokens = [_Token(found[0], *found.span()) for found in _TOKEN.finditer(text) if not found[0].startswith("#")]
    for number, token in enumerate(tokens):
        if token.text == "=" and tokens[number - 1].word.replace("-", "_") == key:
            rest = tokens[number + 1 :]
            if rest[0].text != "[":
                return rest[:1]
            return rest[: [one.text for one in rest].index("]") + 1]
    return []
