"""The parameters of a request: in its query, as a form or as JSON."""

import json
import re
from typing import Any
from urllib.parse import parse_qsl

from nanny_ops.lab.pve.refusal import Unreadable
from nanny_ops.lab.pve.release import recorded
from nanny_ops.lab.pve.schema.parameter import Value

FORM = "application/x-www-form-urlencoded"
#: Release -> the line of the real program where it cannot read JSON.
_LINES = {"8.4": 917, "9.2": 934}


def parameters(query: str, content_type: str, body: bytes, release: str) -> dict[str, Value]:
    """Return what was given, texts or lists of texts where a name came twice. Raises Unreadable."""
    values = _pairs(query)
    if not body:
        return values
    kind = content_type.partition(";")[0].strip()
    if kind == "application/json":
        where = f"/usr/share/perl5/PVE/APIServer/AnyEvent.pm line {_LINES[recorded(release)]}."
        return values | _json(body.decode("utf-8", "replace"), where)
    if kind in {FORM, ""}:
        return values | _pairs(body.decode("utf-8", "replace"))
    text = f"upload 'Content-Type '{kind}' not implemented"
    raise Unreadable(506, text, text)


def _pairs(text: str) -> dict[str, Value]:
    values: dict[str, Value] = {}
    for name, value in parse_qsl(text, keep_blank_values=True):
        known = values.get(name)
        if known is None:
            values[name] = value
        else:
            values[name] = [*known, value] if isinstance(known, list) else [known, value]
    return values


def _json(text: str, where: str) -> dict[str, Value]:
    try:
        data = json.loads(text)
    except json.JSONDecodeError as error:
        message = _error_message(text, error, where)
        raise Unreadable(500, message, message + "\n") from error
    if not isinstance(data, dict):
        message = f"Not a HASH reference at {where}"
        raise Unreadable(500, message, message + "\n")
    return {str(name): _value(value) for name, value in data.items() if value is not None}


def _error_message(text: str, error: json.JSONDecodeError, where: str) -> str:
    """Return the message of Perl's parser; only its two most common ones are imitated."""
    rest = text[error.pos :]
    near = f'at character offset {error.pos} (before "{rest[:20]}") at {where}'
    if re.match(r"Expecting property name", error.msg):
        return f"'\"' expected, {near}"
    return f"malformed JSON string, neither tag, array, object, number, string or atom, {near}"


def _value(value: Any) -> Value:
    if isinstance(value, bool):
        return "1" if value else "0"
    if isinstance(value, list):
        return [str(item) for item in value]
    return str(value)
