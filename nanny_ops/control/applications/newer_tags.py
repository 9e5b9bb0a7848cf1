"""Which tags name a newer version of the same form, as ``16.4-alpine`` does for ``16.3-alpine``."""

import re
from collections.abc import Iterable
from typing import NamedTuple

_LONGEST = 128
#: A commit, as in ``sha-1234567`` or ``1234567``, is no version, but a date such as ``20250101`` is.
_VERSION = re.compile(
    r"(?!sha|git|commit|pr-)(?P<prefix>[A-Za-z]+[_-]?|[A-Za-z]+-v|)"
    r"(?P<numbers>([0-9]{1,6}|20[0-9]{2}[01][0-9]{3,9})(\.[0-9]{1,14}){0,4})"
    r"(?P<suffix>([_-]|\.(?![0-9]))[A-Za-z0-9_.-]*|)"
)
#: The number of a build at the end of a tag, which goes on or begins anew with each version: ``-ls123``, ``-r4``.
_BUILD = re.compile(r"(?<=-ls)[0-9]+$|(?<=-r)[0-9]+$")


class _Version(NamedTuple):
    form: tuple[str, int, str]
    numbers: list[str]
    order: tuple[int, ...]


def is_version(tag: str) -> bool:
    """Return whether other tags can be compared with this one."""
    return _parse(tag) is not None


def after(tag: str, tags: Iterable[str]) -> tuple[str, str]:
    """Return the newest tag with the same major version, and the newest with a higher one; each may be empty."""
    if (own := _parse(tag)) is None:
        return "", ""
    parsed = ((version, text) for text in tags if (version := _parse(text)))
    newer = sorted((other.order, text) for other, text in parsed if _follows(own, other))
    same = [text for order, text in newer if order[0] == own.order[0]]
    major = [text for order, text in newer if order[0] != own.order[0]]
    return same[-1] if same else "", major[-1] if major else ""


def _parse(tag: str) -> _Version | None:
    if len(tag) > _LONGEST or (found := _VERSION.fullmatch(tag)) is None:
        return None
    numbers, suffix = found["numbers"].split("."), found["suffix"]
    form = found["prefix"], len(numbers), _BUILD.sub("", suffix)
    return _Version(form, numbers, tuple(map(int, [*numbers, *_BUILD.findall(suffix)])))


def _follows(own: _Version, other: _Version) -> bool:
    """Return whether a version is a later one of the same series.

    Repositories also have tags that only look like one: dates as in 2021.12.16, and Ubuntu's 20.04.1, beside 4.6.5.
    """
    if other.form != own.form or other.order <= own.order or len(other.numbers[0]) > len(own.numbers[0]) + 1:
        return False
    pairs = zip(own.numbers, other.numbers, strict=True)
    return not any(len(mine) == 1 and len(theirs) > 1 and theirs.startswith("0") for mine, theirs in pairs)
