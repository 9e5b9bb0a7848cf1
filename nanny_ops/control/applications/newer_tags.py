"""Which tags name a newer version of the same form, as ``16.4-alpine`` does for ``16.3-alpine``."""

import re
from collections.abc import Iterable
from typing import NamedTuple

_LONGEST = 128
#: The most tags that are kept as candidates, each for another major version.
MAX_CANDIDATES = 20
#: A commit, as in ``sha-1234567`` or ``1234567``, is no version, but a date such as ``20250101`` is.
_VERSION = re.compile(
    r"(?!sha|git|commit|pr-)(?P<prefix>[A-Za-z]+[_-]?|[A-Za-z]+-v|)"
    r"(?P<numbers>([0-9]{1,6}|20[0-9]{2}[01][0-9]{3,9})(\.[0-9]{1,14}){0,4})"
    r"(?P<suffix>([_-]|\.(?![0-9])|ubu|deb)[A-Za-z0-9_.-]*|)"
)
#: A commit in a suffix, as Plex has it. Eight digits that begin with 20 are a date.
_COMMIT = re.compile(r"-(?!20[0-9]{6}\b)g?[0-9a-f]{7,40}\b")
#: Numbers in a suffix that move on with the versions: a revision, a date, and the release of Alpine, for which an
#: image is built only for a year. Others are a choice of the owner, as in ``-jdk17`` and ``-debian-12``.
_BUILD = re.compile(r"(?<=-r)[0-9]+\b|(?<=-)20[0-9]{6}\b|(?<=alpine)[0-9]+\.[0-9]+")
#: The number of a build right after a full version, as in ``26.0.5-1`` and ``21.0.4_7-jre``.
_REVISION = re.compile(r"(?<=^[_-])[0-9]{1,3}(?=$|-[a-z])")
#: linuxserver.io's tags have the version of whatever package they contain, and end with the number of their build.
_LINUXSERVER = re.compile(r".*-ls([0-9]+)")
#: The words of such a version that tell how it was packaged. Others, such as ``beta``, name a channel.
_PACKAGING = frozenset({"ls", "r", "p", "v", "ubu", "ubuntu", "deb", "debian", "ppa"})
_FULL = 3


class _Version(NamedTuple):
    prefix: str
    numbers: list[str]
    #: The suffix without what changes from one build to the next.
    variant: str
    order: tuple[int, ...]


def is_version(tag: str) -> bool:
    """Return whether other tags can be compared with this one."""
    return _parse(tag) is not None


def is_release(tag: str) -> bool:
    """Return whether a tag has three numbers or more; such a tag is hardly ever moved or deleted."""
    version = _parse(tag)
    return version is not None and len(version.numbers) >= _FULL


def candidates(tag: str, tags: Iterable[str]) -> list[str]:
    """Return the newest later tag of each major version, the lowest first."""
    if (own := _parse(tag)) is None:
        return []
    later = sorted((other.order, text) for text, other in _later(own, tags) if other.variant == own.variant)
    by_major = {order[0]: text for order, text in later}
    return list(by_major.values())[:MAX_CANDIDATES]


def after(tag: str, tags: Iterable[str]) -> tuple[str, str]:
    """Return the newest tag with the same major version, and the newest with a higher one; each may be empty."""
    found = candidates(tag, tags)
    same = found.pop(0) if found and _major(found[0]) == _major(tag) else ""
    return same, found[-1] if found else ""


def similar(tag: str, tags: Iterable[str]) -> str:
    """Return the next later tag whose suffix has other numbers, as ``-jdk21`` for ``-jdk17``; empty if none has."""
    if (own := _parse(tag)) is None:
        return ""
    found = [
        (other.order, text)
        for text, other in _later(own, tags)
        if other.numbers != own.numbers and other.variant != own.variant and _shape(other) == _shape(own)
    ]
    return min(found)[1] if found else ""


def _major(tag: str) -> int | None:
    version = _parse(tag)
    return version.order[0] if version else None


def _later(own: _Version, tags: Iterable[str]) -> list[tuple[str, _Version]]:
    return [(text, other) for text in tags if (other := _parse(text)) and _follows(own, other)]


def _parse(tag: str) -> _Version | None:
    if len(tag) > _LONGEST or (found := _VERSION.fullmatch(tag)) is None:
        return None
    numbers = found["numbers"].split(".")
    variant, builds = _split_suffix(found["suffix"], is_full=len(numbers) >= _FULL)
    return _Version(found["prefix"], numbers, variant, tuple(map(int, [*numbers, *builds])))


def _split_suffix(suffix: str, *, is_full: bool) -> tuple[str, list[str]]:
    """Return the variant that a suffix names, and the numbers of its build."""
    if found := _LINUXSERVER.fullmatch(suffix):
        channel = [word for word in _words(_COMMIT.sub("", suffix)) if word not in _PACKAGING]
        return "-".join([*channel, "ls"]), [found[1]]
    variant = _COMMIT.sub("-commit", suffix)
    builds = []
    for pattern in (_REVISION, _BUILD) if is_full else (_BUILD,):
        builds += [number for build in pattern.findall(variant) for number in build.split(".")]
        variant = pattern.sub("#", variant)
    return variant, builds


def _shape(version: _Version) -> str:
    return re.sub(r"[0-9]+", "#", version.variant)


def _words(suffix: str) -> list[str]:
    return re.findall(r"[A-Za-z]+", suffix)


def _follows(own: _Version, other: _Version) -> bool:
    """Return whether a version is a later one of the same series, whatever its variant.

    Repositories also have tags that only look like one: dates as in 2021.12.16, and Ubuntu's 20.04.1, beside 4.6.5.
    """
    if other.prefix != own.prefix or len(other.numbers) != len(own.numbers):
        return False
    if other.order <= own.order or len(other.numbers[0]) > len(own.numbers[0]) + 1:
        return False
    pairs = zip(own.numbers, other.numbers, strict=True)
    return not any(len(mine) == 1 and len(theirs) > 1 and theirs.startswith("0") for mine, theirs in pairs)
