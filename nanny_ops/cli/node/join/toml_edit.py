"""Change single values in the text of a policy; its other lines and all comments stay.

The text must be valid TOML without tables. Keys and entries are matched as a policy is read, regardless of case.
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


def has_key(text: str, key: str) -> bool:
    """Return whether the text sets a key."""
    return bool(_value_of(text, key))


def with_value(text: str, key: str, value: bool | list[str]) -> str:
    """Return the text in which a key has a value; a missing key is added at the end."""
    if found := _value_of(text, key):
        return text[: found[0].start] + json.dumps(value) + text[found[-1].end :]
    newline = "\n" if text and not text.endswith("\n") else ""
    return f"{text}{newline}{key} = {json.dumps(value)}\n"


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
