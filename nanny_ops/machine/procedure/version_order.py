"""The order of package versions as in dpkg, which is also close to that of rpm."""

import re
from collections.abc import Iterator
from itertools import zip_longest


def compare(version: str, other: str) -> int:
    """Return -1, 0 or 1 if a version is older than another, equal or newer, by the rules of deb-version(7)."""
    for own_part, other_part in zip(_parts(version), _parts(other), strict=True):
        for own, theirs in zip_longest(_runs(own_part), _runs(other_part), fillvalue=((0,), 0)):
            if own != theirs:
                return -1 if own < theirs else 1
    return 0


def _parts(version: str) -> tuple[str, str, str]:
    epoch, rest = version.split(":", 1) if ":" in version else ("0", version)
    upstream, revision = rest.rsplit("-", 1) if "-" in rest else (rest, "")
    return epoch, upstream, revision


def _runs(part: str) -> Iterator[tuple[tuple[int, ...], int]]:
    """Yield each run of other characters with the number behind it; 0 is the end of a run, and only "~" is less."""
    for text, digits in re.findall(r"([^0-9]*)([0-9]{0,255})", part):
        weights = (-1 if letter == "~" else ord(letter) + (0 if letter.isalpha() else 256) for letter in text)
        yield (*weights, 0), int(digits or 0)


def is_newer(version: str, other: str) -> bool:
    """Return whether a version follows another."""
    return compare(version, other) > 0
