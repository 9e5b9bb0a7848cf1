"""The order of package versions, as dpkg, rpm and apk have it."""

import re
from functools import lru_cache
from typing import Any, Literal

Scheme = Literal["deb", "rpm", "apk"]
#: univers takes any text as a version of RPM, and refuses Alpine's versions with ``_git``.
_RPM = re.compile(r"(\d+:)?[\w.+~^]+-[\w.+~^]+", re.ASCII)
_APK = re.compile(r"(\d+(?:\.\d+)*)([a-z]?)((?:_[a-z]+\d*)*)(?:~[0-9a-f]+)?(?:-r(\d+))?", re.ASCII)
#: Alpine's suffixes in their order; the empty one is the release itself.
_SUFFIXES = ("alpha", "beta", "pre", "rc", "", "cvs", "svn", "git", "hg", "p")


def is_valid(scheme: Scheme, text: str) -> bool:
    """Return whether a version can be compared."""
    return _parse(scheme, text) is not None


@lru_cache(maxsize=16_384)
def is_older(scheme: Scheme, version: str, other: str) -> bool | None:
    """Return whether a version is older than another; None if one of them cannot be read."""
    left, right = _parse(scheme, version), _parse(scheme, other)
    return None if left is None or right is None else bool(left < right)


@lru_cache(maxsize=8192)
def _parse(scheme: Scheme, text: str) -> Any:
    from univers.versions import DebianVersion, RpmVersion  # the start does without it

    try:
        if scheme == "apk":
            return _apk(text)
        if scheme == "rpm":
            return RpmVersion(text) if _RPM.fullmatch(text) else None
        return DebianVersion(text) if text[:1].isdigit() and " " not in text else None
    except ValueError:
        return None


def _apk(text: str) -> tuple[Any, ...] | None:
    if not (found := _APK.fullmatch(text)):
        return None
    first, *others = found[1].split(".")
    # After the first number, one with a leading zero compares as text, and so before all others.
    numbers = [(0, 0, part) if part.startswith("0") else (1, int(part), "") for part in others]
    suffixes = [*re.findall(r"_([a-z]+)(\d*)", found[3]), ("", "")]
    ranked = [(_SUFFIXES.index(name), int(number or 0)) for name, number in suffixes]
    return int(first), numbers, found[2], ranked, int(found[4] or 0)
