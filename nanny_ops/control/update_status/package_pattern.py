"""Which packages an exclusion or a hold names; the patch scripts match in the same way."""

import re
from collections.abc import Collection, Iterable, Iterator
from difflib import get_close_matches
from fnmatch import fnmatchcase, translate

from nanny_ops.control.support.validators import is_package
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.image_name import is_image
from nanny_ops.protocol.package_name import ARCHITECTURE, is_for_package_manager
from nanny_ops.protocol.updater import is_application

IMAGE = re.compile(r"image:[A-Za-z0-9*?][A-Za-z0-9*?._:/-]*")
APPLICATION = re.compile(r"app:[A-Za-z0-9*?][A-Za-z0-9*?._-]{0,63}")


def check(field: str, pattern: str) -> None:
    """Raise ValidationFailed unless a text is a package name, in which ``*`` and ``?`` may stand for characters."""
    if is_image(pattern):
        if not IMAGE.fullmatch(pattern):
            raise ValidationFailed(f"{field}: {pattern!r} names no image; write it as 'image:postgres'.", field=field)
    elif is_application(pattern):
        if not APPLICATION.fullmatch(pattern):
            message = f"{field}: {pattern!r} names no application; write it as 'app:homepage'."
            raise ValidationFailed(message, field=field)
    elif not is_package(re.sub(r"[*?]", "a", pattern)):
        raise ValidationFailed(
            f"{field}: {pattern!r} is not the name of a package. Give one name, or a pattern with * for any text and ? "
            "for one character, such as 'linux-image-*'.",
            field=field,
        )


def first_match(name: str, patterns: Collection[str]) -> str | None:
    """Return the name itself if it is among the patterns, else the first that matches it, in any architecture."""
    return name if name in patterns else next(matches_of(name, patterns), None)


def matches_of(name: str, patterns: Iterable[str]) -> Iterator[str]:
    """Yield the patterns that match a package in any architecture; most are plain names, which are only compared."""
    bare = _stem(name)
    for pattern in patterns:
        if pattern in (name, bare) or (
            _has_wildcard(pattern) and (fnmatchcase(name, pattern) or (bare != name and fnmatchcase(bare, pattern)))
        ):
            yield pattern


def matching(names: Iterable[str], patterns: Collection[str]) -> list[str]:
    """Return the names for which :func:`first_match` finds a pattern, with one comparison for all patterns."""
    if not (plain := set(patterns)):
        return []
    wildcards = sorted(filter(_has_wildcard, plain))
    matches = re.compile("|".join(map(translate, wildcards))).match
    return [
        name for name in names if any(form in plain or (wildcards and matches(form)) for form in {name, _stem(name)})
    ]


def _has_wildcard(pattern: str) -> bool:
    return "*" in pattern or "?" in pattern or "[" in pattern


def _stem(name: str) -> str:
    """Return a package without its architecture, and an image without its tag."""
    return name.rpartition(":")[0] if is_image(name) else bare_name(name)


def is_known(pattern: str, known: Collection[str]) -> bool:
    """Return whether a pattern matches one of these packages."""
    return any(first_match(name, [pattern]) for name in known)


def suggest(pattern: str, known: Collection[str]) -> str:
    """Return the name or pattern that was probably meant by one that matches none of these; empty if none is near."""
    wanted = pattern.lower()
    if wanted not in known and any(name.startswith(wanted) for name in known):
        return f"{wanted}*"
    return next(iter(get_close_matches(wanted, known, n=1, cutoff=0.75)), "")


def bare_name(name: str) -> str:
    """Return the name of a package without its architecture; an image keeps its tag."""
    return ARCHITECTURE.sub("", name) if is_for_package_manager(name) else name
